import assert from "node:assert/strict";
import { linkSync, writeFileSync } from "node:fs";
import type { Ace } from "../../src/acl/descriptor.js";
import { INHERITABLE } from "../../src/acl/inheritance.js";
import { encodeNtacl } from "../../src/acl/ntacl.js";
import { localSid } from "../../src/auth/identity.js";
import type { ShareRight } from "../../src/filenode/api.js";
import type { AuditEntry } from "../../src/runtime/audit.js";
import { mapGeneric } from "../../src/acl/rights.js";
import { readDescriptor } from "../../src/vfs/directory.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { lockOf, PosixClient, READ_WRITE, testOf } from "./posix-client.js";
import { useDiskShare } from "./disk-share.js";
import { World } from "./world.js";

const { ACCESS_DENIED } = ErrorCode;
const share = "demo";
const at = (path: string) => ({ share, path });
const [ANNA, BEN] = [localSid("", "anna"), localSid("", "ben")];
const READS = mapGeneric(access.genericRead);
const allow = (sid: string, mask: number = access.all): Ace => ({
  allow: true,
  flags: INHERITABLE,
  mask,
  sid,
});

describe("POSIX sessions on a share with ACLs and access-based enumeration", () => {
  const disk = useDiskShare({});

  /** Only anna may use the directory `private`. She has its file `f` open. */
  async function start(aclMode = "access-based", features = {}) {
    const { n1, alice } = await disk.start(features);
    Object.assign(n1.node.core.options, { aclMode: () => aclMode });
    const [anna, ben] = [await new PosixClient(3, "anna").open(n1), await new PosixClient(4, "ben").open(n1)];
    const setAcl = (path: string, ...dacl: Ace[]) =>
      n1.vfs.setAttributes(path, { descriptor: encodeNtacl({ control: 0, owner: ANNA, group: null, dacl }) });
    await anna.must({ makeDirectory: at("private") });
    await setAcl("private", allow(ANNA));
    const open = await anna.openFile("private/f", { posix: { mode: 0o666 } });
    await anna.write(open, 0, "text");
    return { n1, alice, anna, ben, setAcl, open };
  }

  it("no call gets past the ACL, whatever mode and owner say", async () => {
    const { n1, anna, ben, open } = await start();
    const before = await readDescriptor(n1.vfs, "private/f");
    for (const path of ["private", "private/f"])
      await anna.must({ setAttributes: { ...at(path), posix: { mode: 0o777, uid: 7, gid: 7 } } });
    assert.deepEqual(await readDescriptor(n1.vfs, "private/f"), before);
    await anna.must({ symlink: { ...at("private/l"), target: "f" } });
    await anna.must({ makeDirectory: at("private/d") });
    await ben.openFile("own");
    for (const request of [
      { stat: at("private/f") },
      { stat: at("private/d") },
      { stat: { ...at("private/l"), linkTarget: true } },
      { list: at("private") },
      { list: { ...at("private"), namesOnly: true } },
      { list: { ...at("private"), names: ["f"] } },
      ben.openRequest("private/f", { desiredAccess: access.readData }),
      ben.openRequest("private/new"),
      { setAttributes: { ...at("private/f"), posix: { mode: 0o777 } } },
      { setAttributes: { ...at("private/f"), size: 0 } },
      { setAttributes: { ...at("private/l"), modified: { ms: 1 } } },
      { symlink: { ...at("private/new"), target: "f" } },
      { link: { ...at("private/f"), targetPath: "new" } },
      { link: { ...at("own"), targetPath: "private/new" } },
      { rename: { ...at("private/l"), targetPath: "new", replace: true } },
      { rename: { ...at("own"), targetPath: "private/f", replace: true } },
      { remove: at("private/f") },
      { remove: at("private/l") },
    ])
      await ben.refused(ACCESS_DENIED, request);
    await ben.refused(ErrorCode.STALE_FILE_ID, { locate: { share, fileId: open.info?.fileId ?? "" } });
  });

  it("a test of a lock tells nothing of a file that the caller may not stat", async () => {
    const { anna, ben, open, setAcl } = await start();
    await anna.must(lockOf(open, "holder", 0, 1));
    const isTold = async (client: PosixClient) =>
      !!(await client.must(testOf(open, "other", 0, 0))).testLock?.conflict;
    assert.deepEqual([await isTold(anna), await isTold(ben)], [true, false]);
    await setAcl("private/f", allow(ANNA), allow(BEN, READS));
    assert.equal(await isTold(ben), true);
    await anna.must({ remove: at("private/f") });
    assert.deepEqual([await isTold(anna), await isTold(ben)], [true, false]);
  });

  it("a handle for reading is not widened, and changes nothing", async () => {
    const { ben, setAcl } = await start();
    await setAcl("private/f", allow(BEN, READS));
    const open = await ben.openFile("private/f", { desiredAccess: access.readData });
    const { handle = null } = open;
    for (const request of [
      ben.openRequest("private/f"),
      { write: { handle, data: Buffer.from("x") } },
      { setAttributes: { handle, posix: { mode: 0o777 } } },
      { setAttributes: { handle, size: 0 } },
      { link: { handle, targetPath: "new" } },
      lockOf(open, "owner", 0, 1),
    ])
      await ben.refused(ACCESS_DENIED, request);
  });

  it("a removed file without a descriptor does not get the permissions of the share's root", async () => {
    const { anna, ben, setAcl } = await start();
    await setAcl("private", allow(ANNA), allow(BEN, READS));
    writeFileSync(disk.at("private/a"), "text");
    linkSync(disk.at("private/a"), disk.at("private/b"));
    const open = await ben.openFile("private/a", { desiredAccess: access.readData });
    const writing = await anna.openFile("private/a");
    await anna.must({ remove: at("private/a") });
    for (const change of [{ posix: { mode: 0o400 } }, { size: 0 }, { modified: { ms: 1 } }])
      await ben.refused(ACCESS_DENIED, { setAttributes: { handle: open.handle ?? null, ...change } });
    await anna.must({ setAttributes: { handle: writing.handle ?? null, size: 2 } });
    assert.equal(await ben.read(open), "te");
  });

  it("their links show other sessions nothing of a file that those may not stat", async () => {
    const { alice, ben, setAcl } = await start("on", { followSymlinks: true });
    await ben.must({ symlink: { ...at("peek"), target: "private/f" } });
    const listed = async (more = {}) =>
      (await alice.must({ list: { ...at(""), ...more } })).list?.entries?.find(({ name }) => name === "peek")
        ?.size;
    assert.deepEqual([await listed(), await listed({ names: ["peek"] })], [undefined, undefined]);
    const desiredAccess = access.delete | access.readAttributes;
    const { info } = await alice.openFile("peek", { desiredAccess });
    assert.equal(info?.size, "private/f".length);
    await setAcl("private", allow(ANNA), allow(localSid("", "alice"), access.readData));
    assert.equal(await listed(), "text".length);
  });

  it("a size takes a time along only with the right to write attributes", async () => {
    const { anna, ben, setAcl } = await start();
    await setAcl("private/f", allow(ANNA), allow(BEN, READS | READ_WRITE));
    const { handle = null } = await ben.openFile("private/f");
    const change = { size: 2, modified: { ms: 5000 } };
    for (const file of [at("private/f"), { handle }]) {
      const info = (await ben.must({ setAttributes: { ...file, ...change } })).stat?.info;
      assert.equal(info?.size, 2);
      assert.notEqual(info.modifiedMs, 5000);
    }
    const { stat } = await anna.must({ setAttributes: { ...at("private/f"), ...change } });
    assert.equal(stat?.info?.modifiedMs, 5000);
  });

  it("what is made inherits as in other sessions", async () => {
    const { n1, alice, setAcl } = await start();
    await setAcl("private", allow(localSid("", "alice")), allow(BEN, READS));
    const posix = await new PosixClient(5).open(n1);
    for (const [name, client] of Object.entries({ alice, posix })) {
      await client.openFile(`private/${name}.file`, { posix: { mode: 0o400 } });
      await client.must({ makeDirectory: { ...at(`private/${name}.directory`), posix: { mode: 0o777 } } });
    }
    for (const kind of ["file", "directory"]) {
      const expected = (await readDescriptor(n1.vfs, `private/alice.${kind}`)) ?? assert.fail();
      assert.deepEqual(await readDescriptor(n1.vfs, `private/posix.${kind}`), expected);
    }
  });

  it("a hidden name is in no listing and in no error", async () => {
    const { anna, ben, alice, setAcl } = await start();
    for (const path of ["d", "d/secret", "e", "l"]) await anna.must({ makeDirectory: at(path) });
    await setAcl("d/secret", allow(ANNA));
    await anna.must({ symlink: { ...at("l/secret"), target: "x" } });
    for (const more of [{}, { namesOnly: true, listing: 1 }, { names: ["secret"], namesOnly: true }])
      assert.deepEqual((await ben.must({ list: { ...at("d"), ...more } })).list?.entries, []);
    for (const [client, request] of [
      [ben, { rename: { ...at("e"), targetPath: "d", replace: true } }],
      [alice, { remove: { ...at("l"), directory: true } }],
    ] as const)
      assert.doesNotMatch(
        (await client.refused(ErrorCode.DIRECTORY_NOT_EMPTY, request)).message ?? "",
        /secret/,
      );
  });
});

