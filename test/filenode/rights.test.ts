import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { localIdentity } from "../../src/auth/identity.js";
import { rightsDigest, rightsOf } from "../../src/node/shares/share-settings.js";
import { TestClient, type TestNode, World } from "./world.js";

const share = { name: "demo", path: "/", leases: "all" as const };
const { ACCESS_DENIED } = ErrorCode;

describe("who may use a share", () => {
  const rights = rightsOf([{ ...share, users: ["reader", "writer"], writers: ["writer"] }]);
  assert.ok(rights);
  let world: World;
  let node: TestNode;
  let reader: TestClient;
  let writer: TestClient;

  beforeEach(async () => {
    world = new World();
    world.init();
    node = await world.start("n1", { rights: (name, share) => rights(localIdentity("", name), share) });
    reader = await TestClient.make(1, "reader").open(node);
    writer = await TestClient.make(2, "writer").open(node);
    const open = await writer.openFile("f");
    await writer.write(open, 0, "text");
    await writer.must({ close: { handle: open.handle ?? null } });
  });

  const reading = { desiredAccess: access.readData, disposition: v1.Disposition.OPEN, createGuid: null };
  const [at, staged] = [{ share: "demo", path: "f" }, new Uint8Array(16)];

  it("is said to each session", async () => {
    const stranger = await TestClient.make(3, "stranger").open(node);
    const told = [stranger, reader, writer].map(({ info }) => [info.shares, info.readOnlyShares]);
    assert.deepEqual(told, [
      [[], []],
      [["demo"], ["demo"]],
      [["demo"], []],
    ]);
    assert.equal(node.node.rightOf("reader", "demo"), "read");
  });

  it("whoever may only read is refused each change, in a line that says so", async () => {
    assert.equal(await reader.read(await reader.openFile("f", reading)), "text");
    const most = await reader.openFile("f", { ...reading, desiredAccess: access.maximumAllowed });
    assert.equal((most.grantedAccess ?? 0) & (access.writeData | access.delete), 0);
    const handle = most.handle ?? null;
    const lock = { handle, elements: [{ offset: 0, length: 1, failImmediately: true }] };
    await reader.must({ lock });
    const rejected: readonly v1.IFileRequest[] = [
      reader.openRequest("f"),
      reader.openRequest("f", { ...reading, disposition: v1.Disposition.OVERWRITE_IF }),
      reader.openRequest("new", { ...reading, disposition: v1.Disposition.OPEN_IF }),
      { write: { handle, offset: 0, data: new Uint8Array(1) } },
      { setInfo: { handle, modifiedMs: 1 } },
      { link: { handle, targetPath: "g" } },
      { rename: { ...at, targetPath: "g" } },
      { remove: at },
      { makeDirectory: { share: "demo", path: "d" } },
      { stage: { ...at, staged, data: new Uint8Array(1) } },
      { put: { ...at, staged, size: 1 } },
    ];
    for (const request of rejected) await reader.refused(ACCESS_DENIED, request);
    const { message } = await reader.refused(ACCESS_DENIED, { remove: at });
    assert.equal(message, "reader may only read share demo");
    assert.deepEqual((await node.vfs.list("", "", 10)).names, ["f"]);
  });

  it("others see nothing of it, by any call", async () => {
    const stranger = await TestClient.make(3, "stranger").open(node);
    const rejected: readonly v1.IFileRequest[] = [
      stranger.openRequest("f", reading),
      stranger.openRequest("f", { ...reading, inPassing: true }),
      { stat: at },
      { fetch: at },
      { list: { share: "demo", path: "" } },
      { space: { share: "demo" } },
      { remove: at },
    ];
    for (const request of rejected)
      assert.equal(
        (await stranger.refused(ACCESS_DENIED, request)).message,
        "stranger may not use share demo",
      );
  });

  it("holds for handles that come back, too", async () => {
    const open = await writer.openFile("kept");
    const stricter = await world.start("n2", {
      rights: (principal) => (principal === "reader" ? "write" : "read"),
    });
    writer.hangUp();
    world.kill(node);
    await writer.resume(stricter);
    const reconnect = { handleId: open.handle?.persistent ?? null, persistent: true, path: "kept" };
    await writer.refused(ACCESS_DENIED, { reconnect });
  });
});

describe("users and writers of a share", () => {
  it("absent, mean everybody and all of them", () => {
    assert.equal(rightsOf([share]), undefined);
    const told = (more: Partial<Parameters<typeof rightsOf>[0][number]>) =>
      ["a", "b"].map((principal) =>
        rightsOf([{ ...share, ...more }])?.(localIdentity("", principal), "demo"),
      );
    assert.deepEqual(told({ users: ["a"] }), ["write", "none"]);
    assert.deepEqual(told({ writers: ["a"] }), ["write", "read"]);
    assert.deepEqual(told({ writers: [] }), ["read", "read"]);
    const digest = (users?: string[]) => rightsDigest([users ? { ...share, users } : share]);
    assert.equal(digest(), "");
    assert.equal(digest(["a", "b"]), digest(["b", "a", "a"]));
    assert.notEqual(digest(["a"]), digest(["b"]));
  });
});
