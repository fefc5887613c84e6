import {
  connectOver,
  ErrorCode,
  HoldfastError,
  type GrantedLock,
  type Session,
} from "../../../src/client/index.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { FAULTS } from "./faults.js";
import { counted } from "./library.js";
import { LocksCaller } from "./named-lock-caller.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import { whenSpace } from "./space.js";
import { LeanWatchdog } from "./watchdog.js";
import type { LeanWorld } from "./world.js";

/** In the network; each holder has its own. */
const FIRST_PLACE = 150;
const TIMEOUTS_MS = [1_000, 3_000];

/** The low seeds are chosen for the rare situations that they reach, which further clients would move. */
export function hasHolders(seed: number): boolean {
  return seed >= 1_000 && seed % 3 === 0;
}

interface Program {
  readonly session: Session;
  readonly process: SimProcess;
  readonly place: number;
}

interface Holding {
  readonly name: string;
  readonly token: number;
  /** Whether its program would act as the holder now. */
  believes(): boolean;
}

/**
 * Programs that take turns at one named lock, and act on `lost` alone. Their clocks drift, their event loops block, and they are cut
 * off from all nodes or killed. A third uses the Locks service, and a fourth observes. No two may believe at once that they hold it.
 */
export class Holders {
  private readonly holding = new Set<Holding>();
  private lastToken = 0;
  private observedToken = 0;
  /** By token. */
  private readonly names = new Map<number, string>();

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  start(): void {
    const { world } = this;
    for (const i of [0, 1]) world.follow(this.supervise(`holder ${i + 1}`, FIRST_PLACE + i));
    world.follow(this.runUnary(new LocksCaller(world, world.sim.seeds.stream("Locks"))));
    world.follow(this.observe(FIRST_PLACE + 2));
    world.follow(this.recall());
  }

  /** A new leader begins every timeout again, so after an outage the cluster still has a lock that its holder has lost. */
  disturb(): void {
    const { world, prng } = this;
    if (this.holding.size === 0 || !prng.chance(0.2)) return;
    const forUs = prng.between(1, 4) * SECOND_US;
    for (const node of world.nodes.slice(1)) FAULTS.pause(world, node, forUs);
  }

  /** Resolves with the next grant, once the observer has seen it or a later one. */
  async progress(): Promise<void> {
    const before = this.lastToken;
    while (this.lastToken === before || this.observedToken <= before) await this.world.pause(SECOND_US / 10);
  }

  private async connect(name: string, place: number, watchdog?: LeanWatchdog): Promise<Program> {
    const { world, prng } = this;
    const { sim } = world;
    const clock = new SimClock(sim, 0.995 + prng.fraction() / 100, 5_000);
    const process = new SimProcess(sim, clock, sim.seeds.stream(name));
    const options = { nodes: prng.shuffle(world.addresses), deadlineMs: 300_000, sessionTimeoutMs: 300_000 };
    const network = { ...world.streams.clientNetwork(place, process), watchdog };
    const session = await whenSpace(world, () =>
      connectOver(network, process.runtime(), { ...options, witness: false }),
    );
    return { session: counted(session, sim.tally), process, place };
  }

  /** Starts the program again at once, so a late report meets its next run. */
  private async supervise(name: string, place: number): Promise<void> {
    for (let life = 1; ; life++) {
      const watchdog = new LeanWatchdog(this.world, this.prng);
      await this.run(name, await this.connect(`${name}.${life}`, place, watchdog));
      watchdog.processEnded();
    }
  }

  /** Resolves when the program has been killed. */
  private async run(name: string, program: Program): Promise<void> {
    const { world, prng } = this;
    const timeoutMs = prng.pick(TIMEOUTS_MS);
    while (program.process.alive) {
      const options = {
        timeoutMs,
        deadlineMs: prng.pick([300, 2_000, Infinity]),
        value: name,
        watchdog: true,
      };
      const method = prng.chance(0.2) ? "tryLock" : "lock";
      const lock = await whenSpace(world, () => program.session[method]("leader", options)).catch(unlessLate);
      if (lock !== null) await this.hold(name, lock, program);
      if (program.process.alive) await world.pause(prng.exponential(SECOND_US / 2));
    }
  }

  private async hold(name: string, lock: GrantedLock, { process, place }: Program): Promise<void> {
    const { world, prng } = this;
    let [isBlocked, hasHeard] = [false, false];
    // A process that is blocked runs no timer, so its first look at the signal counts.
    const holding = { name, token: lock.token, believes: () => !(isBlocked ? lock.lost.aborted : hasHeard) };
    this.check(holding);
    this.holding.add(holding);
    lock.lost.addEventListener("abort", () => (hasHeard = true));
    lock.recalled.addEventListener("abort", () =>
      world.sim.tally.situation("holder of a named lock recalled"),
    );
    const fault = prng.pick(["none", "none", "cut off", "blocked", "killed"]);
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
    if (fault === "killed") {
      this.holding.delete(holding);
      return process.end();
    }
    harm(true);
    await world.pause(prng.below(fault === "none" ? SECOND_US : 5 * SECOND_US));
    harm(false);
    this.holding.delete(holding);
    // The advice at a loss is to stop, and to take the lock again.
    if (!(lock.lost.aborted && world.sim.seeds.stream(`${name} is careless`).chance(0.5)))
      await lock.release();
  }

  private async observe(place: number): Promise<void> {
    const { session } = await this.connect("observer", place);
    for await (const holder of session.observe("leader")) {
      if (holder === null) continue;
      if (holder.token <= this.observedToken)
        throw new Violation(
          "an observer never goes back",
          `token ${holder.token} after ${this.observedToken}`,
        );
      this.observedToken = holder.token;
      this.agree(holder.token, holder.value);
    }
  }

  /** The holder and the observer may learn of a grant in either order. */
  private agree(token: number, name: string): void {
    const other = this.names.get(token);
    if (other === name) this.world.sim.tally.situation("holder of a named lock observed");
    else if (other !== undefined) throw new Violation("an observer sees the holder", `${name}, or ${other}`);
    this.names.set(token, name);
  }

  /** An operator asks for the lock, sometimes by force. */
  private async recall(): Promise<void> {
    const { world, prng } = this;
    for (;;) {
      await world.pause(prng.exponential(3 * SECOND_US));
      // A lock that nobody works under has to pass on without this help.
      if (this.holding.size === 0) continue;
      const { process, replica } = prng.pick(world.nodes);
      const recallLock = { name: "leader", token: this.lastToken, force: prng.chance(0.5) };
      process?.bind(() => void replica?.propose({ recallLock }))();
    }
  }

  /** It follows protocol.md: it renews before it counts on the lock, and sometimes stops renewing. */
  private async runUnary(caller: LocksCaller): Promise<void> {
    const { world, prng } = this;
    const name = "the caller of Locks";
    for (let turn = 0; ; turn++, await world.pause(prng.exponential(SECOND_US / 2))) {
      const mine = { name: "leader", holder: `turn ${turn}`, timeoutMs: prng.pick(TIMEOUTS_MS) };
      const token = await caller.acquire({ ...mine, value: name, waitMs: prng.pick([0, 300, 2_000]) });
      let untilUs = token === 0 ? 0 : await caller.renew({ ...mine, token });
      const holding = { name, token, believes: () => world.sim.nowUs < untilUs };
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
    this.agree(token, name);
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
