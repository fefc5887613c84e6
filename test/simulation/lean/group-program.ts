import { resolveOptions } from "../../../src/client/connection/options.js";
import { HoldfastError, type KeyServerOptions, ResumeKeys, type v1 } from "../../../src/client/index.js";
import { loadBalancer } from "../../../src/client/keys/keys.js";
import { SimClock, SimProcess } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import { FAULTS } from "./faults.js";
import { KeyNetwork } from "./key-network.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import { LeanWatchdog } from "./watchdog.js";
import type { LeanWorld } from "./world.js";

await loadBalancer();

const RESTART_US = 300_000;

/** What a careless function throws. */
export class Mistake extends Error {}

/** A server may reject a call, and a function may throw. Anything else is a finding. */
export function expected(error: unknown): undefined {
  if (!(error instanceof HoldfastError || error instanceof Mistake)) throw error;
}

/** One process of a server that balances its keys, with what can happen to it. */
export class GroupProgram {
  readonly process: SimProcess;
  readonly network: KeyNetwork;
  readonly keys: ResumeKeys;
  isPaused = false;
  isLeaving = false;

  constructor(
    readonly name: string,
    protected readonly world: LeanWorld,
    protected readonly prng: Prng,
    options: Omit<KeyServerOptions, "server">,
    private readonly onEnd: () => void,
  ) {
    this.process = new SimProcess(
      world.sim,
      new SimClock(world.sim, 0.995 + prng.fraction() / 100, 5_000),
      prng,
    );
    this.network = new KeyNetwork(world, this.process, prng, false);
    const watchdog = prng.chance(0.5);
    if (watchdog) this.network.watchdog = new LeanWatchdog(world, prng);
    const nodes = prng.shuffle(world.members.map(({ raftId }) => addressOf(raftId ?? 0)));
    this.keys = new ResumeKeys(this.network, this.process.runtime(), resolveOptions({ nodes }), {
      server: name,
      address: name,
      // Few faults outlast the default lease.
      ...(prng.chance(0.7) && { leaseMs: prng.pick([1_000, 3_000]) }),
      watchdog,
      balance: true,
      onLeaseLost: () => this.kill(),
      ...options,
    });
  }

  /** Its supervisor starts it again. */
  kill(): void {
    if (!this.process.alive) return;
    this.process.end();
    this.network.watchdog?.processEnded();
    this.world.sim.after(RESTART_US, this.onEnd);
  }

  /** Returns what ends the pause. */
  pause(): () => void {
    this.process.pause((this.isPaused = true));
    return () => {
      this.process.pause(false);
      // Its timers have run by then.
      this.world.sim.after(1, () => (this.isPaused = false));
    };
  }

  /** The process ends when it has left, or has given that up. */
  leave(deadlineMs: number): Promise<void> {
    note(this.world.sim, `${this.name} leaves`);
    this.isLeaving = true;
    return this.call(() => this.keys.leave({ deadlineMs }).catch(expected)).then(() => this.kill());
  }

  /** Runs something in this process. It never ends if the process does. */
  call<T>(run: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => this.process.bind(() => void run().then(resolve, reject))());
  }

  sleep(us: number): Promise<void> {
    return new Promise((go) => this.world.sim.after(us, this.process.bind(go)));
  }

  /** Perhaps harms it. */
  disturb(prng: Prng): void {
    const { world } = this;
    const forUs = prng.below(5 * SECOND_US);
    const harm = prng.pick(["killed", "paused", "cut off", "leaves", "outage", "", "", "", ""]);
    if (harm === "killed") this.kill();
    if (harm === "paused" && !this.isPaused) world.outages.begin("owner paused", [], forUs, this.pause());
    if (harm === "cut off") {
      this.network.cutUntilUs = world.sim.nowUs + forUs;
      world.outages.begin("owner cut off", [], forUs, () => undefined);
    }
    // A lease comes back only if no majority has seen it expire.
    if (harm === "outage") for (const node of world.nodes.slice(1)) FAULTS.pause(world, node, forUs);
    if (harm === "leaves") world.follow(this.leave(prng.pick([500, 5_000])));
  }
}

/** An operator moves keys. */
export function transferKeys(world: LeanWorld, prng: Prng, what: v1.ITransferRequest): void {
  const request = { ...what, reason: "balance", operationId: `owners-${world.sim.nowUs}` };
  note(world.sim, `operator: transfers ${JSON.stringify(request)}`);
  const nodes = world.nodes.filter(({ retired }) => !retired);
  world.follow(Promise.resolve(prng.pick(nodes).transfers?.begin(request)).catch(expected));
}
