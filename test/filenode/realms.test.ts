import assert from "node:assert/strict";
import { clearGone } from "../../src/filenode/effects/sweep.js";
import { cleanLeftovers } from "../../src/filenode/effects/index.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { build, hiddenNames, readTree } from "./effects/operations.js";
import { withRealms } from "./realms.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const share = "demo";
const staged = new Uint8Array(16).fill(3);
const BEFORE = {
  home: null,
  "home/quota": null,
  "home/quota/d": null,
  "home/quota/d/f": "old",
  g: "outside",
};

describe("a directory with a quota, which the storage does not rename into or out of", () => {
  let world: World;
  let node: TestNode;
  let client: TestClient;
  let changes: string[];

  const start = (name: string) => {
    const vfs = new MemoryVfs(world.share, name, (operation, path, phase) => {
      if (phase === "before" && !["stat", "list", "open", "read"].includes(operation)) changes.push(path);
    });
    return world.start(name, { vfs: withRealms(vfs) });
  };

  beforeEach(async () => {
    world = new World();
    world.init();
    changes = [];
    node = await start("n1");
    await build(node.vfs, BEFORE);
    client = await TestClient.make(1).open(node);
  });

  const change = (request: v1.IFileRequest) => client.must(request, { request: client.requestId() });
  const put = (path: string) => change({ put: { share, path, size: 3, content: Buffer.from("new") } });
  const stage = (path: string) => client.must({ stage: { share, path, staged, data: Buffer.from("new") } });

  async function expectTree(tree: object): Promise<void> {
    await quiet();
    assert.deepEqual(await readTree(node.vfs), tree);
    assert.deepEqual(hiddenNames(world.share), []);
  }

  it("takes staged content", async () => {
    const path = "home/quota/d/f";
    await stage(path);
    await change({ put: { share, path, staged, size: 3 } });
    await expectTree({ ...BEFORE, [path]: "new" });
  });

  it("takes a directory with its files", async () => {
    const path = "home/quota/d/e";
    await client.must({ stage: { share, path, staged, files: [{ name: "a", content: Buffer.from("a") }] } });
    await change({ makeDirectory: { share, path, staged } });
    await expectTree({ ...BEFORE, [path]: null, [`${path}/a`]: "a" });
  });

  it("keeps no staged content that was discarded", async () => {
    await stage("home/quota/d/f");
    assert.equal(hiddenNames(world.share).length, 1);
    await client.must({ stage: { share, path: "home/quota/d/f", staged, discard: true } });
    await expectTree(BEFORE);
  });

  it("keeps no staged content of a session that has ended", async () => {
    await stage("home/quota/d/f");
    await client.must({ closeSession: {} });
    await expectTree(BEFORE);
  });

  it("has a directory removed with all that is in it", async () => {
    await change({ remove: { share, path: "home/quota/d", directory: true, tree: true } });
    await expectTree({ home: null, "home/quota": null, g: "outside" });
  });

  it("is removed with its workspace, when it is empty or as part of a tree", async () => {
    await build(node.vfs, { quota2: null });
    await put("quota2/f");
    await put("home/quota/f");
    await change({ remove: { share, path: "quota2/f" } });
    await change({ remove: { share, path: "quota2", directory: true } });
    await change({ remove: { share, path: "home", directory: true, tree: true } });
    await expectTree({ g: "outside" });
    await cleanLeftovers(node.vfs, async () => new Set());
    assert.deepEqual((await node.vfs.list(".holdfast", "", 10)).names, []);
  });

  it("may hold another one", async () => {
    await build(node.vfs, { "home/quota/quota2": null });
    for (const path of ["home/quota/a", "home/quota/quota2/a", "home/quota/b", "home/a"]) await put(path);
    assert.equal(await node.vfs.stat("home/.holdfast"), null);
    assert.deepEqual(hiddenNames(world.share), []);
  });

  it("is swept, also under a new name once that was used", async () => {
    await put("home/quota/a");
    await change({ rename: { share, path: "home/quota", targetPath: "quota2" } });
    await put("quota2/b");
    await build(node.vfs, { "quota2/.holdfast/e999": "left", "quota2/.holdfast/gone-9-0-1": null });
    await cleanLeftovers(node.vfs, async () => new Set());
    await clearGone(node.vfs, async () => new Set());
    assert.deepEqual(hiddenNames(world.share), []);
  });

  it("costs no attempt at the share's root once the node knows it", async () => {
    await put("home/quota/a");
    changes = [];
    await put("home/quota/d/b");
    assert.deepEqual(
      changes.filter((path) => !path.startsWith("home/quota/") && !/^\.holdfast\/e\d/.test(path)),
      [],
    );
    assert.equal(changes.filter((path) => /\/\.holdfast-e\d+$/.test(path)).length > 0, true);
  });

  for (const [what, path, targetPath, replace] of [
    ["a file into it", "g", "home/quota/g", false],
    ["a file out of it", "home/quota/d/f", "f", false],
    ["a file over one in it", "g", "home/quota/d/f", true],
    ["a directory out of it", "home/quota/d", "d", false],
  ] as const)
    it(`refuses the rename of ${what} as NOT_SAME_DEVICE, and nothing has changed`, async () => {
      changes = [];
      const rename = { share, path, targetPath, replace };
      await client.refused(ErrorCode.NOT_SAME_DEVICE, { rename }, { request: client.requestId() });
      assert.equal(changes.includes(targetPath), false);
      await expectTree(BEFORE);
    });
});
