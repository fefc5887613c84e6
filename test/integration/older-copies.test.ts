import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { NODE_EXIT } from "../../src/runtime/exit-codes.js";
import { TestCluster } from "./cluster.js";

describe("data folders of a majority that were put back", function () {
  this.timeout(300_000);
  let cluster: TestCluster | undefined;
  afterEach(async () => {
    await cluster?.destroy();
    cluster = undefined;
  });

  it("end the nodes that hold older copies, with what to do, as soon as one comes that knows more", async () => {
    cluster = await TestCluster.start();
    const { folder } = cluster;
    const all = ["n1", "n2", "n3"];
    const older = ["n2", "n3"];
    const stop = async (names: readonly string[]) => {
      for (const name of names) await cluster?.kill(name, "SIGTERM");
    };
    await stop(all);
    for (const name of older)
      cpSync(join(folder, name), join(folder, "night", name), { recursive: true, preserveTimestamps: true });
    cluster.startAll();
    await cluster.untilReady();
    for (let i = 0; i < 6; i++) assert.equal((await cluster.cli("files", "mkdir", `demo:/${i}`)).code, 0);
    await stop(all);
    for (const name of older) {
      rmSync(join(folder, name), { recursive: true });
      cpSync(join(folder, "night", name), join(folder, name), { recursive: true, preserveTimestamps: true });
    }
    const ends = older.map((name) => cluster?.startNode(name).ended);
    await cluster.untilReady(older);
    // Elections of their own: terms tell their entries from those that they have forgotten.
    for (let i = 0; i < 2; i++) {
      const to = (await cluster.leader()) === "n2" ? "n3" : "n2";
      const moved = await cluster.cli("leader", "move", "--to", to);
      assert.equal(moved.code, 0, moved.stderr);
    }
    cluster.startNode("n1");
    for (const end of ends) {
      const result = await end;
      assert.equal(result?.code, NODE_EXIT.dataDamaged, result?.stderr);
      assert.match(
        result?.stderr ?? "",
        /older copies of the data directories of a majority were restored\. Next: stop all/,
      );
    }
    assert.equal(cluster.isRunning("n1"), true, "the one that has forgotten nothing goes on");
  });
});
