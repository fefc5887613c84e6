import { connect } from "../../src/client/index.js";
import { watchdogOf } from "./watchdog.js";
import { keepWriting, Pulse } from "./pulse.js";
import { TestCluster, until } from "../../test/integration/cluster.js";

/** How the node that serves a client ends. */
export type Ending = "killed" | "killed, and it led" | "restarted gracefully";

const IN_FLIGHT = 64;
const BYTES = 512;
const WITHIN_MS = 60_000;

/** How long nothing is answered when the owner of a busy session ends, again and again. Each node has its watchdog. */
export async function ownerEnds(count: number, ending: Ending): Promise<number[]> {
  const cluster = await TestCluster.create(3);
  const watchdogs = await Promise.all(cluster.nodes.map(watchdogOf));
  const values: number[] = [];
  try {
    cluster.startAll();
    await cluster.untilReady();
    const session = await connect({ nodes: cluster.endpoints.split(","), deadlineMs: WITHIN_MS });
    const handle = await session.open("demo:/busy", { disposition: "open-if" });
    const pulse = new Pulse();
    const load = new AbortController();
    const workers = Promise.all(
      Array.from({ length: IN_FLIGHT }, (_, i) => keepWriting(handle, i * BYTES, BYTES, pulse, load.signal)),
    );
    workers.catch(() => undefined);
    while (values.length < count) {
      await placeLeader(cluster, session.owner, ending === "killed, and it led");
      const owner = session.owner;
      pulse.longestMs = 0;
      const ended = cluster.kill(owner, ending === "restarted gracefully" ? "SIGTERM" : "SIGKILL");
      await Promise.race([workers, until("another owner", WITHIN_MS, () => session.owner !== owner)]);
      // A node that is restarted gracefully answers until then: only what comes now tells how long the pause was.
      const before = pulse.answers;
      await Promise.race([workers, until("it answers", WITHIN_MS, () => pulse.answers > before + 500)]);
      values.push(pulse.longestMs);
      await ended;
      cluster.startNode(owner);
      await cluster.untilReady();
    }
    load.abort();
    await workers;
    await handle.close();
    await session.close();
  } finally {
    await cluster.destroy();
    for (const watchdog of watchdogs) watchdog.kill();
  }
  return values;
}

async function placeLeader(cluster: TestCluster, owner: string, together: boolean): Promise<void> {
  const leader = await cluster.leader();
  if ((leader === owner) === together) return;
  const to = together ? owner : (cluster.nodes.find((node) => node.name !== owner)?.name ?? "");
  await cluster.cli("leader", "move", "--to", to);
  await until("the leader moved", WITHIN_MS, async () => (await cluster.leader()) === to);
}
