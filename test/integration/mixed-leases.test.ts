import assert from "node:assert/strict";
import { TestCluster, until } from "./cluster.js";

const [SHORT_MS, LONG_MS] = [3_000, 10_000];

describe("nodes whose leaseMs differ, as during a change of it", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  before(async () => (cluster = await TestCluster.start(3, { leaseMs: SHORT_MS, leaseMarginMs: 1_000 })));
  after(() => cluster?.destroy());

  it("grant a node the longer lease with which it has registered, and keep that promise", async () => {
    await cluster.untilHealthy();
    await cluster.kill("n3", "SIGTERM");
    cluster.startNode("n3", "--set", `options.leaseMs=${LONG_MS}`);
    await until("n3 holds its own lease", 60_000, async () => {
      const rows = await cluster.items<{ node: string; health: string; leaseLeftMs: number }>("status");
      return rows.some((row) => row.node === "n3" && row.health === "ok" && row.leaseLeftMs > LONG_MS * 0.75);
    });
    cluster.signal("n3", "SIGSTOP");
    const revocation = await until("a coordinator revokes that lease", 60_000, () =>
      `${cluster.log("n1")}${cluster.log("n2")}`
        .split("\n")
        .findLast((line) => line.includes("node lease revoked") && line.includes('"about":"n3"')),
    ).finally(() => cluster.signal("n3", "SIGCONT"));
    const { heartbeatSilentMs } = JSON.parse(revocation) as { heartbeatSilentMs: number };
    assert.ok(heartbeatSilentMs >= LONG_MS, revocation);
  });
});
