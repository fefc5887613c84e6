import { connectOver, ErrorCode, HoldfastError, type NamedLock } from "../../../src/client/index.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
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
  readonly lock: NamedLock;
  /** Its process runs no timer now. */
  isBlocked: boolean;
  hasHeard: boolean;
}

/**
 * Programs that take turns at one named lock, and act on `lost` alone. Their clocks drift, their event loops block, and they are cut
 * off from all nodes. No two may believe at once that they hold it.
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
      if (lock !== null) await this.hold({ name, lock, isBlocked: false, hasHeard: false }, process, place);
      await world.pause(prng.exponential(SECOND_US / 2));
    }
  }

  private async hold(holding: Holding, process: SimProcess, place: number): Promise<void> {
    const { world, prng } = this;
    const { lock } = holding;
    this.check(holding);
    this.holding.add(holding);
    lock.lost.addEventListener("abort", () => (holding.hasHeard = true));
    const fault = prng.pick(["none", "none", "cut off", "blocked"]);
    const harm = (isHarmed: boolean) => {
      holding.isBlocked = isHarmed && fault === "blocked";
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

  private check({ name, lock }: Holding): void {
    if (lock.token <= this.lastToken)
      throw new Violation("tokens grow", `${name} got token ${lock.token} after ${this.lastToken}`);
    this.lastToken = lock.token;
    this.grants += 1;
    for (const other of this.holding) {
      if (!(other.isBlocked ? other.lock.lost.aborted : other.hasHeard))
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
