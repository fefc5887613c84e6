/** Faults of a node that is alive but ill, and the bounds that docs/reference/guarantees.md promises for them. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { connectKeys } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { dropLargeFrames, narrowPort, restorePort } from "../lab/links.js";
import type { LabNode } from "../lab/node.js";

export const STEP_MS_MAX = 10_000;
const FORCED_MS_MAX = 5_000;
const LEADER_MOVES_MAX = 2;
/** Long enough for a node to come back and fail again, and for leadership to go back and forth. */
const LASTS_MS = 30_000;
const KEY_BYTES = 2_048;
const STORES_PER_SECOND = 50;

export interface Fault {
  /** Its client holds the common lock when the fault begins. */
  readonly victim: LabNode;
  /** The leader's request to stop may not reach the victim in time. */
  readonly mayBeFenced?: boolean;
  begin(): Promise<unknown>;
  /** Runs while the fault lasts, once all clients have gone on. */
  check(): Promise<unknown>;
  end(): Promise<unknown>;
}

export async function rolesIn(lab: Lab): Promise<[leader: LabNode, follower: LabNode]> {
  const leader = await lab.leader();
  return [leader, lab.nodes.find((node) => node !== leader) as LabNode];
}

export const BAD_PORTS = {
  "a follower's link passes 400 kbit/s": (victim: LabNode) => narrowPort(victim.host, 400),
  "a follower's host has a wrong MTU": (victim: LabNode) => dropLargeFrames(victim.host, 1_200),
};

/** A follower's switch port is bad, while a file server at the leader lets the log grow by twice 400 kbit/s. */
export async function badPort(lab: Lab, strike: (victim: LabNode) => Promise<void>): Promise<Fault> {
  const [leader, victim] = await rolesIn(lab);
  const term = async () => Math.max(...(await lab.items<{ term: number }>("status")).map((row) => row.term));
  const failovers = async () =>
    (await lab.items<{ from: string }>("failovers")).filter(({ from }) => from === victim.name).length;
  const [termBefore, failoversBefore] = await Promise.all([term(), failovers()]);
  let endLoad = async () => {};
  return {
    victim,
    mayBeFenced: true,
    async begin() {
      endLoad = await storeKeys(leader, `load-${termBefore}-${Date.now()}`);
      await strike(victim);
    },
    async check() {
      await sleep(LASTS_MS);
      const moves = (await term()) - termBefore;
      const { code, stdout, stderr } = await lab.cli("status");
      console.log(`      leadership moved ${moves} times`);
      if (process.env["VERBOSE"]) console.log(stdout + stderr + (await lab.cli("failovers")).stdout);
      assert.ok(moves <= LEADER_MOVES_MAX, `leadership moved ${moves} times`);
      assert.notEqual(code, 0, stdout + stderr);
      assert.equal((await failovers()) - failoversBefore, 1, "it has to stay out while the fault lasts");
    },
    async end() {
      await endLoad();
      await restorePort(victim.host);
    },
  };
}

/** Returns what ends it. */
async function storeKeys({ grpc }: LabNode, server: string): Promise<() => Promise<void>> {
  const keys = connectKeys({ nodes: [grpc], server, incarnation: 1, leaseMs: 10_000 });
  const state = Buffer.alloc(KEY_BYTES);
  const names = Array.from({ length: STORES_PER_SECOND / 10 }, (_, i) => `${server}-${i}`);
  let runs = true;
  const loops = Promise.allSettled(
    names.map(async (key) => {
      const epoch = (await keys.claim(key, state)).epoch ?? 0;
      while (runs) await Promise.all([keys.store(key, epoch, state), sleep(100)]);
      await keys.release(key, epoch);
    }),
  );
  return async () => {
    runs = false;
    const failures = (await loops).filter(({ status }) => status === "rejected");
    await keys.leave();
    assert.deepEqual(failures, []);
  };
}

/** The transfer begins with the fault, before the cluster has reacted. */
export function withForcedTransfer(lab: Lab, fault: Fault, to: LabNode): Fault {
  const words = [
    "transfer",
    "--node",
    fault.victim.name,
    "--to",
    to.name,
    "--force",
    "--reason",
    "it is ill",
  ];
  return {
    ...fault,
    async begin() {
      await fault.begin();
      const beganMs = performance.now();
      const { code, stdout, stderr } = await lab.cli(...words);
      const tookMs = Math.round(performance.now() - beganMs);
      const operation = (await lab.items<{ tookMs: number }>("ops", "list")).at(-1);
      console.log(`      forced transfer: ${tookMs} ms, of which ${operation?.tookMs} ms in the cluster`);
      if (process.env["VERBOSE"]) console.log(stderr + stdout);
      assert.equal(code, 0, stdout + stderr);
      assert.match(stderr, /its lease is revoked/);
      assert.match(stderr, /^no lease was revoked$|^the lease of n\d was revoked: .* moved its \d+ session/m);
      assert.ok(tookMs <= FORCED_MS_MAX, `the transfer took ${tookMs} ms`);
    },
    check: async () => {},
  };
}
