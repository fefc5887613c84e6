import type { Vfs } from "../../../src/vfs/api.js";
import { EFFECTS_DIRECTORY } from "../../../src/vfs/paths.js";
import { interceptVfs } from "../../../src/vfs/intercept.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { ClusterNode } from "./cluster-node.js";
import type { ClusterSettings } from "./cluster-settings.js";
import type { ClusterWorld } from "./cluster-world.js";
import { calm } from "./scenes.js";

const SECOND_US = 1_000_000;
const LOOK_US = 10_000;
/** A process that has run for so long has heard the leader, and the leader has heard it. */
const SETTLED_US = 1.5 * SECOND_US;
/** From the death of a host until it is fenced: the lease, an election, and attempts that fail. */
const DEAD_WITHIN_US = 6 * SECOND_US;
const HUNG_WITHIN_US = 25 * SECOND_US;

/** The settings of a run with a fence: the faults of `Fences` alone, one at a time, so that it is known who is healthy. */
export function fencedSettings(drawn: ClusterSettings): ClusterSettings {
  return { ...calm(drawn), nodes: drawn.nodes === 5 ? 5 : 3, clients: 3, safetyUs: 45 * SECOND_US };
}

/** A host as the fence's faults and checks see it. */
class Host {
  /** Its mount passes nothing on. "alone": while those of the others work. */
  hung: "no" | "with all" | "alone" = "no";
  /** Calls in its kernel that wait for the mount. */
  waiting: (() => void)[] = [];
  /** Losses of power, which end what its kernel had. */
  boots = 0;
  /** When its process last did not run, or its mount last hung alone. */
  unwellUs = 0;
  /** Changes of clients' files that its process has begun and not seen end. */
  changes = { count: 0 };
}

/**
 * A fence that cuts a host's power, the faults that it must and must not respond to, and the checks: no healthy host is
 * fenced, a dead one is, and nothing is taken over from a node that can still write.
 */
export class Fences {
  /** Nodes tell each other whether a share stalls for all. Otherwise they behave as older ones, and their leases lapse. */
  readonly comparesStalls: boolean;
  private readonly hosts = new Map<ClusterNode, Host>();
  private readonly ended = new Set<string>();
  /** While set, each attempt to fence fails, and this hears who made it. */
  private failing: ((by: ClusterNode) => void) | null = null;
  private onChange: (at: ClusterNode) => void = () => undefined;

  constructor(
    private readonly world: ClusterWorld,
    private readonly prng: Prng,
  ) {
    this.comparesStalls = prng.chance(0.3);
  }

  private host(node: ClusterNode): Host {
    const host = this.hosts.get(node) ?? new Host();
    this.hosts.set(node, host);
    return host;
  }

  /** For a process that starts: what each of its calls into a share waits for. */
  mountOf(node: ClusterNode): () => Promise<void> {
    const host = this.host(node);
    const { boots } = host;
    return () =>
      new Promise((go) => {
        if (host.boots !== boots) return;
        if (host.hung === "no") go();
        else host.waiting.push(go);
      });
  }

  /** For a process that starts: its shares, with the checks' own count of changes. */
  watch(node: ClusterNode, shares: ReadonlyMap<string, Vfs>): Map<string, Vfs> {
    const changes = { count: 0 };
    this.host(node).changes = changes;
    const watched = (vfs: Vfs) =>
      interceptVfs(vfs, ({ kind, path }, run) => {
        if (kind !== "change" || path.startsWith(EFFECTS_DIRECTORY)) return run();
        changes.count++;
        this.onChange(node);
        return run().finally(() => changes.count--);
      });
    return new Map([...shares].map(([name, vfs]) => [name, watched(vfs)]));
  }

  /** The fence, as `by` runs it. */
  fence(by: ClusterNode, name: string): Promise<string> {
    const { world, prng } = this;
    const node = world.node(name) as ClusterNode;
    if (node === by) world.fail(new Violation("healthy host fenced", `${name} fences itself`));
    if (world.sim.nowUs - this.host(node).unwellUs > SETTLED_US)
      world.fail(new Violation("healthy host fenced", `${name}, by ${by.name}`));
    const { failing } = this;
    failing?.(by);
    if (failing !== null || prng.chance(0.1)) return Promise.reject(new Error("the switch does not respond"));
    const { process } = by;
    return new Promise((resolve) =>
      world.sim.after(prng.between(1_000, 600_000), () => {
        if (process?.alive !== true) return;
        this.powerOff(node);
        process.bind(resolve)("power off");
      }),
    );
  }

  /** The sessions of an incarnation go to others, or to its successor. Members say so one by one: the first counts. */
  takenOver(name: string, incarnation: number): void {
    const node = this.world.node(name);
    if (node === undefined || this.ended.has(`${name} ${incarnation}`)) return;
    this.ended.add(`${name} ${incarnation}`);
    if (node.lease === null || node.lease.incarnation < incarnation) return;
    if (this.host(node).changes.count > 0)
      this.world.fail(
        new Violation("late write", `${name}/${incarnation} is taken over with a change in its kernel`),
      );
    else if (node.lease.incarnation === incarnation)
      this.world.sim.tally.situation("node stopped, not fenced");
  }

  start(): void {
    const look = (): void => {
      for (const node of this.world.nodes) {
        const host = this.host(node);
        if (!node.running || node.paused || host.hung === "alone") host.unwellUs = this.world.sim.nowUs;
      }
      this.world.sim.after(LOOK_US, look);
    };
    look();
    this.play().catch((error: unknown) => this.world.fail(error));
  }

