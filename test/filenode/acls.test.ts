import assert from "node:assert/strict";
import { type Ace, decodeDescriptor, encodeDescriptor, Part } from "../../src/acl/descriptor.js";
import { INHERITABLE } from "../../src/acl/inheritance.js";
import { decodeNtacl, encodeNtacl } from "../../src/acl/ntacl.js";
import { DirectoryRight, FileRights } from "../../src/acl/rights.js";
import { localSid } from "../../src/auth/identity.js";
import type { AclMode } from "../../src/filenode/api.js";
import { setCrashHook } from "../../src/filenode/crash-points.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import type { StatOptions } from "../../src/vfs/api.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { WellKnownSid } from "../../src/wire/sid.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const { ACCESS_DENIED } = ErrorCode;
const [ANNA, BEN] = [localSid("", "anna"), localSid("", "ben")];
const allow = (sid: string, mask: number = access.all, flags: number = INHERITABLE): Ace => ({
  allow: true,
  flags,
  mask,
  sid,
});
const at = (path: string) => ({ share: "demo", path });
const content = { size: 3, content: Buffer.from("new") };
const opening = (desiredAccess: number) => ({
  desiredAccess,
  disposition: v1.Disposition.OPEN,
  createGuid: null,
});

/** Reads of descriptors, by path. */
class CountingVfs extends MemoryVfs {
  readonly reads: string[] = [];
  override descriptor(path: string): Promise<Uint8Array | null> {
    this.reads.push(path);
    return super.descriptor(path);
  }
}

