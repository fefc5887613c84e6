import assert from "node:assert/strict";
import type { Vfs } from "../../src/vfs/api.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { caselessVfs } from "./caseless.js";
import { TestClient, type TestNode, World } from "./world.js";

async function names(vfs: Vfs, path = ""): Promise<readonly string[]> {
  return (await vfs.list(path, "", 100)).names;
}

async function put(client: TestClient, path: string, text: string): Promise<v1.IOpenReply> {
  const open = await client.openFile(path);
  await client.write(open, 0, text);
  return open;
}

async function close(client: TestClient, open: v1.IOpenReply): Promise<void> {
  await client.must({ close: { handle: open.handle ?? null } }, { request: client.requestId() });
}

describe("renames and links that replace", () => {
  let node: TestNode;
  let alice: TestClient;

  beforeEach(async () => {
    const world = new World();
    world.init();
    node = await world.start("n1");
    alice = await TestClient.make(1).open(node);
  });

  const replacing = (open: v1.IOpenReply, targetPath: string): readonly v1.IFileRequest[] => [
    { rename: { handle: open.handle ?? null, targetPath, replace: true } },
    { link: { handle: open.handle ?? null, targetPath, replace: true } },
  ];

  it("are refused onto a read-only file, which stays as it is", async () => {
    await close(alice, await put(alice, "kept", "kept"));
    await node.vfs.setAttributes("kept", { readOnly: true });
    const other = await put(alice, "other", "other");
    for (const request of [
      ...replacing(other, "kept"),
      { rename: { share: "demo", path: "other", targetPath: "kept", replace: true } },
    ])
      await alice.refused(ErrorCode.ACCESS_DENIED, request, { request: alice.requestId() });
    assert.deepEqual(await names(node.vfs), ["kept", "other"]);
    assert.equal(await alice.read(await alice.openFile("kept", { desiredAccess: 1 })), "kept");
  });

  it("are refused onto a folder, an empty one too", async () => {
    await alice.must({ makeDirectory: { share: "demo", path: "d" } }, { request: alice.requestId() });
    await alice.must({ makeDirectory: { share: "demo", path: "e" } }, { request: alice.requestId() });
    const other = await put(alice, "other", "other");
    const rename = { share: "demo", path: "e", targetPath: "d", replace: true };
    await alice.refused(ErrorCode.OBJECT_NAME_COLLISION, { rename }, { request: alice.requestId() });
    for (const request of replacing(other, "d"))
      await alice.refused(ErrorCode.ACCESS_DENIED, request, { request: alice.requestId() });
    assert.deepEqual(await names(node.vfs), ["d", "e", "other"]);
  });

  it("take a read-only file to another name, and answer a repeat as the first", async () => {
    const open = await put(alice, "f", "text");
    await node.vfs.setAttributes("f", { readOnly: true });
    await close(alice, await put(alice, "g", "old"));
    const rename = { rename: { handle: open.handle ?? null, targetPath: "g", replace: true } };
    const request = alice.requestId();
    await alice.must(rename, { request });
    await alice.must(rename, { request, replay: true });
    assert.deepEqual(await names(node.vfs), ["g"]);
  });
});

describe("a folder that somebody has open with the right to delete it", () => {
  it("takes no name until that is closed", async () => {
    const world = new World();
    world.init();
    const alice = await TestClient.make(1).open(await world.start("n1"));
    await alice.must({ makeDirectory: { share: "demo", path: "d" } }, { request: alice.requestId() });
    for (const path of ["f", "d/g"]) await close(alice, await put(alice, path, path));
    const directory = await alice.openFile("d", { desiredAccess: access.delete, wantDirectory: true });
    const moves = ["f", "d/g"].map((path) => ({
      rename: { share: "demo", path, targetPath: `d/${path[0]}2` },
    }));
    for (const move of moves)
      await alice.refused(ErrorCode.SHARING_VIOLATION, move, { request: alice.requestId() });
    await close(alice, directory);
    for (const move of moves) await alice.must(move, { request: alice.requestId() });
  });
});

describe("a rename where the storage gives no second name", () => {
  for (const code of [ErrorCode.ACCESS_DENIED, ErrorCode.NOT_SUPPORTED, ErrorCode.LIMIT_EXCEEDED])
    it(`is done after ${ErrorCode[code]}, and replaces nothing`, async () => {
      const share = new MemoryShare();
      const vfs = new MemoryVfs(share, "n1", (operation, path) => {
        if (operation === "link" && path === "new") throw new HoldfastError(code, `link ${path}: refused`);
      });
      const world = new World();
      world.init();
      const alice = await TestClient.make(1).open(await world.start("n1", { vfs }));
      const open = await put(alice, "old", "text");
      await close(alice, await put(alice, "there", "there"));
      const request = () => ({ request: alice.requestId() });
      const rename = (targetPath: string) => ({ rename: { handle: open.handle ?? null, targetPath } });
      await alice.refused(ErrorCode.OBJECT_NAME_COLLISION, rename("there"), request());
      await alice.must(rename("new"), request());
      assert.deepEqual(await names(vfs), ["new", "there"]);
    });
});

describe("a share that does not tell upper from lower case", () => {
  let vfs: Vfs;
  let alice: TestClient;

  beforeEach(async () => {
    const world = new World();
    world.init();
    vfs = caselessVfs(new MemoryShare(), "n1");
    alice = await TestClient.make(1).open(await world.start("n1", { vfs }));
  });

  for (const replace of [false, true])
    it(`renames only the case of a name, replace: ${replace}`, async () => {
      await close(alice, await put(alice, "Report.txt", "a year's work"));
      const rename = { share: "demo", path: "Report.txt", targetPath: "report.txt", replace };
      await alice.must({ rename }, { request: alice.requestId() });
      assert.deepEqual(await names(vfs), ["report.txt"]);
      assert.equal(await alice.read(await alice.openFile("report.txt")), "a year's work");
    });

  it("renames it while the file has another link elsewhere", async () => {
    const open = await put(alice, "Report.txt", "text");
    const handle = open.handle ?? null;
    await alice.must({ link: { handle, targetPath: "copy" } }, { request: alice.requestId() });
    await alice.must({ rename: { handle, targetPath: "REPORT.txt" } }, { request: alice.requestId() });
    assert.deepEqual(await names(vfs), ["REPORT.txt", "copy"]);
  });

  it("refuses Holdfast's own folder in any letters", async () => {
    await put(alice, "f", "text");
    // Like the canary of a running node, a put makes `.holdfast`.
    await alice.must({ put: { share: "demo", path: "g", size: 0 } }, { request: alice.requestId() });
    for (const name of [".HOLDFAST", ".Holdfast"]) {
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, { list: { share: "demo", path: name } });
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, { stat: { share: "demo", path: `${name}/e1` } });
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, alice.openRequest(`${name}/mine`), {
        request: alice.requestId(),
      });
      const rename = { share: "demo", path: "f", targetPath: `${name}/f` };
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, { rename }, { request: alice.requestId() });
    }
  });
});

it("tells a name that only looks reserved from Holdfast's folder, where case counts", async () => {
  const world = new World();
  world.init();
  const alice = await TestClient.make(1).open(await world.start("n1"));
  await put(alice, "f", "text");
  await put(alice, ".HOLDFAST", "mine");
});