describe("POSIX sessions and the settings of a cluster", () => {
  it("a writer who has become a reader takes no exclusive lock", async () => {
    const world = new World();
    world.init();
    let right: ShareRight = "write";
    const client = await new PosixClient(1).open(await world.start("n1", { rights: () => right }));
    const open = await client.openFile("f");
    right = "read";
    await client.refused(ACCESS_DENIED, lockOf(open, "owner", 0, 1));
    await client.must(lockOf(open, "owner", 0, 1, { exclusive: false }));
    await client.must(lockOf(open, "owner", 0, 1, { unlock: true }));
  });

  it("the audit log has their changes by path", async () => {
    const world = new World();
    world.init();
    const started = await world.start("n1");
    const lines: string[] = [];
    const note = ({ action, path, to = "" }: AuditEntry) => lines.push(`${action} ${path} ${to}`.trim());
    Object.assign(started.node.core.options.runtime, { audit: { note } });
    const client = new PosixClient(1);
    client.dial = ({ node }) => {
      client.channel = node.connect({ principal: "anna", address: "test", protocol: "nfs" }, () => {});
    };
    await client.open(started);
    await client.openFile("f");
    await client.must({ symlink: { ...at("l"), target: "f" } });
    await client.must({ link: { ...at("f"), targetPath: "g" } });
    await client.must({ setAttributes: { ...at("g"), posix: { uid: 1 } } });
    await client.must({ setAttributes: { ...at("g"), size: 1 } });
    assert.deepEqual(lines, [
      "create /f",
      "symlink /l",
      "link /f demo:/g",
      "set-attributes /g",
      "truncate /g",
    ]);
  });
});
