import assert from "node:assert/strict";
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import { run, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 90_000;

/** No configuration file changes in these tests: all keep the ids 1, 2 and 3. */
describe("holdfast members replace", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  const database = (name: string) => join(cluster.node(name).data, "db");

  before(async () => {
    cluster = await TestCluster.start(3);
  });
  after(() => cluster?.destroy());

  async function untilMembers(expected: string): Promise<void> {
    await until(`the members are ${expected}`, WITHIN_MS, async () => {
      const asked = { endpoints: cluster.endpoints.split(","), timeoutMs: 5_000 };
      const { members, progress } = await askAny(asked, "ListMembers", {});
      const votes = (id: number) => progress.some(({ raftId, voter }) => raftId === id && voter);
      const shown = members.map(({ name, raftId }) => `${name}=${raftId}${votes(raftId) ? "" : " learner"}`);
      assert.equal(shown.join(", "), expected);
      return true;
    });
  }

  async function assertRejected(name: string, words: RegExp): Promise<void> {
    const { code, stderr } = await cluster.startNode(name).ended;
    assert.equal(code, 66, stderr);
    assert.match(stderr, words);
  }

  /** The leader may count a member as alive for a moment after its end. */
  const replace = (name: string) =>
    until(`${name} is replaced`, WITHIN_MS, async () => {
      const { code, stdout, stderr } = await cluster.cli("members", "replace", name);
      assert.equal(code, 0, stderr);
      return stdout;
    });

  it("rejects a member that is alive", async () => {
    const { code, stderr } = await cluster.cli("members", "replace", "n3");
    assert.notEqual(code, 0);
    assert.match(stderr, /n3 is alive, and has its data/);
    await untilMembers("n1=1, n2=2, n3=3");
  });

  it("is named by a node that has lost its data, and gives that one new id, also when it is repeated", async () => {
    await cluster.kill("n3");
    renameSync(database("n3"), `${database("n3")}.old`);
    await assertRejected("n3", /Next: mount its data disk .* holdfast members replace n3, then start it/);
    for (const _ of [1, 2]) assert.match(await replace("n3"), /^n3 is now member 4\b/);
    await untilMembers("n1=1, n2=2, n3=4 learner");
  });

  it("ends a node that comes back with the data of the old id", async () => {
    renameSync(database("n3"), `${database("n3")}.rejected`);
    renameSync(`${database("n3")}.old`, database("n3"));
    await assertRejected("n3", /belongs to member 3, which member 4 has replaced as n3/);
    rmSync(database("n3"), { recursive: true });
    renameSync(`${database("n3")}.rejected`, database("n3"));
  });

  it("lets the node learn its id, get its vote, and keep both through a restart", async () => {
    cluster.startNode("n3");
    await untilMembers("n1=1, n2=2, n3=4");
    await cluster.untilReady();
    await cluster.kill("n3");
    cluster.startNode("n3");
    await cluster.untilReady();
  });

  it("replaces a second member, whose configuration has a wrong id for the first", async () => {
    await cluster.kill("n1");
    await cluster.untilReady(["n2", "n3"]);
    rmSync(database("n1"), { recursive: true });
    await assertRejected("n1", /n1 is member 1 of a running cluster.* holdfast members replace n1/);
    await replace("n1");
    cluster.startNode("n1");
    await untilMembers("n2=2, n3=4, n1=5");
    await cluster.untilReady();
    await cluster.kill("n2");
    await cluster.untilReady(["n1", "n3"]);
  });

  it("leaves a member that recovers the cluster alone its new id", async () => {
    for (const name of ["n1", "n3"]) await cluster.kill(name);
    const { code, stderr } = await run(["recover", "--yes", "--config", cluster.node("n3").config]);
    assert.equal(code, 0, stderr);
    cluster.startNode("n3");
    await untilMembers("n3=4");
  });
});
