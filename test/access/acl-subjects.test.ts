import assert from "node:assert/strict";
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HANDLE_CALLS, type HandleCall, SMB_COMMANDS } from "../../src/access/table.js";
import { type Ace, encodeDescriptor, Part } from "../../src/acl/descriptor.js";
import { encodeNtacl } from "../../src/acl/ntacl.js";
import { FileRights } from "../../src/acl/rights.js";
import { localSid } from "../../src/auth/identity.js";
import { filenodeLimits } from "../../src/filenode/options.js";
import { COMMAND_NAMES } from "../../src/protocols/smb/wire/header.js";
import { STATUS_ACCESS_DENIED } from "../../src/protocols/smb/wire/status.js";
import { realRandom } from "../../src/runtime/index.js";
import { fixed } from "../../src/testing/smb/talker.js";
import type { Vfs } from "../../src/vfs/api.js";
import { openShare } from "../../src/vfs/open-share.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { WellKnownSid } from "../../src/wire/sid.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "../filenode/world.js";
import { closeRequest, renameRequest, send, writeRequest } from "../protocols/smb/requests.js";
import { client, SmbWorld } from "../protocols/smb/world.js";

// The rows of the authorization table, for writers of the share whom a file's ACL lets only read, or keeps out.

const share = "demo";
const { ACCESS_DENIED } = ErrorCode;
const D = v1.Disposition;
const allow = (sid: string, mask: number): Ace => ({ allow: true, flags: 0, mask, sid });
const ofUser = (name: string, mask: number) => allow(localSid("", name), mask);
const OWNER = ofUser("anna", access.all);
const MAXIMUM = { desiredAccess: access.maximumAllowed, disposition: D.OPEN, createGuid: null };

const setAcl = (vfs: Vfs, path: string, ...dacl: Ace[]) =>
  vfs.setAttributes(path, {
    descriptor: encodeNtacl({ control: 0, owner: localSid("", "anna"), group: null, dacl }),
  });

function withAcls<T extends Pick<TestNode, "node">>(started: T): T {
  Object.assign(started.node.core.options, { aclMode: () => "on" });
  return started;
}