  heal(): void {
    this.failing = null;
    for (const node of this.world.nodes) this.recover(node);
  }

  private async play(): Promise<void> {
    const { world, prng } = this;
    const faults = ["sharedStall", "sharedStall", "hungMount", "deadHost", "staleLeader"] as const;
    while (world.hostile) {
      await this.until(Infinity, () => world.nodes.every(({ lease }) => (lease?.leftMs() ?? 0) > 0));
      await world.pause(prng.between(SECOND_US, 2 * SECOND_US));
      const node = prng.chance(0.6) ? await this.nextChange() : prng.pick(world.nodes);
      if (world.hostile) await this[prng.pick(faults)](node);
    }
  }

  /** Resolves with a node right when it hands a change to its kernel; with any node if none does. */
  private nextChange(): Promise<ClusterNode> {
    const { world, prng } = this;
    return new Promise((resolve) => {
      this.onChange = resolve;
      world.sim.after(2 * SECOND_US, () => resolve(prng.pick(world.nodes)));
    });
  }

  /** The storage stalls for all, and their mounts recover one by one. */
  private async sharedStall(heir: ClusterNode): Promise<void> {
    const { world, prng } = this;
    world.sim.tally.fault("storage stalled for all");
    for (const node of world.nodes) this.host(node).hung = "with all";
    const forUs = prng.between(2 * SECOND_US, 14 * SECOND_US);
    if (prng.chance(0.3))
      world.sim.after(prng.below(forUs), () => void world.leader()?.transferLeadership(heir.id));
    await world.pause(forUs);
    for (const node of prng.shuffle([...world.nodes])) {
      this.recover(node);
      await world.pause(prng.between(1, 450_000));
    }
    if (world.hostile) world.sim.tally.situation("shared stall ended");
  }

  /** One mount hangs until its node is fenced, or has stopped by itself. */
  private async hungMount(node: ClusterNode): Promise<void> {
    const { world } = this;
    const host = this.host(node);
    const { boots } = host;
    world.sim.tally.fault("mount hung alone");
    host.hung = "alone";
    const isDown = () => world.leader()?.state.node(node.name)?.reason === "lease lapsed";
    if (!(await this.until(HUNG_WITHIN_US, () => host.boots !== boots || isDown())))
      throw new Violation("liveness", `${node.name} keeps its sessions while its mount alone hangs`);
    if (host.boots !== boots) world.sim.tally.situation("hung mount fenced");
    this.recover(node);
  }

  /** A host dies. What it has locked on the storage may stall all others until it is fenced. */
  private async deadHost(node: ClusterNode): Promise<void> {
    const { world, prng } = this;
    const host = this.host(node);
    const { boots } = host;
    const blocks = prng.chance(0.5);
    world.sim.tally.fault("host died");
    if (blocks) for (const other of world.nodes) this.host(other).hung = "with all";
    host.hung = "alone";
    // The others' leases have lapsed by the time that it falls silent.
    if (blocks) await world.pause(prng.below(4 * SECOND_US));
    const isUp = world.leader()?.state.node(node.name)?.reason === "";
    node.pause(true);
    const isOver = () =>
      host.boots !== boots || world.leader()?.state.node(node.name)?.reason === "lease lapsed";
    if (isUp && !(await this.until(DEAD_WITHIN_US, isOver)))
      throw new Violation("liveness", `${node.name} is dead and is not fenced`);
    if (blocks && host.boots !== boots) world.sim.tally.situation("dead host fenced while the others stall");
    node.pause(false);
    for (const each of world.nodes) this.recover(each);
  }

  /** A leader is paused between two attempts to fence a node, and wakes up when that node has long been healthy again. */
  private async staleLeader(node: ClusterNode): Promise<void> {
    const { world, prng } = this;
    const attempts: ClusterNode[] = [];
    this.failing = (by) => void attempts.push(by);
    node.pause(true);
    await this.until(DEAD_WITHIN_US, () => attempts.length > 0);
    const [leader] = attempts;
    await world.pause(prng.between(1, 230_000));
    // Its links time out meanwhile, so it does not find the news of its successor waiting.
    const cutOff = (blocked: boolean): void => {
      for (const { id } of world.nodes)
        if (leader !== undefined && id !== leader.id) world.network.block(id, leader.id, blocked);
    };
    if (world.hostile) leader?.pause(true);
    cutOff(world.hostile);
    node.pause(false);
    await world.pause(prng.between(3 * SECOND_US, 6 * SECOND_US));
    leader?.pause(false);
    await world.pause(SECOND_US / 2);
    cutOff(false);
    await world.pause(SECOND_US);
    this.failing = null;
    if (leader !== undefined && world.hostile) world.sim.tally.situation("deposed leader woke up");
  }

  /** False when that did not come about in time; true also when the faults have ended. */
  private async until(withinUs: number, done: () => boolean): Promise<boolean> {
    const { world } = this;
    const untilUs = world.sim.nowUs + withinUs;
    while (world.hostile && !done()) {
      if (world.sim.nowUs > untilUs) return false;
      await world.pause(LOOK_US);
    }
    return true;
  }

  private recover(node: ClusterNode): void {
    const host = this.host(node);
    host.hung = "no";
    for (const go of host.waiting.splice(0)) go();
  }

  private powerOff(node: ClusterNode): void {
    const host = this.host(node);
    host.boots++;
    host.waiting = [];
    host.hung = "no";
    node.crash(true);
    this.world.restartLater(node);
  }
}
