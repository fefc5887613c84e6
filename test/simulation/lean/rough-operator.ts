import { closeHandle } from "../../../src/admin-server/close-handle.js";
import { removeKeys } from "../../../src/admin-server/remove-keys.js";
import { claimStorage } from "../../../src/node/open-storage.js";
import { renew } from "../../../src/recovery/begin.js";
import { loadWhole } from "../../../src/replica/index.js";
import { sleep } from "../../../src/runtime/wait.js";
import { createStateMachine, NEWEST_LEVEL } from "../../../src/state/index.js";
import { SimProcess, Simulation, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { memberOf } from "../cluster-world/cluster-node.js";
import { failureOf } from "../cluster-world/run-cluster.js";
import type { RunReport } from "../run-report.js";
import { Claimants, KEYS, rejection } from "./claimants.js";
import { FAULTS } from "./faults.js";
import { type LeanNode, note } from "./node.js";
import { SECOND_US } from "./outages.js";
import { LeanWorld } from "./world.js";

export const OPERATOR_SITUATIONS = [
  "grant wait ended by an operator",
  "holder revoked by a close",
  "key removed after its owner let go",
  "recovered without a holding that still counts",
  "restored without a holding that still counts",
];

const ROUNDS = 12;
/** A holder that has not got its grant, or whose release is lost, keeps a name for the longest timeout. */
const BOUND_US = 3 * limits.handleTimeoutMsMax * 1_000;
const SOME_FAULTS = [FAULTS.kill, FAULTS.pause, FAULTS.bothDirections];

/** An operator who closes holders, removes keys, restores and recovers, and says `--now` only when it is true. No two holders may overlap. */
class RoughOperator {
  private readonly claimants: Claimants;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.claimants = new Claimants(world, world.sim.seeds.stream("claimants"));
  }

  async play(): Promise<void> {
    const { world, prng, claimants } = this;
    for (const node of world.nodes) node.start();
    await world.within(BOUND_US, "start", () =>
      world.nodes.every(({ serves }) => serves) ? [] : ["no start"],
    );
    claimants.start();
    await this.rounds(ROUNDS);
    await world.within(BOUND_US, "faults end", () => (world.outages.count > 0 ? ["a fault lasts"] : []));
    await this.loseHistory(prng.pick(world.nodes), prng.chance(0.5));
    // The first grant of a name is what a forgotten holder could meet.
    const progress = claimants.progress();
    await this.outlastFormerHolders();
    claimants.isStubborn = false;
    await world.within(BOUND_US, "liveness", () => (this.act(), progress()));
  }

  /** The operator ends the wait early once that is true. A server may count on a key without working under it. */
  private async outlastFormerHolders(): Promise<void> {
    const { world, claimants } = this;
    const former = claimants.believers();
    await world.pause(limits.serverLeaseMsMax * 1_000);
    for (let leftMs = limits.handleTimeoutMsMax; former.some((each) => each.believes()); leftMs -= 1_000) {
      if (leftMs <= 0)
        throw new Violation("lost history ends all holdings", "a former holder still passes its check");
      await world.pause(SECOND_US);
    }
    const resumeGrants = { now: true, reason: "all former holders are gone" };
    const { error } = (await world.leader()?.propose({ resumeGrants })) ?? {};
    if (!error) world.sim.tally.situation("grant wait ended by an operator");
  }

  private async rounds(count: number, hasFaults = true): Promise<void> {
    const { world, prng } = this;
    for (let i = 0; i < count; i++) {
      await world.pause(prng.exponential(SECOND_US));
      if (hasFaults && world.outages.count === 0 && prng.chance(0.15))
        prng.pick(SOME_FAULTS)(world, prng.pick(world.nodes), prng.below(2 * SECOND_US), prng);
      this.act(1);
    }
  }

  /** Each node is asked for what it knows, which may be out of date. */
  private act(chance = 0.02): void {
    const { world, prng } = this;
    const { replica, process } = prng.pick(world.nodes);
    if (!prng.chance(chance) || replica === null || process === null) return;
    const { clock, scheduler } = process.runtime();
    const parts = { replica, clock, timeoutMs: 5_000 };
    const pause = (ms: number) => sleep(scheduler, ms);
    const { tally } = world.sim;
    const close = async () => {
      const claims = [...replica.state.lockClaims()];
      if (claims.length === 0) return;
      const { id, name } = prng.pick(claims);
      note(world.sim, `operator: closes a claim to ${name}`);
      const { namedLock } = await closeHandle(parts, { handleId: id }, pause);
      if (namedLock) tally.situation("holder revoked by a close");
    };
    const remove = async () => {
      const keys = KEYS.flatMap((key) => replica.state.key(key) ?? []);
      const isHeld = keys.every(
        ({ owner }) => replica.state.node(owner ?? "")?.status === v1.NodeStatus.NODE_UP,
      );
      note(world.sim, "operator: removes the keys");
      const { takeover } = await removeKeys(parts, { keys }, pause);
      if (takeover?.keys && isHeld) tally.situation("key removed after its owner let go");
    };
    process.bind(() => world.follow(Promise.all([close().catch(rejection), remove().catch(rejection)])))();
  }

  /** One member stops, and its disk is the snapshot or the survivor. The others go on for a while, and are then lost for good. */
  private async loseHistory(survivor: LeanNode, fromSnapshot: boolean): Promise<void> {
    const { world, prng, claimants } = this;
    const { sim } = world;
    survivor.crash(false);
    await this.rounds(prng.between(2, 6), false);
    claimants.isStubborn = true;
    await world.pause(prng.below(2 * SECOND_US));
    for (const node of world.nodes) {
      node.crash(false);
      node.retired = node !== survivor;
    }
    note(sim, `operator: ${fromSnapshot ? "restores" : "recovers"} ${survivor.name}`);
    const process = new SimProcess(sim, survivor.clock, sim.seeds.stream("offline"));
    const runtime = process.runtime();
    const store = survivor.disk.store({ bind: (run) => process.bind(run), scheduler: runtime.scheduler });
    const identity = { clusterId: "sim", name: survivor.name, raftId: survivor.id };
    const storage = await claimStorage(store, runtime, identity, null);
    const whole = await loadWhole(storage, createStateMachine, runtime.scheduler, {
      newestLevel: NEWEST_LEVEL,
    });
    const known = [
      ...[...whole.machine.lockClaims()].map(({ token }) => token),
      ...KEYS.map((key) => whole.machine.key(key)?.epoch ?? 0),
    ];
    if (claimants.believers().some(({ token }) => !known.includes(token)))
      sim.tally.situation(`${fromSnapshot ? "restored" : "recovered"} without a holding that still counts`);
    const { changes, at } = renew(whole, {
      clusterId: "sim",
      uid: "a".repeat(32),
      members: [memberOf(survivor.id)],
      ...(fromSnapshot ? { fromSnapshot } : { wallMs: runtime.clock.wallMs() }),
    });
    await storage.beginAnew(changes, at);
    await storage.close();
    process.end();
    world.forgetHistory();
    survivor.start();
  }
}

/** Runs one seed of the lean world with a rough operator. Never rejects. */
export async function runRoughOperator(
  seed: number,
  sink: ((line: string) => void) | null = null,
): Promise<RunReport> {
  const sim = new Simulation(seed);
  sim.trace.sink = sink;
  const world = new LeanWorld(sim);
  const failure = await world.run(new RoughOperator(world, sim.seeds.stream("operator")).play()).then(
    () => null,
    (error: unknown) => failureOf(error, world),
  );
  const { nowUs: virtualUs, events, tally } = sim;
  const counts = { acknowledgedWrites: 0, answeredReads: 0, linearizable: 0, gaveUp: 0 };
  return {
    world: "operators",
    seed,
    virtualUs,
    events,
    tally,
    traceHash: sim.trace.value(),
    ...counts,
    failure,
  };
}