describe("a user whom an ACL restricts", () => {
  let world: World;
  let root: string;
  let vfs: Awaited<ReturnType<typeof openShare>>;
  let anna: TestClient;
  /** At another node, which applies the log late. The visitor may list the directory, the stranger may not. */
  let subjects: Record<"reader" | "visitor" | "stranger", TestClient>;
  const FILE = "private/f";
  const STREAM = `${FILE}/.holdfast-streams/notes`;
  const features = { streams: true };
  const start = async (name: string, isLate = false) =>
    withAcls(await world.start(name, { vfs, features, isLate }));

  beforeEach(async () => {
    world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    root = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-acls-")));
    vfs = await openShare({ path: root, ...features }, realRandom);
    anna = await TestClient.make(1, "anna").open(await start("n1"));
    const n2 = await start("n2", true);
    const at = (n: number, name: string) => TestClient.make(n, name).open(n2);
    subjects = {
      reader: await at(2, "reader"),
      visitor: await at(3, "visitor"),
      stranger: await at(4, "stranger"),
    };
    await anna.must({ makeDirectory: { share, path: "private" } });
    for (const path of [FILE, STREAM]) {
      const open = await anna.openFile(path);
      await anna.write(open, 0, "secret");
      await anna.must({ close: { handle: open.handle ?? null } });
    }
    await setAcl(
      vfs,
      "private",
      OWNER,
      ofUser("reader", FileRights.read),
      ofUser("visitor", FileRights.read),
    );
    await setAcl(vfs, FILE, OWNER, ofUser("reader", FileRights.read));
  });
  afterEach(async () => {
    await vfs.close();
    rmSync(root, { recursive: true });
  });

  const range = { length: 1, failImmediately: true };
  const descriptor = encodeDescriptor({
    control: 0,
    owner: localSid("", "reader"),
    group: null,
    dacl: [allow(WellKnownSid.EVERYONE, access.all)],
  });
  const securing = (parts: number) => (handle: v1.IHandleId) => ({
    setInfo: { handle, security: { descriptor, parts } },
  });
  const data = Uint8Array.of(1);
  const CALLS: Record<HandleCall, (handle: v1.IHandleId) => v1.IFileRequest> = {
    stat: (handle) => ({ stat: { handle } }),
    listStreams: (handle) => ({ list: { handle, streams: true } }),
    flush: (handle) => ({ flush: { handle } }),
    setHandle: (handle) => ({ setHandle: { handle, mode: 4 } }),
    read: (handle) => ({ read: { handle, length: 9 } }),
    copy: (copy) => ({ stage: { share, path: "copy", staged: guidOf("copy"), copy } }),
    list: (handle) => ({ list: { handle } }),
    ranges: (handle) => ({ ranges: { handle, length: 9 } }),
    readAcl: (handle) => ({ stat: { handle, descriptor: true } }),
    readAuditList: (handle) => ({ stat: { handle, descriptor: true, descriptorParts: Part.SACL } }),
    lockShared: (handle) => ({ lock: { handle, elements: [range] } }),
    unlock: (handle) => ({ lock: { handle, elements: [{ length: 1, unlock: true }] } }),
    lockExclusive: (handle) => ({ lock: { handle, elements: [{ ...range, exclusive: true }] } }),
    write: (handle) => ({ write: { handle, data } }),
    append: (handle) => ({ write: { handle, data, append: true } }),
    zero: (handle) => ({ zero: { handle, length: 9 } }),
    put: (handle) => ({ put: { share, path: FILE, handle, content: data, size: 1 } }),
    setEndOfFile: (handle) => ({ setInfo: { handle, endOfFile: 0 } }),
    allocate: (handle) => ({ setInfo: { handle, allocation: 9 } }),
    setSparse: (handle) => ({ setInfo: { handle, sparse: true } }),
    setAttributes: (handle) => ({ setInfo: { handle, attributes: 1 } }),
    setSecurity: securing(Part.DACL | Part.OWNER),
    setDacl: securing(Part.DACL),
    setOwner: securing(Part.OWNER),
    setAuditList: securing(Part.SACL),
    setDeletePending: (handle) => ({ setInfo: { handle, deleteOnClose: true } }),
    rename: (handle) => ({ rename: { handle, targetPath: "taken" } }),
    link: (handle) => ({ link: { handle, targetPath: "linked" } }),
  };

  /** The rows that are not denied, with the most that the subject's open gets. Nothing changes. */
  async function admitted(subject: TestClient, path = FILE): Promise<string[]> {
    const look = async () => [await vfs.stat(FILE), await vfs.descriptor?.(FILE), await vfs.stat(STREAM)];
    const before = await look();
    const { handle } = await subject.openFile(path, MAXIMUM);
    const rows: string[] = [];
    for (const row of Object.keys(HANDLE_CALLS) as HandleCall[]) {
      const { error } = await subject.ask(CALLS[row](handle ?? {}));
      // A call that names the handle beside a path does not find one that shows only attributes.
      if (error?.code !== ACCESS_DENIED && error?.code !== ErrorCode.FILE_CLOSED) rows.push(row);
    }
    assert.deepEqual(await look(), before);
    return rows;
  }

  it("and lets read gets the queries and a shared lock", async () => {
    const queries = Object.entries(HANDLE_CALLS).flatMap(([row, { is }]) =>
      is === "query" && row !== "readAuditList" ? row : [],
    );
    assert.deepEqual(await admitted(subjects.reader), [...queries, "unlock", "lockShared"]);
  });

  it("and keeps out gets the attributes that its directory lists", async () => {
    assert.deepEqual(await admitted(subjects.visitor), ["stat"]);
  });

  it("and keeps out of the directory too gets no handle, whatever it asks for", async () => {
    const { stranger } = subjects;
    for (const desiredAccess of [0, access.synchronize, access.readAttributes, access.maximumAllowed])
      for (const disposition of [D.OPEN, D.OPEN_IF])
        for (const inPassing of [false, true])
          await stranger.refused(
            ACCESS_DENIED,
            stranger.openRequest(FILE, { desiredAccess, disposition, inPassing }),
          );
  });

  it("learns nothing of the streams of a file that it may not read", async () => {
    for (const subject of [subjects.visitor, subjects.stranger])
      for (const path of [STREAM, `${STREAM}-absent`]) {
        await subject.refused(ACCESS_DENIED, { stat: { share, path } });
        for (const disposition of [D.OPEN, D.CREATE])
          for (const desiredAccess of [0, access.readAttributes, access.maximumAllowed])
            await subject.refused(ACCESS_DENIED, subject.openRequest(path, { desiredAccess, disposition }));
      }
  });

  it("deletes no stream through a hard link in a directory of its own", async () => {
    await vfs.link(FILE, "own");
    const { reader } = subjects;
    const path = "own/.holdfast-streams/notes";
    const { handle = null, grantedAccess } = await reader.openFile(path, MAXIMUM);
    assert.equal((grantedAccess ?? 0) & access.delete, 0);
    await reader.refused(ACCESS_DENIED, { setInfo: { handle, deleteOnClose: true } });
    await reader.refused(ACCESS_DENIED, reader.openRequest(path, { ...MAXIMUM, deleteOnClose: true }));
    await reader.refused(ACCESS_DENIED, { remove: { share, path } });
  });

  const appInstance = (versionLow: number) => ({ id: guidOf("application"), hasVersion: true, versionLow });
  const GREEDY = {
    ...MAXIMUM,
    createGuid: guidOf("greedy"),
    shareMode: { write: true, delete: true },
    lease: { key: guidOf("lease"), state: 7, version: 2 },
    appInstance: appInstance(9),
  };

  for (const name of ["reader", "visitor"] as const)
    it(`closes no handle of the owner, and keeps none from reading: ${name}`, async () => {
      const reading = { ...MAXIMUM, desiredAccess: access.readData };
      const own = await anna.openFile(FILE, { ...reading, appInstance: appInstance(1) });
      const { lease } = await subjects[name].openFile(FILE, GREEDY);
      assert.equal((lease?.state ?? 0) & 4, 0);
      assert.equal(await anna.read(own), "secret");
      await anna.openFile(FILE, { ...reading, appInstance: appInstance(2) });
    });

  it("and keeps out holds up no save by rename, no rename of the directory and no delete", async () => {
    await setAcl(vfs, "", OWNER, ofUser("visitor", FileRights.read));
    for (const path of [FILE, "private"]) {
      await setAcl(vfs, "private", OWNER, ...(path === FILE ? [ofUser("visitor", FileRights.read)] : []));
      assert.equal(
        (await subjects.visitor.openFile(path, { ...GREEDY, desiredAccess: 0 })).kind,
        v1.HandleKind.PLAIN,
      );
    }
    await anna.must({ put: { share, path: "new", content: data, size: 1 } });
    await anna.must({ rename: { share, path: "new", targetPath: FILE, replace: true } });
    await anna.must({ rename: { share, path: "private", targetPath: "moved" } });
    await anna.must({ remove: { share, path: "moved", directory: true, tree: true } });
    assert.equal(await vfs.stat("moved"), null);
  });

  it("and keeps out loses its oldest handle beyond the limit", async () => {
    const { visitor } = subjects;
    const open = async () => (await visitor.openFile(FILE, MAXIMUM)).handle ?? {};
    const first = await open();
    for (let n = 1; n < filenodeLimits.attributeHandlesMax; n++) await open();
    await visitor.must(CALLS.stat(first));
    await open();
    await visitor.refused(ErrorCode.FILE_CLOSED, CALLS.stat(first));
  });

  it("and lets write may lock and link through a handle for reading, until the ACL changes", async () => {
    const { reader } = subjects;
    await setAcl(vfs, FILE, OWNER, ofUser("reader", FileRights.read | FileRights.write));
    const handle = (await reader.openFile(FILE, { ...MAXIMUM, desiredAccess: access.readData })).handle ?? {};
    for (const row of ["lockExclusive", "unlock", "link"] as const) await reader.must(CALLS[row](handle));
    const own = (await anna.openFile(FILE, MAXIMUM)).handle;
    const readOnly = encodeDescriptor({
      control: 0,
      owner: null,
      group: null,
      dacl: [OWNER, ofUser("reader", FileRights.read)],
    });
    await anna.must({
      setInfo: { handle: own ?? null, security: { descriptor: readOnly, parts: Part.DACL } },
    });
    await reader.refused(ACCESS_DENIED, CALLS.lockExclusive(handle));
    await reader.refused(
      ACCESS_DENIED,
      reader.openRequest(FILE, { ...MAXIMUM, desiredAccess: access.writeData }),
    );
  });

  it("reclaims a handle with the access that it had, and no more, after the ACL has changed", async () => {
    const { reader } = subjects;
    const open = await reader.openFile(FILE, { ...MAXIMUM, createGuid: guidOf(FILE) });
    for (const dacl of [[allow(WellKnownSid.EVERYONE, access.all)], [OWNER]]) {
      await setAcl(vfs, FILE, ...dacl);
      const before = world.nodes.get("n2") as TestNode;
      before.lease.held = false;
      const n2 = await start("n2");
      await quiet();
      const owner = world.coordinator.state.session(reader.info.sessionId ?? 0)?.owner;
      assert.equal((await reader.resume(world.nodes.get(owner ?? "") ?? n2)).error ?? null, null);
      const again = await reader.reconnect(open, FILE);
      assert.equal(again.grantedAccess, open.grantedAccess);
      await reader.refused(ACCESS_DENIED, CALLS.write(again.handle ?? {}));
    }
    await reader.refused(
      ACCESS_DENIED,
      reader.openRequest(FILE, { ...MAXIMUM, desiredAccess: access.readData }),
    );
  });

  it("renames a stream of a file that has as many as it may", async () => {
    const directory = `${FILE}/.holdfast-streams`;
    for (let n = 1; n < limits.streamsPerFileMax; n++) await (await vfs.create(`${directory}/${n}`)).close();
    await anna.refused(ErrorCode.LIMIT_EXCEEDED, anna.openRequest(`${directory}/more`));
    await anna.must({ rename: { share, path: STREAM, targetPath: `${directory}/renamed` } });
  });
});

