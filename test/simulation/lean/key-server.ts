import {
  type EffectContext,
  ErrorCode,
  HoldfastError,
  NOT_DONE,
  RequestFailed,
  ResumeKeys,
} from "../../../src/client/index.js";
import { resolveOptions } from "../../../src/client/connection/options.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { hasHolders } from "./holders.js";
import { BALANCER, KeyNetwork } from "./key-network.js";
import { note } from "./node.js";
import { LeanWatchdog } from "./watchdog.js";
import type { LeanWorld } from "./world.js";

const DEADLINE_MS = 4_000;
const RESTART_US = 300_000;

/** How long the key of a payment stays. */
export const PAYMENT_TTL_MS = 3_000;

interface Intent {
  readonly request: number;
}

/** Each attempt at a payment draws its own receipt, so a second effect shows as a second one. */
interface Payment {
  readonly receipt: string;
}

/** For each key of a payment: when each receipt was first written. */
export type Receipts = Map<string, Map<string, number>>;

/** An error of the storage that passes. */
const hiccup = () => new HoldfastError(ErrorCode.STORAGE_FAILED, "the storage has failed for a moment");

/** The storage that all servers share: for each key, the requests that have taken effect. Nothing here prevents a second effect. */
export type Ledger = Map<string, number[]>;

/** A file server on the library, with a supervisor that starts it again once it has lost its lease. */
export class KeyServer {
  private life = 0;
  private attempts = 0;
  private running: {
    process: SimProcess;
    network: KeyNetwork;
    keys: ResumeKeys;
    epochs: Map<string, number>;
    resolve: (intent: Intent | Payment, context: EffectContext) => Promise<unknown>;
  } | null = null;
  private readonly clock: SimClock;
  private readonly leaseMs: number;

  constructor(
    readonly name: string,
    private readonly world: LeanWorld,
    private readonly prng: Prng,
    private readonly ledger: Ledger,
    private readonly receipts: Receipts,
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
    if (hasHolders(world.sim.seeds.seed))
      network.watchdog = new LeanWatchdog(world, world.sim.seeds.stream(`watchdog of ${name}.${this.life}`));
    const nodes = this.isBehindBalancer
      ? [BALANCER]
      : prng.shuffle(world.members.map(({ raftId }) => addressOf(raftId ?? 0)));
    const epochs = new Map<string, number>();
    const restart = () => {
      if (this.running?.process !== process) return;
      this.kill();
      world.sim.after(RESTART_US, () => this.start());
    };
    const resolve = (intent: Intent | Payment, context: EffectContext) =>
      "receipt" in intent
        ? this.writeReceipt(process, intent, context)
        : this.resolve(process, intent, context);
    const keys = new ResumeKeys(
      network,
      process.runtime(),
      resolveOptions({ nodes, deadlineMs: DEADLINE_MS }),
      {
        server: name,
        group: "ledger",
        address: name,
        leaseMs: this.leaseMs,
        watchdog: network.watchdog !== undefined,
        resolve,
        onRecall: ({ key }) => void epochs.delete(key),
        onLeaseLost: restart,
      },
    );
    this.running = { process, network, keys, epochs, resolve };
    keys.register().catch(restart);
  }

  kill(): void {
    this.running?.process.end();
    this.running?.network.watchdog?.processEnded();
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

  /** Appends a request to the key's ledger, and responds with its place there. Some requests tell that by failing for good. */
  append(key: string, request: number): Promise<number> {
    return this.call((keys, _epochs, process) =>
      keys
        .once(key, request, {
          intent: () => ({ request }),
          effect: (intent, context) => this.effect(process, intent, context),
        })
        .catch((error: unknown) => {
          if (error instanceof RequestFailed) return error.details as number;
          throw error;
        }),
    );
  }

  /** Runs the one request of a key that expires. Its effect is also `resolve`, and returns nothing. */
  pay(key: string): Promise<true> {
    const intent = () => ({ receipt: `${this.name}.${++this.attempts}` });
    const effect = this.running?.resolve ?? (() => undefined);
    return this.call((keys) =>
      keys.once(key, { intent, effect, fingerprint: null, ttlMs: PAYMENT_TTL_MS }).then(() => true),
    );
  }

  private async effect(process: SimProcess, { request }: Intent, context: EffectContext): Promise<number> {
    const place = await this.change(process, context, `request ${request}`, () => {
      const entries = this.ledger.get(context.key) ?? [];
      this.ledger.set(context.key, entries);
      return entries.push(request);
    });
    if (request % 5 === 0) throw new RequestFailed("it has failed for good", place);
    return place;
  }

  private writeReceipt(process: SimProcess, { receipt }: Payment, context: EffectContext): Promise<void> {
    return this.change(process, context, `receipt ${receipt}`, () => {
      const written = this.receipts.get(context.key) ?? new Map<string, number>();
      this.receipts.set(context.key, written);
      if (!written.has(receipt)) written.set(receipt, this.world.sim.nowUs);
    });
  }

  /** Changes the storage under the lease. Before and after that it may throw, or outlast the caller's deadline. */
  private async change<T>(
    process: SimProcess,
    { key, epoch, checkLease }: EffectContext,
    what: string,
    write: () => T,
  ): Promise<T> {
    const { world, prng } = this;
    const work = async () => {
      const isSlow = prng.chance(0.01);
      const forUs = isSlow ? 1_100 * DEADLINE_MS : prng.exponential(50_000);
      await new Promise<void>((go) => world.sim.after(forUs, process.bind(go)));
      if (isSlow) world.sim.tally.situation("effect of a key outlasted its deadline");
      if (prng.chance(0.03)) throw hiccup();
    };
    await work();
    checkLease();
    if (world.nodes.some(({ replica }) => (replica?.state.key(key)?.epoch ?? 0) > epoch))
      world.follow(
        Promise.reject(
          new Violation("one owner of a key", `${this.name} holds its lease, and ${key} has moved`),
        ),
      );
    const result = write();
    note(world.sim, `${this.name} has done ${what} of ${key} at epoch ${epoch}`);
    await work();
    return result;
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
