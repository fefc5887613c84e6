import type { RunReport } from "../run-report.js";
import { Simulation, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { failureOf } from "../cluster-world/run-cluster.js";
import { CALL_SITUATIONS } from "./calls.js";
import { Clients } from "./clients.js";
import { type Fault, FAULTS } from "./faults.js";
import { flood, FLOOD_SITUATION, type FloodKind, FLOODS } from "./flood.js";
import { KEY_SITUATIONS, KeyService } from "./key-service.js";
import { hasHolders, Holders } from "./holders.js";
import { LIBRARY_SITUATIONS } from "./library.js";
import { type LeanNode, note } from "./node.js";
import { hasObjects, OBJECT_SITUATIONS, Objects } from "./objects.js";
import { forceTransfer, rebalance, replaceMember } from "./operator.js";
import { SECOND_US } from "./outages.js";
import { hasOwners, OWNER_SITUATIONS, Owners } from "./owners.js";
import { RELIABLE } from "./streams.js";
import type { UnwillingHolder } from "./unwilling-holder.js";
import { LeanWorld } from "./world.js";

const ROUNDS = 10;
const AIM_US = 500;
/** The 10 s that clients may wait for one fault, after the 10 s for which a call or a coordinator may still wait for earlier ones. */
const BOUND_US = 20 * SECOND_US;
/** For so long all is well before the faults must have left no trace. */
const CALM_US = 3 * SECOND_US;
/** For so long the slow links and the wrong MTU are left to do their harm, before clients have to go on in spite of it. */
const WATCH_US = 12 * SECOND_US;
/** One move away from an ill leader, and one that shows that moving does not help. */
const MOVES_MAX = 2;
/** Some faults do their harm only when they last, so those are chosen twice as often. */
const LASTING_FAULTS: readonly Fault[] = [
  ...Object.values(FAULTS),
  FAULTS.fullDisk,
  FAULTS.slowLinks,
  FAULTS.wrongMtu,
];

export const LEAN_SITUATIONS = [
  ...CALL_SITUATIONS,
  ...LIBRARY_SITUATIONS,
  "NFS client reconnected",
  "NFS delegation recalled",
  "NFS delegation revoked",
  "SMB client has its handle back",
  "append or write met a lock",
  "cache dropped",
  "call rejected for a full disk",
  "host mounted again by itself",
  "member replaced",
  "mount of a running node evicted",
  "read from a cache",
  "session left an ill node after a forced transfer",
  "sessions handed over at a graceful stop",
  ...KEY_SITUATIONS,
  ...OWNER_SITUATIONS,
  ...OBJECT_SITUATIONS,
  FLOOD_SITUATION,
];

/** The course of one seed: faults that come and go, faults that last, and a cluster that has to be as good as new. */
class LeanRun {
  /** Half of the seeds have file servers on resume keys. */
  private keys: KeyService | null = null;
  private holders: Holders | null = null;
  private owners: Owners | Objects | null = null;
  private unwillingHolder: UnwillingHolder | null = null;

  constructor(
    private readonly world: LeanWorld,
    private readonly clients: Clients,
    private readonly prng: Prng,
    private readonly onlyAppends: boolean,
    private readonly withHolders: boolean,
  ) {}

  private get members(): LeanNode[] {
    return this.world.nodes.filter((node) => !node.retired);
  }

  async play(): Promise<void> {
    const { world, clients, prng } = this;
    for (const node of world.nodes) node.start();
    await world.within(BOUND_US, "start", () => this.unwell());
    await this.finish("start", "clients still connect", clients.connect());
    if (this.onlyAppends) return this.oneRound();
    await this.finish("start", "the clients of the names still connect", clients.addNameClients());
    if (world.sim.seeds.stream("delegations").chance(0.3))
      await this.finish("start", "the holder of a delegation still connects", clients.addDelegation());
    if (world.settings.hasAcls)
      await this.finish("start", "the guarded file is not open yet", clients.addGuardedFile());
    const ofKeys = world.sim.seeds.stream("keys");
    this.keys = ofKeys.chance(0.5) ? new KeyService(world, ofKeys) : null;
    this.keys?.start();
    if (hasOwners(world.sim.seeds.seed)) this.owners = new Owners(world, world.sim.seeds.stream("owners"));
    if (hasObjects(world.sim.seeds.seed)) this.owners = new Objects(world, world.sim.seeds.stream("objects"));
    this.owners?.start();
    if (world.sim.seeds.stream("unwilling holder").chance(0.15)) {
      const started = clients.addUnwillingHolder().then((holder) => void (this.unwillingHolder = holder));
      await this.finish("start", "the unwilling holder still connects", started);
    }
    const ofHolders = world.sim.seeds.stream("holders");
    const holders = (this.holders = this.withHolders ? new Holders(world, ofHolders) : null);
    holders?.start();
    const replaced = prng.chance(0.2) ? replaceMember(world, prng) : Promise.resolve();
    world.follow(replaced);
    world.streams.faults = { delayed: prng.pick([0, 0.01, 0.03]), doubled: prng.pick([0, 0.1, 0.3]) };
    world.fences.failureRate = world.sim.seeds.stream("failing calls").pick([0, 0.01, 0.05]);
    await this.passingFaults(ROUNDS);
    world.fences.failureRate = 0;
    world.streams.faults = { ...world.streams.faults, delayed: 0 };
    await this.finish("liveness", "a member is still being replaced", replaced);
    await this.lastingFaults();
    if (this.keys) await world.within(BOUND_US, "progress under faults", this.keys.progress());
    world.outages.endAll();
    world.streams.faults = RELIABLE;
    await this.calm();
    this.keys?.check();
    await this.owners?.check();
    if (holders) await this.finish("liveness", "no client gets the named lock", holders.progress());
    clients.names.check();
    const ofFlood = world.sim.seeds.stream("flood");
    if (world.sim.seeds.seed % 10 === 5) {
      const kinds = Array.from({ length: ofFlood.between(1, 2) }, () =>
        ofFlood.pick(Object.keys(FLOODS) as FloodKind[]),
      );
      await flood(world, ofFlood, kinds);
    }
    await this.stopOne();
    for (const file of clients.files) file.check();
  }

  private async oneRound(): Promise<void> {
    const { world, clients } = this;
    await this.passingFaults(1);
    await world.within(BOUND_US, "liveness", () => clients.unfinished());
    for (const file of clients.files) file.check();
  }

  /** Each seed has only some kinds of fault and favours some files. Faults strike while calls are in flight. */
  private async passingFaults(rounds: number): Promise<void> {
    const { world, clients, prng } = this;
    const faults = prng.shuffle<Fault>(Object.values(FAULTS)).slice(0, prng.between(1, 5));
    const [, journal] = clients.files;
    const files = this.onlyAppends ? [journal] : [prng.pick(clients.files), prng.pick(clients.files)];
    const faultsAtOnceMax = prng.pick([1, 2, 4]);
    for (let i = 0; i < rounds; i++) {
      const spreadUs = world.settings.shareMeanUs * prng.pick([1, 4]) + 2_000;
      const { name } = prng.pick(files);
      clients.burst(name, spreadUs);
      if (world.outages.count < faultsAtOnceMax) {
        const forUs = prng.below(prng.pick([1, 2, 4]) * SECOND_US);
        const owner = await this.aim(spreadUs, forUs);
        // A death makes another node inherit the call.
        const fault = owner && (this.onlyAppends || prng.chance(0.4)) ? FAULTS.kill : prng.pick(faults);
        fault(world, owner ?? prng.pick(world.nodes), forUs, prng);
        await world.pause(prng.exponential(10 * spreadUs));
        clients.burst(name, spreadUs);
      }
      await world.pause(prng.exponential(0.7 * SECOND_US));
      rebalance(world, clients.sessionIds);
      this.keys?.disturb();
      this.owners?.disturb();
      this.holders?.disturb();
      await world.pause(prng.exponential(0.1 * SECOND_US));
    }
  }

  /** Waits for a moment within a burst. Half of the time that is when a call is parked, and then it returns the node of that call. */
  private async aim(spreadUs: number, forUs: number): Promise<LeanNode | undefined> {
    const { world, clients, prng } = this;
    if (!this.onlyAppends && prng.chance(0.5)) await world.pause(prng.exponential(2 * spreadUs));
    else
      for (let waitedUs = 0; waitedUs < 3 * spreadUs; waitedUs += AIM_US) {
        await world.pause(AIM_US);
        const owner = clients.pauseParked(forUs + prng.below(4 * SECOND_US));
        if (owner) return owner;
      }
    return undefined;
  }

  /** Liveness mode: a majority, the core, is made well. All other faults last, and the clients have to go on all the same. */
  private async lastingFaults(): Promise<void> {
    const { world, clients, prng } = this;
    const lasting = world.sim.seeds.stream("lasting faults");
    const others = prng.shuffle(this.members);
    const leads = ({ replica }: LeanNode) => Number(replica === world.leader());
    if (lasting.chance(0.4)) others.sort((a, b) => leads(a) - leads(b));
    const core = others.splice(0, Math.floor(others.length / 2) + 1);
    note(world.sim, `the core is ${core.map(({ name }) => name).join(", ")}`);
    world.outages.keepOutside(core);
    for (const node of others) lasting.pick(LASTING_FAULTS)(world, node, 0, prng);
    if (prng.chance(0.3))
      await this.finish(
        "forced transfer",
        "the session has not moved",
        forceTransfer(world, prng.pick(others)),
      );
    const stepsEnd = () => world.within(BOUND_US, "progress under faults", () => clients.unfinished());
    await stepsEnd();
    await world.within(BOUND_US, "progress under faults", () => this.unwillingHolder?.heldUp() ?? []);
    if (world.peers.rates.size + world.peers.wrongMtu.size > 0) await this.leadershipSettles(core);
    for (const { name } of prng.shuffle(clients.files)) {
      await world.pause(prng.below(SECOND_US));
      clients.burst(name, 5_000);
      await stepsEnd();
    }
  }

  private async leadershipSettles(core: readonly LeanNode[]): Promise<void> {
    const { world } = this;
    const leaders: (string | undefined)[] = [];
    for (
      const untilUs = world.sim.nowUs + WATCH_US;
      world.sim.nowUs < untilUs;
      await world.pause(SECOND_US / 10)
    ) {
      // The moves count once the core is well. With a link of it down, a leader rightly loses its majority.
      if (world.peers.hasStuckLinkAmong(core.map(({ id }) => id))) continue;
      const leader = world.nodes.find(({ replica }) => replica === world.leader())?.name;
      if (leader !== undefined && leader !== leaders.at(-1)) leaders.push(leader);
    }
    if (leaders.length === 0 || leaders.length > MOVES_MAX + 1)
      throw new Violation(
        "leadership settles",
        `${leaders.join(", ") || "no members"} have led; faults: ${world.outages.describe()}`,
      );
  }

  /** Waits until every member has served without a break for a while. */
  private async calm(): Promise<void> {
    const { world } = this;
    let latest = { problems: ["the faults have just ended"], atUs: world.sim.nowUs };
    await world.within(BOUND_US + CALM_US, "recovery", () => {
      const problems = this.unwell();
      if (problems.length > 0) latest = { problems, atUs: world.sim.nowUs };
      return world.sim.nowUs - latest.atUs < CALM_US ? latest.problems : [];
    });
  }

  /** A revocation that outlived its fault shows only when another coordinator is missing. */
  private async stopOne(): Promise<void> {
    const { world } = this;
    const [node, ...others] = this.prng.shuffle(this.members) as [LeanNode, ...LeanNode[]];
    const incarnations = others.map(({ lease }) => lease?.incarnation ?? 0);
    note(world.sim, `${node.name} stops`);
    await node.stop();
    await world.pause(1.5 * SECOND_US);
    const harmed = others.find((other, i) => !other.mayActAs(incarnations[i] ?? 0));
    if (harmed)
      throw new Violation(
        "faults leave no trace",
        `${harmed.name} lost its lease when ${node.name} stopped gracefully`,
      );
  }

  private unwell(): string[] {
    // A node without clients takes seconds to notice that its mount is broken.
    const hasMount = (node: LeanNode) => !this.world.fences.hostOf(node).used.isBroken;
    // The last fsync of a slow disk outlasts its fault.
    const lags = this.members.flatMap(({ replica }) => replica?.health().lags ?? []);
    const follows = (node: LeanNode) => !lags.some(({ name, fault }) => name === node.name && fault !== null);
    const isWell = (node: LeanNode) => node.serves && hasMount(node) && follows(node);
    const idle = this.members.filter((node) => !isWell(node)).map(({ name }) => `${name} does not serve`);
    return this.world.outages.count > 0 ? [...idle, "a fault is in effect"] : idle;
  }

  private finish(checker: string, otherwise: string, task: Promise<void>): Promise<void> {
    let missing = [otherwise];
    this.world.follow(task.then(() => (missing = [])));
    return this.world.within(BOUND_US, checker, () => missing);
  }
}

/**
 * Runs one seed of the lean world. Never rejects. With `onlyAppends`, the run has one round of appends and writes, and
 * kills the node of a parked one whenever it can.
 */
export async function runLean(
  seed: number,
  sink: ((line: string) => void) | null = null,
  onlyAppends = false,
): Promise<RunReport> {
  const sim = new Simulation(seed);
  sim.trace.sink = sink;
  const world = new LeanWorld(sim);
  const clients = new Clients(world, sim.seeds.stream("clients"), onlyAppends);
  const failure = await world
    .run(new LeanRun(world, clients, sim.seeds.stream("faults"), onlyAppends, hasHolders(seed)).play())
    .then(
      () => null,
      (error: unknown) => failureOf(error, world),
    );
  return {
    world: "lean",
    seed,
    virtualUs: sim.nowUs,
    events: sim.events,
    tally: sim.tally,
    traceHash: sim.trace.value(),
    acknowledgedWrites: clients.files.reduce((sum, { writes }) => sum + writes, 0),
    answeredReads: clients.files.reduce((sum, { reads }) => sum + reads, 0),
    linearizable: failure === null && !onlyAppends ? 1 : 0,
    gaveUp: 0,
    failure,
  };
}