describe("an SMB client whom an ACL restricts", () => {
  const lock = (file: Buffer, flags: number) =>
    fixed(48, { u16_2: 1, b_8: file, u32_32: 1, u32_40: flags | 0x10 });

  for (const [rights, expected] of [
    [FileRights.read, ["READ", "QUERY_INFO", "CLOSE"]],
    [0, ["QUERY_INFO", "CLOSE"]],
  ] as const)
    it(`to 0x${rights.toString(16)} gets ${expected.join(", ")}`, async () => {
      const world = new SmbWorld();
      const server = await world.server();
      const { vfs } = withAcls(world.nodes.get("n1") as TestNode);
      const created = await vfs.create("f");
      await created.write(0, Buffer.from("secret"));
      await setAcl(vfs, "", OWNER, ofUser("user:ben", FileRights.read | FileRights.write));
      await setAcl(vfs, "f", OWNER, ofUser("user:ben", rights));
      const ben = await client(server, "ben");
      const { status, file } = await ben.create("f", { disposition: 1, access: access.maximumAllowed });
      assert.equal(status, 0);
      const bodies = {
        READ: fixed(49, { u32_4: 6, b_16: file }),
        WRITE: writeRequest(file, "x").body,
        FLUSH: fixed(24, { b_8: file }),
        LOCK: lock(file, 2),
        SET_INFO: renameRequest(file, "taken").body,
        QUERY_INFO: fixed(41, { u8_2: 1, u8_3: 4, u32_4: 99, b_24: file }),
        CLOSE: closeRequest(file).body,
      } satisfies Partial<Record<keyof typeof SMB_COMMANDS, Buffer>>;
      const admitted: string[] = [];
      for (const [row, body] of Object.entries(bodies)) {
        const [command] = [...COMMAND_NAMES].find(([, name]) => name === row) ?? assert.fail(row);
        const response = await send(ben, { command, body });
        assert.ok(
          response.status === 0 || response.status === STATUS_ACCESS_DENIED,
          `${row}: ${response.status}`,
        );
        if (response.status === 0) admitted.push(row);
      }
      assert.deepEqual(admitted, expected);
    });
});
