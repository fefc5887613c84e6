import { resolveOptions } from "../../../src/client/connection/options.js";
import { connectOver, HoldfastError, ResumeKeys } from "../../../src/client/index.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { limits } from "../../../src/wire/limits.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import { KeyNetwork } from "./key-network.js";
import { LocksCaller } from "./named-lock-caller.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

export const LOCKS = ["lock a", "lock b"];
export const KEYS = ["g/a", "g/b"];
const TIMEOUTS_MS = [2_000, 2_000, 10_000, 60_000, limits.handleTimeoutMsMax];
const LEASES_MS = [2_000, 10_000, limits.serverLeaseMsMax];
/** In the network; each program has its own. */
const FIRST_PLACE = 150;

interface Holding {
  readonly who: string;
  readonly name: string;
  readonly token: number;
  /** Whether its program would act as the holder now. */
  believes(): boolean;
}

/** Programs that take locks and keys, and keep them for as long as their checks pass. They ignore every request to let go. */
export class Claimants {
  /** While it is set, no program lets go, and some are cut off for good. So their holdings last as long as they can. */
  isStubborn = false;
  private readonly holdings = new Set<Holding>();
  /** By name. */
  private readonly latest = new Map<string, Holding>();

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  start(): void {
    const { world } = this;
    for (const i of [0, 1]) world.follow(this.takeLocks(`program ${i + 1}`, FIRST_PLACE + i));
    for (const i of [1, 2])
      world.follow(
        this.callLocks(`caller ${i}`, new LocksCaller(world, world.sim.seeds.stream(`caller ${i}`))),
      );
    for (const name of ["s1", "s2", "s3"]) world.follow(this.serveKeys(name));
  }

  /** The names that have not been granted since this call. */
  progress(): () => string[] {
    const before = new Map(this.latest);
    return () =>
      [...LOCKS, ...KEYS]
        .filter((name) => this.latest.get(name) === before.get(name))
        .map((name) => `${name} is not granted`);
  }

  /** The holdings that pass their check. */
  believers(): Holding[] {
    return [...this.holdings].filter((each) => each.believes());
  }

  private get nodes(): string[] {
    return this.prng.shuffle(this.world.nodes.map(({ id }) => addressOf(id)));
  }

  private process(name: string): SimProcess {
    const { sim } = this.world;
    const clock = new SimClock(sim, 0.995 + this.prng.fraction() / 100, 5_000);
    return new SimProcess(sim, clock, sim.seeds.stream(`${name} at ${sim.nowUs}`));
  }

  private check(holding: Holding): void {
    const { who, name, token } = holding;
    if (!holding.believes()) return;
    const latest = this.latest.get(name);
    if (latest && (token < latest.token || (token === latest.token && who !== latest.who)))
      throw new Violation("tokens grow", `${who} has ${name} with ${token}, after ${latest.token}`);
    this.latest.set(name, holding);
    for (const other of this.holdings)
      if (other.name === name && other.who !== who && other.believes())
        throw new Violation("one holder", `${who} and ${other.who} both count on ${name}`);
  }

  /** `step` is what the program does now and then. `harm` begins a fault, and returns what ends it. */
  private async hold(holding: Holding, harm: () => () => void, step = async () => {}): Promise<void> {
    const { world, prng } = this;
    note(world.sim, `${holding.who} has ${holding.name} with ${holding.token}`);
    this.check(holding);
    this.holdings.add(holding);
    let repair = prng.chance(0.3) ? harm() : null;
    let isHarmDecided = repair !== null;
    const untilUs = world.sim.nowUs + prng.exponential(SECOND_US);
    while (holding.believes() && (world.sim.nowUs < untilUs || this.isStubborn)) {
      if (this.isStubborn && !isHarmDecided && prng.chance(0.5)) repair = harm();
      isHarmDecided ||= this.isStubborn;
      await world.pause(SECOND_US / 4);
      if (repair === null) await step();
      this.check(holding);
    }
    this.holdings.delete(holding);
    repair?.();
  }

  private async takeLocks(who: string, place: number): Promise<never> {
    const { world, prng } = this;
    const cutOff = (isCut: boolean) => {
      for (const { id } of world.nodes) {
        world.network.block(place, id, isCut);
        world.network.block(id, place, isCut);
      }
    };
    const harm = () => (cutOff(true), () => cutOff(false));
    const process = this.process(who);
    const network = world.streams.clientNetwork(place, process);
    const options = { nodes: this.nodes, deadlineMs: 300_000, witness: false };
    const session = await connectOver(network, process.runtime(), options);
    for (; ; await world.pause(prng.exponential(SECOND_US / 2))) {
      const [name, timeoutMs] = [prng.pick(LOCKS), prng.pick(TIMEOUTS_MS)];
      const lock = await session.lock(name, { timeoutMs, deadlineMs: 20_000 }).catch(rejection);
      if (lock === null) continue;
      await this.hold({ who, name, token: lock.token, believes: () => lock.leftMs() > 0 }, harm);
      await lock.release();
    }
  }

  /** A caller of the service `Locks` hears nothing between its renewals, and tries again after one that has failed. */
  private async callLocks(who: string, caller: LocksCaller): Promise<never> {
    const { world, prng } = this;
    for (let turn = 0; ; turn++, await world.pause(prng.exponential(SECOND_US))) {
      const mine = { name: prng.pick(LOCKS), holder: `${who}.${turn}`, timeoutMs: prng.pick(TIMEOUTS_MS) };
      const token = await caller.acquire({ ...mine, waitMs: 2_000 });
      let untilUs = 0;
      const renew = async () => void (untilUs = Math.max(untilUs, await caller.renew({ ...mine, token })));
      if (token !== 0) await renew();
      const holding = { who, name: mine.name, token, believes: () => world.sim.nowUs < untilUs };
      const now = () => (prng.chance(0.2) ? renew() : Promise.resolve());
      if (holding.believes()) await this.hold(holding, () => () => {}, now);
      await caller.release(mine);
    }
  }

  /** With a supervisor, which starts it again once it has lost its lease. */
  private async serveKeys(server: string): Promise<never> {
    const { world, prng } = this;
    for (let life = 1; ; life++, await world.pause(SECOND_US)) {
      const who = `${server}.${life}`;
      const process = this.process(who);
      const network = new KeyNetwork(world, process, prng, false);
      let isLost = false;
      const keys = new ResumeKeys(network, process.runtime(), resolveOptions({ nodes: this.nodes }), {
        server,
        group: "g",
        leaseMs: prng.pick(LEASES_MS),
        onLeaseLost: () => void (isLost = true),
      });
      // The end of the cut is fixed when it begins, as the streams' messages are scheduled by it.
      const harm = () => {
        network.cutUntilUs = world.sim.nowUs + (this.isStubborn ? 70 : 1) * SECOND_US;
        return () => {};
      };
      for (const isOver = () => isLost; !isOver(); await world.pause(prng.exponential(SECOND_US / 2))) {
        const name = prng.pick(KEYS);
        await keys
          .own(name, ({ epoch, checkLease }) => {
            const believes = () => passes(checkLease);
            return this.hold({ who, name, token: epoch, believes }, harm);
          })
          .catch(rejection);
      }
      keys.close();
      process.end();
    }
  }
}

function passes(check: () => void): boolean {
  try {
    check();
    return true;
  } catch {
    return false;
  }
}

export function rejection(error: unknown): null {
  if (error instanceof HoldfastError) return null;
  throw error;
}