describe("ACLs in the file node", () => {
  let world: World;
  let node: TestNode;
  let vfs: CountingVfs;
  let mode: AclMode;
  let anna: TestClient;
  let ben: TestClient;

  function withAcls(started: TestNode): TestNode {
    Object.assign(started.node.core.options, { aclMode: () => mode });
    return started;
  }

  /** As a local program would, past the node. */
  const setAcl = (path: string, ...dacl: Ace[]) =>
    vfs.setAttributes(path, { descriptor: encodeNtacl({ control: 0, owner: ANNA, group: null, dacl }) });
  const storedAt = async (path: string) =>
    decodeNtacl((await vfs.descriptor(path)) ?? assert.fail(`${path} has no descriptor`));
  const namesFor = async (client: TestClient, path: string) =>
    (await client.must({ list: at(path) })).list?.entries?.map(({ name }) => name);

  beforeEach(async () => {
    world = new World();
    world.init();
    mode = "on";
    vfs = new CountingVfs(world.share, "n1");
    node = withAcls(await world.start("n1", { vfs }));
    anna = await TestClient.make(1, "anna").open(node);
    ben = await TestClient.make(2, "ben").open(node);
    await anna.must({ makeDirectory: at("private") });
    await setAcl("private", allow(ANNA));
    await anna.must({ put: { ...at("private/f"), ...content } });
  });
  afterEach(() => setCrashHook(null));

  it("deny every call by path, with or without the replay flag, and name nothing inside", async () => {
    await ben.must({ put: { ...at("mine"), ...content } });
    await setAcl("", allow(WellKnownSid.EVERYONE));
    const mine = await ben.openFile("mine");
    const file = at("private/f");
    const requests: v1.IFileRequest[] = [
      ben.openRequest("private/f", opening(access.readData)),
      ben.openRequest("private/f", opening(access.maximumAllowed)),
      ben.openRequest("private/f", { ...opening(access.readData), inPassing: true }),
      ben.openRequest("private/f", {
        desiredAccess: access.synchronize,
        disposition: v1.Disposition.OVERWRITE,
      }),
      ben.openRequest("private/f", {
        desiredAccess: access.synchronize,
        disposition: v1.Disposition.SUPERSEDE,
      }),
      ben.openRequest("private/new", { kind: v1.HandleKind.PLAIN, createGuid: null, unrecorded: true }),
      { stat: file },
      { stat: { ...at("private"), descriptor: true } },
      { list: at("private") },
      { fetch: file },
      { put: { ...file, ...content } },
      { put: { ...at("private/new"), ...content } },
      { stage: { ...at("private/new"), staged: new Uint8Array(16), data: new Uint8Array(1) } },
      { makeDirectory: at("private/new") },
      { remove: file },
      { remove: { ...at("private"), directory: true, tree: true } },
      { rename: { ...file, targetPath: "taken" } },
      { rename: { ...at("mine"), targetPath: "private/f", replace: true } },
      { link: { handle: mine.handle ?? null, targetPath: "private/new" } },
    ];
    for (const request of requests)
      for (const replay of [false, true]) {
        const { message } = await ben.refused(ACCESS_DENIED, request, { replay, request: ben.requestId() });
        if (request.remove?.tree) assert.doesNotMatch(message ?? "", /private\/f/);
      }
    const { fetched } = await ben.must({ fetch: { ...at("private"), names: ["f"] } });
    assert.deepEqual(fetched?.files, [{}]);
    assert.deepEqual(await namesFor(anna, "private"), ["f"]);
  });

  it("give a creator's access to the replay of its create, and to no other replay", async () => {
    await setAcl("private", allow(ANNA), allow(BEN, access.all, 0));
    const [create, request] = [ben.openRequest("private/dropped"), ben.requestId()];
    await ben.must(create, { request });
    await ben.must(create, { request, replay: true });
    await ben.must(create, { replay: true });
    const other = ben.openRequest("private/dropped", opening(access.readData));
    for (const replay of [false, true])
      await ben.refused(ACCESS_DENIED, other, { request: ben.requestId(), replay });
  });

  it("cut MAXIMUM_ALLOWED; traversing brings no right to list, and an unlogged open none to read", async () => {
    await setAcl("private", allow(BEN, FileRights.execute));
    for (const desired of [access.maximumAllowed, access.execute]) {
      const { handle = null, maximalAccess } = await ben.openFile("private", opening(desired));
      assert.equal((maximalAccess ?? 0) & ~access.delete, FileRights.execute);
      await ben.refused(ACCESS_DENIED, { list: { handle } });
    }
    await setAcl("private/f", allow(BEN, access.readAttributes));
    const { handle = null } = await ben.openFile("private/f", {
      ...opening(access.readAttributes),
      inPassing: true,
    });
    await ben.refused(ACCESS_DENIED, { read: { handle, length: 1 } });
  });

  it("let only those who may change a directory's permissions make it read-only on the storage", async () => {
    await setAcl("private", allow(ANNA), allow(BEN, access.all & ~access.writeDac));
    const locks = async (client: TestClient) => {
      const { handle = null } = await client.openFile("private", opening(access.writeAttributes));
      await client.must({ setInfo: { handle, attributes: Attribute.READ_ONLY } });
      const { stat } = await client.must({ stat: at("private") });
      assert.ok((stat?.info?.attributes ?? 0) & Attribute.READ_ONLY);
      return (await vfs.stat("private"))?.readOnly;
    };
    assert.deepEqual([await locks(ben), await locks(anna)], [false, true]);
  });

  it("deny where a descriptor is corrupt, also below it", async () => {
    await (await vfs.create("private/local")).close();
    await vfs.setAttributes("private", { descriptor: Buffer.from("corrupt") });
    await anna.refused(ACCESS_DENIED, { list: at("private") });
    await anna.refused(ACCESS_DENIED, { fetch: at("private/local") });
  });

  it("survive a put, an overwrite and a supersede", async () => {
    await setAcl("private/f", allow(ANNA), allow(BEN));
    const before = await storedAt("private/f");
    await ben.must({ put: { ...at("private/f"), ...content } });
    for (const disposition of [v1.Disposition.OVERWRITE_IF, v1.Disposition.SUPERSEDE]) {
      assert.deepEqual(await storedAt("private/f"), before);
      const { handle = null } = await ben.openFile("private/f", { disposition, createGuid: null });
      await ben.must({ close: { handle } });
    }
    assert.deepEqual(await storedAt("private/f"), before);
  });

  it("stay with a file that has only inherited them when it is linked elsewhere", async () => {
    await (await vfs.create("private/local")).close();
    const { handle = null } = await anna.openFile("private/local", opening(access.synchronize));
    await anna.must({ link: { handle, targetPath: "mine" } });
    await ben.refused(ACCESS_DENIED, { fetch: at("mine") });
    await anna.must({ fetch: at("mine") });
  });

  it("are changed with WRITE_DAC, and only administrators give a file away", async () => {
    const change = (handle: v1.IHandleId | null, parts: number) => {
      const descriptor = encodeDescriptor({ control: 0, owner: BEN, group: null, dacl: [allow(BEN)] });
      return { setInfo: { handle, security: { descriptor, parts } } };
    };
    const reading = await anna.openFile("private/f", opening(access.readData));
    await anna.refused(ACCESS_DENIED, change(reading.handle ?? null, Part.DACL));
    const { handle = null } = await anna.openFile("private/f", opening(access.writeDac | access.writeOwner));
    await anna.refused(ACCESS_DENIED, change(handle, Part.OWNER));
    await anna.refused(ErrorCode.INVALID_PARAMETER, { setInfo: { handle, security: { parts: Part.DACL } } });
    await anna.must(change(handle, Part.DACL));
    const { stat } = await ben.must({ stat: { ...at("private/f"), descriptor: true } });
    const { owner, dacl } = decodeDescriptor(stat?.descriptor ?? assert.fail());
    assert.deepEqual({ owner, dacl }, { owner: ANNA, dacl: [allow(BEN)] });
  });

  it("hide entries only with access-based enumeration", async () => {
    await ben.must({ makeDirectory: at("open") });
    assert.deepEqual(await namesFor(ben, ""), ["open", "private"]);
    mode = "access-based";
    assert.deepEqual([await namesFor(ben, ""), await namesFor(anna, "")], [["open"], ["open", "private"]]);
  });

  it("decide by a descriptor that came with the stat, without reading it again", async () => {
    const stat = vfs.stat.bind(vfs);
    const descriptor = encodeNtacl({ control: 0, owner: BEN, group: null, dacl: [allow(BEN)] });
    vfs.stat = async (path: string, options?: StatOptions) => {
      const found = await stat(path);
      return found && options?.withDescriptor && path === "private/f" ? { ...found, descriptor } : found;
    };
    vfs.reads.length = 0;
    await ben.openFile("private/f", opening(access.readData));
    assert.deepEqual(vfs.reads, []);
  });

  it("cost an open one read of a descriptor, and nothing to reads, writes or a share without ACLs", async () => {
    for (const [each, reads] of [
      ["on", ["private/f"]],
      ["off", []],
    ] as const) {
      mode = each;
      vfs.reads.length = 0;
      const open = await anna.openFile("private/f", opening(access.readData | access.writeData));
      await anna.write(open, 0, "text");
      await anna.read(open);
      await anna.must({ close: { handle: open.handle ?? null } });
      assert.deepEqual(vfs.reads, reads);
    }
    await ben.must({ put: { ...at("private/plain"), ...content } });
    assert.equal(await vfs.descriptor("private/plain"), null);
  });

  const staged = new Uint8Array(16).fill(1);
  const CREATIONS: Readonly<Record<string, (client: TestClient) => v1.IFileRequest[]>> = {
    create: (client) => [client.openRequest("drop/new")],
    mkdir: () => [{ makeDirectory: at("drop/new") }],
    put: () => [{ put: { ...at("drop/new"), ...content } }],
    "staged put": () => [
      { stage: { ...at("drop/new"), staged, data: content.content } },
      { put: { ...at("drop/new"), staged, size: 3 } },
    ],
    "staged directory": () => [
      { stage: { ...at("drop/new"), staged, files: [{ name: "f", content: content.content }] } },
      { makeDirectory: { ...at("drop/new"), staged } },
    ],
  };

  // Ben may add to the directory, and has no right to what he has added: his repeat must succeed all the same.
  for (const [name, requestsOf] of Object.entries(CREATIONS))
    it(`are on a file before its name is visible, wherever a ${name} crashes`, async () => {
      let crashes = 0;
      for (let hasCrashed = true; hasCrashed; crashes++) {
        const own = new World();
        own.init();
        const first = withAcls(await own.start("n1"));
        vfs = new CountingVfs(own.share, "check");
        await vfs.makeDirectory("drop");
        await setAcl(
          "drop",
          allow(ANNA),
          allow(BEN, DirectoryRight.addFile | DirectoryRight.addSubdirectory, 0),
        );
        const client = await TestClient.make(2, "ben").open(first);
        const second = withAcls(await own.start("n2"));
        const requests = requestsOf(client);
        const last = requests.pop() ?? assert.fail();
        for (const request of requests) await client.must(request);

        let left = crashes;
        hasCrashed = false;
        setCrashHook((point) => {
          if (!hasCrashed && left-- > 0) return;
          hasCrashed = true;
          first.lease.held = false;
          throw new Error(`crashed at ${point}`);
        });
        const request = client.requestId();
        void client.ask(last, { request });
        await quiet();
        setCrashHook(null);
        const isProtected = async () => {
          for (const path of name === "staged directory" ? ["drop/new", "drop/new/f"] : ["drop/new"]) {
            const { owner, dacl } = await storedAt(path);
            assert.deepEqual([owner, dacl?.map(({ sid }) => sid)], [BEN, [ANNA]]);
          }
        };
        if ((await vfs.stat("drop/new")) !== null) await isProtected();
        own.kill(first);
        await quiet();
        await client.resume(second);
        await client.must(last, { request, replay: true });
        await isProtected();
      }
      assert.ok(crashes > 3, `only ${crashes} crash points`);
    });
});
