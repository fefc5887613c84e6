import { connectOver, ErrorCode, HoldfastError, type NamedLock } from "../../../src/client/index.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { LocksCaller } from "./named-lock-caller.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

/** In the network; each holder has its own. */
const FIRST_PLACE = 150;
const TIMEOUTS_MS = [1_000, 3_000];

/** The low seeds are chosen for the rare situations that they reach, which further clients would move. */
export function hasHolders(seed: number): boolean {
  return seed >= 1_000 && seed % 3 === 0;
}

interface Holding {
  readonly name: string;
  readonly token: number;
  /** Whether its program would act as the holder now. */
  believes(): boolean;
}

/**
 * Programs that take turns at one named lock, and act on `lost` alone. Their clocks drift, their event loops block, and they are cut
 * off from all nodes. A third uses the Locks service. No two may believe at once that they hold it.
 */
export class Holders {
  private readonly holding = new Set<Holding>();
  private lastToken = 0;
  private grants = 0;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  start(): void {
    for (const i of [0, 1]) this.world.follow(this.run(`holder ${i + 1}`, FIRST_PLACE + i));
    this.world.follow(this.runUnary(new LocksCaller(this.world, this.world.sim.seeds.stream("Locks"))));
  }

  /** Resolves with the next grant. */
  async progress(): Promise<void> {
    for (const before = this.grants; this.grants === before; ) await this.world.pause(SECOND_US / 10);
  }

  private async run(name: string, place: number): Promise<void> {
    const { world, prng } = this;
    const { sim } = world;
    const clock = new SimClock(sim, 0.995 + prng.fraction() / 100, 5_000);
    const process = new SimProcess(sim, clock, sim.seeds.stream(name));
    const options = { nodes: prng.shuffle(world.addresses), deadlineMs: 300_000, sessionTimeoutMs: 300_000 };
    const network = world.streams.clientNetwork(place, process);
    const session = await whenSpace(world, () =>
      connectOver(network, process.runtime(), { ...options, witness: false }),
    );
    const timeoutMs = prng.pick(TIMEOUTS_MS);
    for (;;) {
      const deadlineMs = prng.pick([300, 2_000, Infinity]);
      const lock = await whenSpace(world, () => session.lock("leader", { timeoutMs, deadlineMs })).catch(
        unlessLate,
      );
      if (lock !== null) await this.hold(name, lock, process, place);
      await world.pause(prng.exponential(SECOND_US / 2));
    }
  }

  private async hold(name: string, lock: NamedLock, process: SimProcess, place: number): Promise<void> {
    const { world, prng } = this;
    let [isBlocked, hasHeard] = [false, false];
    // A process that is blocked runs no timer, so its first look at the signal counts.
    const holding = { name, token: lock.token, believes: () => !(isBlocked ? lock.lost.aborted : hasHeard) };
    this.check(holding);
    this.holding.add(holding);
    lock.lost.addEventListener("abort", () => (hasHeard = true));
    const fault = prng.pick(["none", "none", "cut off", "blocked"]);
    const harm = (isHarmed: boolean) => {
      isBlocked = isHarmed && fault === "blocked";
      if (fault === "blocked") process.pause(isHarmed);
      if (fault !== "cut off") return;
      for (const { id } of world.nodes) {
        world.network.block(place, id, isHarmed);
        world.network.block(id, place, isHarmed);
      }
    };
    await world.pause(prng.exponential(SECOND_US / 4));
    note(world.sim, `${holding.name} holds token ${lock.token}; its fault: ${fault}`);
    harm(true);
    await world.pause(prng.below(fault === "none" ? SECOND_US : 5 * SECOND_US));
    harm(false);
    this.holding.delete(holding);
    await lock.release();
  }

  /** It follows protocol.md: it renews before it counts on the lock, and sometimes stops renewing. */
  private async runUnary(caller: LocksCaller): Promise<void> {
    const { world, prng } = this;
    for (let turn = 0; ; turn++, await world.pause(prng.exponential(SECOND_US / 2))) {
      const mine = { name: "leader", holder: `turn ${turn}`, timeoutMs: prng.pick(TIMEOUTS_MS) };
      const token = await caller.acquire({ ...mine, waitMs: prng.pick([0, 300, 2_000]) });
      let untilUs = token === 0 ? 0 : await caller.renew({ ...mine, token });
      const holding = { name: "the caller of Locks", token, believes: () => world.sim.nowUs < untilUs };
      if (holding.believes()) {
        this.check(holding);
        this.holding.add(holding);
        world.sim.tally.situation("named lock held through Locks");
        while (holding.believes() && prng.chance(0.6)) {
          await world.pause(prng.below(prng.chance(0.8) ? SECOND_US / 3 : 5 * SECOND_US));
          const renewedUs = await caller.renew({ ...mine, token });
          if (renewedUs > world.sim.nowUs && token !== this.lastToken)
            throw new Violation("renewed without a break", `token ${token} after ${this.lastToken}`);
          untilUs = Math.max(untilUs, renewedUs);
        }
        this.holding.delete(holding);
      }
      await caller.release(mine);
    }
  }

  private check({ name, token }: Holding): void {
    if (token <= this.lastToken)
      throw new Violation("tokens grow", `${name} got token ${token} after ${this.lastToken}`);
    this.lastToken = token;
    this.grants += 1;
    for (const other of this.holding) {
      if (other.believes())
        throw new Violation(
          "one holder",
          `${name} got the lock, and ${other.name} has not been told that it is lost`,
        );
      this.world.sim.tally.situation("named lock passed on from a holder that knew first");
    }
  }
}

function unlessLate(error: unknown): null {
  const late: readonly ErrorCode[] = [ErrorCode.DEADLINE_EXCEEDED, ErrorCode.OUTCOME_UNKNOWN];
  // At its deadline a call gives the last rejection as its reason.
  if (error instanceof HoldfastError && (late.includes(error.code) || error.extras.cause)) return null;
  throw error;
}
