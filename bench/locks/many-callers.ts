import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { connect } from "../../src/client/index.js";
import type { HoldfastCluster } from "../holdfast-cluster.js";
import { figure } from "../markdown.js";
import { LocksClient } from "./locks-client.js";

const RENEW_MS = 5_000;
const TIMEOUT_MS = 15_000;
const ATTEMPT_MS = 2_000;

/** Callers wait for one name and then take turns at it, while another client takes and releases a name of its own. */
export async function manyWaiters(cluster: HoldfastCluster, count: number): Promise<string[][]> {
  const callers = cluster.addresses.map((address) => new LocksClient(address));
  const session = await connect({ nodes: [...cluster.addresses] });
  try {
    const first = await session.lock("contended");
    let [isOver, longestMs] = [false, 0];
    const bystander = async () => {
      while (!isOver) {
        const sinceMs = performance.now();
        await (await session.lock("bystander")).release();
        longestMs = Math.max(longestMs, performance.now() - sinceMs);
        await sleep(2);
      }
    };
    const waiter = async (i: number) => {
      const [caller, mine] = [
        callers[i % callers.length] as LocksClient,
        { name: "contended", holder: randomUUID() },
      ];
      await sleep(i);
      await caller.call("Acquire", mine, 120_000);
      await caller.call("Release", mine);
    };
    const [watching, waiting] = [
      bystander(),
      Promise.all(Array.from({ length: count }, (_, i) => waiter(i))),
    ];
    await sleep(count + RENEW_MS);
    const sinceMs = performance.now();
    await first.release();
    await waiting.finally(() => (isOver = true));
    const turnsMs = performance.now() - sinceMs;
    await watching;
    return [
      [
        `${figure(count)} callers wait for one name: the longest pause of another name's client`,
        figure(longestMs, "ms"),
      ],
      ["until each of them has had its turn", figure(turnsMs, "ms")],
    ];
  } finally {
    for (const caller of callers) caller.close();
    await session.close();
  }
}

/** Holders renew through `Locks`, each at its own moment. In the end the leader is killed. */
export async function manyHolders(cluster: HoldfastCluster, count: number): Promise<string[][]> {
  const callers = cluster.addresses.map((address) => new LocksClient(address));
  let [isOver, lost] = [false, 0];
  const hold = async (i: number) => {
    const mine = { name: `held-${i}`, holder: randomUUID() };
    let at = i;
    const caller = () => callers[at % callers.length] as LocksClient;
    await sleep((i * RENEW_MS) / count);
    let sentMs = performance.now();
    const { token } = await caller().call("Acquire", { ...mine, timeoutMs: TIMEOUT_MS });
    let validUntilMs = sentMs + TIMEOUT_MS * 0.95;
    for (let pauseMs = RENEW_MS; ; ) {
      await sleep(Math.max(0, sentMs + pauseMs - performance.now()));
      if (isOver) return;
      sentMs = performance.now();
      const reply = await caller()
        .call("Renew", { ...mine, token }, ATTEMPT_MS)
        .catch((error: { code: status }) => error.code);
      if (reply === status.NOT_FOUND || performance.now() > validUntilMs) return void lost++;
      if (typeof reply === "object") [validUntilMs, pauseMs] = [sentMs + reply.validMs, RENEW_MS];
      else [at, pauseMs] = [at + 1, 50];
    }
  };
  const holding = Promise.all(Array.from({ length: count }, (_, i) => hold(i)));
  const during = (ms: number) => Promise.race([holding, sleep(ms)]);
  try {
    await during(3 * RENEW_MS);
    const nodes = [cluster.leader, ...cluster.followers];
    const before = nodes.map((node) => node.cpuMs());
    await during(2 * RENEW_MS);
    const cores = nodes.map((node, i) => (node.cpuMs() - (before[i] ?? 0)) / (2 * RENEW_MS));
    cluster.leader.process.kill("SIGKILL");
    await during(TIMEOUT_MS + RENEW_MS);
    return [
      [
        `${figure(count)} holders renew every 5 s: CPU time of the busiest node`,
        figure(Math.max(...cores), "cores"),
      ],
      ["locks that they lose when the leader is killed", String(lost)],
    ];
  } finally {
    isOver = true;
    await holding.finally(() => callers.forEach((caller) => caller.close()));
  }
}
