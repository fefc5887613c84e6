import assert from "node:assert/strict";
import type { Vfs, VfsFile } from "../../src/vfs/api.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

/** A share that takes half of each write and then rejects the rest, or the sync behind it, while `code` is set. */
class Tight extends MemoryVfs {
  code: ErrorCode | null = null;
  at: "write" | "sync" = "write";

  override async open(path: string, options: { readonly write: boolean }): Promise<VfsFile> {
    const file = await super.open(path, options);
    const reject = (what: "write" | "sync") => {
      if (this.code === null || this.at !== what) return;
      const { code } = this;
      // What was cut off again leaves room for the next sync.
      if (what === "sync") this.code = null;
      throw new HoldfastError(code, `${what} ${path}: refused`);
    };
    return {
      ...file,
      write: async (offset, data) => {
        const torn = this.code !== null && this.at === "write";
        await file.write(offset, torn ? data.subarray(0, data.length >> 1) : data);
        reject("write");
      },
      sync: async () => {
        reject("sync");
        await file.sync();
      },
    };
  }
}

describe("an append that a share takes in part", () => {
  let vfs: Tight;
  let world: World;
  let node: TestNode;
  let alice: TestClient;
  let open: v1.IOpenReply;

  const append = (text: string): v1.IFileRequest => ({
    write: { handle: open.handle ?? null, append: true, data: new TextEncoder().encode(text) },
  });
  const content = async (share: Vfs) => {
    const file = await share.open("log", { write: false });
    return new TextDecoder().decode(await file.read(0, 4096));
  };

  beforeEach(async () => {
    world = new World();
    world.init();
    vfs = new Tight(new MemoryShare(), "n1");
    node = await world.start("n1", { vfs });
    alice = await TestClient.make(1).open(node);
    open = await alice.openFile("log");
    await alice.must(append("before\n"), { request: alice.requestId() });
  });

  for (const at of ["write", "sync"] as const)
    it(`leaves nothing behind when the ${at} finds no room`, async () => {
      vfs.code = ErrorCode.DISK_FULL;
      vfs.at = at;
      await alice.refused(ErrorCode.DISK_FULL, append("refused line\n"), { request: alice.requestId() });
      vfs.code = null;
      await alice.must(append("after\n"), { request: alice.requestId() });
      assert.equal(await content(vfs), "before\nafter\n");
    });

  it("is told as unknown after an I/O error, and stands once when it is sent again", async () => {
    vfs.code = ErrorCode.STORAGE_FAILED;
    const request = alice.requestId();
    await alice.refused(ErrorCode.OUTCOME_UNKNOWN, append("once\n"), { request });
    vfs.code = null;
    for (let tries = 0; ; tries++) {
      const response = await alice.ask(append("once\n"), { request, replay: true });
      if (!response.error) break;
      assert.ok(tries < 10, response.error.message ?? "");
      await quiet();
    }
    assert.equal(await content(vfs), "before\nonce\n");
    assert.deepEqual([...world.coordinator.state.effects()], []);
  });
});

it("a file is deleted from a share without room for a new name", async () => {
  const world = new World();
  world.init();
  let full = false;
  const vfs = new MemoryVfs(new MemoryShare(), "n1", (operation, path, phase) => {
    if (full && phase === "before" && ["create", "rename", "link", "makeDirectory"].includes(operation))
      throw new HoldfastError(ErrorCode.DISK_FULL, `${operation} ${path}: refused`);
  });
  const alice = await TestClient.make(1).open(await world.start("n1", { vfs }));
  const open = await alice.openFile("f");
  await alice.must({ close: { handle: open.handle ?? null } }, { request: alice.requestId() });
  full = true;
  await alice.must({ remove: { share: "demo", path: "f" } }, { request: alice.requestId() });
  assert.equal(await vfs.stat("f"), null);
});
