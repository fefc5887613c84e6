/** Grows the cluster to five members, kills two of them, and shrinks it again, while programs hold named locks and resume keys. */
import { connect, connectKeys } from "../../src/client/index.js";
import type { Prng } from "../../src/testing/sim/prng.js";
import { until } from "../until.js";
import type { ChaosCluster, ChaosNode } from "./cluster.js";
import type { Pause } from "./faults.js";

const WITHIN_MS = 120_000;
const HOLDERS = 3;

/** Each holder keeps one lock and one key throughout, takes turns at another lock, and counts in its key. Returns what ends them. */
async function startHolders(
  cluster: ChaosCluster,
  round: string,
  pause: Pause,
): Promise<() => Promise<void>> {
  const options = { nodes: cluster.endpoints, deadlineMs: WITHIN_MS };
  const found = (text: string) => void cluster.findings.push(`while members changed, ${text}`);
  const turns = { isTaken: false, token: 0, isOver: false };

  async function start(name: string): Promise<{ ended: Promise<void> }> {
    const session = await connect({ ...options, clientName: name });
    const keys = connectKeys({ ...options, server: name, leaseMs: 30_000 });
    const lock = await session.lock(name);
    const epoch = (await keys.claim(name, Buffer.from("0"))).epoch ?? 0;
    const work = async () => {
      let count = 0;
      do {
        const turn = await session.lock(round);
        if (turns.isTaken || turn.token <= turns.token) found(`${name} got a held lock, or an old token`);
        Object.assign(turns, { isTaken: true, token: turn.token });
        await keys.store(name, epoch, Buffer.from(String(++count)));
        await pause(50);
        turns.isTaken = false;
        await turn.release();
      } while (!turns.isOver);
      const key = await keys.get(name);
      if (key?.epoch !== epoch || String(Buffer.from(key.state ?? [])) !== String(count))
        found(`${name} lost its key, or a store`);
      if (lock.lost.aborted) found(`${name} lost its lock: ${String(lock.lost.reason)}`);
      await keys.release(name, epoch);
      await keys.leave();
    };
    const ended = work()
      .catch((error: unknown) => found(`${name} failed: ${String(error)}`))
      .then(() => {
        keys.close();
        return session.close();
      });
    return { ended };
  }

  const holders = await Promise.all(Array.from({ length: HOLDERS }, (_, i) => start(`${round}-${i}`)));
  return async () => {
    turns.isOver = true;
    await Promise.all(holders.map(({ ended }) => ended));
  };
}

export async function growAndShrink(
  cluster: ChaosCluster,
  _victim: ChaosNode,
  pause: Pause,
  random: Prng,
): Promise<void> {
  /** A change is rejected while the last one is in flight, or while the new member catches up. */
  const change = (...words: string[]) =>
    until(`holdfast ${words.join(" ")}`, WITHIN_MS, async () => {
      const { code, stderr } = await cluster.lab.cli(...words);
      if (code !== 0) throw new Error(stderr);
      return true;
    });
  const voters = (count: number) =>
    until(`there are ${count} voters`, WITHIN_MS, async () => {
      const members = await cluster.lab.items<{ learner?: boolean }>("members");
      return members.length === count && members.every(({ learner }) => !learner);
    });

  const added = [await cluster.addHost(), await cluster.addHost()];
  const endHolders = await startHolders(cluster, `holder-${added[0]?.node.name}`, pause);
  try {
    for (const { node, raftId } of added) {
      const { grpc, http } = node.inLab;
      await change("members", "add", node.name, "--id", String(raftId), "--grpc", grpc, "--http", http);
      cluster.start(node);
    }
    for (const { node } of added) {
      await node.inLab.untilReady(WITHIN_MS);
      await change("members", "promote", node.name);
    }
    await voters(5);

    // The rest have a majority only with both new members.
    const spared = random.pick(cluster.nodes);
    const victims = cluster.nodes.filter((node) => node !== spared);
    await Promise.all(victims.map((node) => cluster.end(node, "SIGKILL")));
    const session = await connect({ nodes: cluster.endpoints, deadlineMs: WITHIN_MS });
    await (await session.lock("with two members down")).release();
    await session.close();
    for (const node of victims) cluster.start(node);
    await Promise.all(victims.map(({ inLab }) => inLab.untilReady(WITHIN_MS)));

    for (const { node } of added) {
      await change("drain", node.name);
      await change("members", "remove", node.name);
      await cluster.end(node, "SIGTERM");
    }
    await voters(3);
  } finally {
    await endHolders();
  }
}
