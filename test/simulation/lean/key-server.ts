import {
  type EffectContext,
  ErrorCode,
  HoldfastError,
  NOT_DONE,
  ResumeKeys,
} from "../../../src/client/index.js";
import { resolveOptions } from "../../../src/client/options.js";
import { addressOf } from "../../../src/testing/cluster-world/cluster-node.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { BALANCER, KeyNetwork } from "./key-network.js";
import { note } from "./node.js";
import type { LeanWorld } from "./world.js";

const DEADLINE_MS = 4_000;
const RESTART_US = 300_000;

interface Intent {
  readonly request: number;
}

/** The storage that all servers share: for each key, the requests that have taken effect. Nothing here prevents a second effect. */
export type Ledger = Map<string, number[]>;

/** A file server on the library, with a supervisor that starts it again once it has lost its lease. */
export class KeyServer {
  private life = 0;
  private running: {
    process: SimProcess;
    network: KeyNetwork;
    keys: ResumeKeys;
    epochs: Map<string, number>;
  } | null = null;
  private readonly clock: SimClock;
  private readonly leaseMs: number;

  constructor(
    readonly name: string,
    private readonly world: LeanWorld,
    private readonly prng: Prng,
    private readonly ledger: Ledger,
    private readonly isBehindBalancer: boolean,
  ) {
    this.clock = new SimClock(world.sim, 0.995 + prng.fraction() / 100, 5_000);
    this.leaseMs = prng.pick([1_000, 3_000]);
  }

  start(): void {
    if (this.running !== null) return;
    const { world, prng, name } = this;
    const process = new SimProcess(world.sim, this.clock, world.sim.seeds.stream(`${name}.${++this.life}`));
    const network = new KeyNetwork(world, process, prng, this.isBehindBalancer);
    const nodes = this.isBehindBalancer
      ? [BALANCER]
      : prng.shuffle(world.members.map(({ raftId }) => addressOf(raftId ?? 0)));
    const epochs = new Map<string, number>();
    const restart = () => {
      if (this.running?.process !== process) return;
      this.kill();
      world.sim.after(RESTART_US, () => this.start());
    };
    const keys = new ResumeKeys(
      network,
      process.runtime(),
      resolveOptions({ nodes, deadlineMs: DEADLINE_MS }),
      {
        server: name,
        group: "ledger",
        address: name,
        leaseMs: this.leaseMs,
        resolve: (intent: Intent, context) => this.resolve(process, intent, context),
        onRecall: ({ key }) => void epochs.delete(key),
        onLeaseLost: restart,
      },
    );
    this.running = { process, network, keys, epochs };
    keys.register().catch(restart);
  }

  kill(): void {
    this.running?.process.end();
    this.running = null;
  }

  /** Returns what ends the pause. */
  pause(): () => void {
    const process = this.running?.process;
    process?.pause(true);
    return () => process?.pause(false);
  }

  cutOff(forUs: number): void {
    if (this.running !== null) this.running.network.cutUntilUs = this.world.sim.nowUs + forUs;
  }

  /** Runs a client's call in the server's process. It never ends if that process does. */
  call<T>(
    run: (keys: ResumeKeys, epochs: Map<string, number>, process: SimProcess) => Promise<T>,
  ): Promise<T> {
    const { running } = this;
    if (running === null)
      return Promise.reject(new HoldfastError(ErrorCode.SERVER_UNAVAILABLE, "connection refused"));
    const { process, keys, epochs } = running;
    return new Promise((resolve, reject) =>
      process.bind(() => void run(keys, epochs, process).then(resolve, reject))(),
    );
  }

  /** Appends a request to the key's ledger, and responds with its place there. */
  append(key: string, request: number): Promise<number> {
    return this.call((keys, _epochs, process) =>
      keys.once(key, request, {
        intent: () => ({ request }),
        effect: (intent, context) => this.effect(process, intent, context),
      }),
    );
  }

  private async effect(
    process: SimProcess,
    { request }: Intent,
    { key, epoch, checkLease }: EffectContext,
  ): Promise<number> {
    const { world, prng } = this;
    const work = () => new Promise<void>((go) => world.sim.after(prng.exponential(50_000), process.bind(go)));
    await work();
    checkLease();
    if (world.nodes.some(({ replica }) => (replica?.state.key(key)?.epoch ?? 0) > epoch))
      world.follow(
        Promise.reject(
          new Violation("one owner of a key", `${this.name} holds its lease, and ${key} has moved`),
        ),
      );
    const entries = this.ledger.get(key) ?? [];
    this.ledger.set(key, entries);
    const place = entries.push(request);
    note(world.sim, `${this.name} has done request ${request} of ${key} at epoch ${epoch}`);
    await work();
    return place;
  }

  private async resolve(
    process: SimProcess,
    intent: Intent,
    context: EffectContext,
  ): Promise<number | typeof NOT_DONE> {
    const place = (this.ledger.get(context.key) ?? []).indexOf(intent.request) + 1;
    this.world.sim.tally.situation("unfinished effect of a key resolved");
    if (place > 0) return place;
    return this.prng.chance(0.5) ? this.effect(process, intent, context) : NOT_DONE;
  }
}
