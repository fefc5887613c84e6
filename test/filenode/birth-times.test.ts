import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { quiet, TestClient, World } from "./world.js";

describe("a handle that a host without birth times has opened", () => {
  it("goes on at a host that has them, before the nodes have agreed on file ids", async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-births-"));
    const share = () => PosixVfs.open(directory, (error) => assert.fail(error));
    try {
      const world = new World();
      world.init();
      const byNumber = shareGate(new ShareRoot("demo", () => true).replace(await share()));
      const n1 = await world.start("n1", { vfs: byNumber });
      const n2 = await world.start("n2", { vfs: await share() });
      const alice = await TestClient.make(1).open(n1);
      const open = await alice.openFile("f");
      await alice.write(open, 0, "kept");
      world.kill(n1);
      await quiet();
      assert.equal((await alice.resume(n2)).error ?? null, null);
      assert.equal(await alice.read(await alice.reconnect(open, "f")), "kept");
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
