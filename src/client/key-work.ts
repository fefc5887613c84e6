import type { Runtime, Timer } from "../runtime/api.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import { BusyMap } from "../runtime/busy-map.js";
import { within } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { checkOptionalBytes } from "./arguments.js";
import { isFenced, type KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyQueues } from "./key-queues.js";
import { type Run, Tenure, type TenureHost } from "./key-tenure.js";
import { isOutcome } from "./key-values.js";

/** Keys without a running function that a server remembers as its own. Any other key costs its next function a claim. */
const KNOWN_MAX = 10_000;
const SWEEP_MS = 100;
/** Parts of a time to live, counted from when its claim was sent. The rest is the margin for clocks, as with the lease. */
const [RENEW_AT, END_AT] = [0.5, 0.9];
const TIMER_MS_MAX = 2 ** 31 - 1;
const NO_STATE = new Uint8Array(0);

export interface Lifetime {
  readonly ttlMs: number;
  readonly timeoutMs: number;
}

/** What the work needs of its server. */
export interface WorkServer {
  readonly usesOnce: boolean;
  leaseLeftMs(): number;
  /** Resolves once the server holds its lease, and can be asked for its keys. */
  ready(atMs: number): Promise<void>;
  store(key: OwnedKey, state: Uint8Array): Promise<unknown>;
  /** Runs in the key's turn, when none of its functions runs any more. */
  handOver(key: OwnedKey): Promise<void>;
}

/**
 * All that runs under a server's keys, and so all that a hand-over and `leave()` wait for. The functions of `own` run side by
 * side. Requests of `once` and recoveries take turns, and may be part of such a function.
 */
export class KeyWork {
  readonly #known = new BoundedMap<string, Tenure>(KNOWN_MAX);
  readonly #busy = new BusyMap<string, Tenure>();
  readonly #turns = new KeyQueues();
  /** A key's claims and hand-overs, each of which begins or ends a tenure. */
  readonly #changes = new KeyQueues();
  readonly #claims = new BusyMap<string, Promise<void>>();
  readonly #recalled = new Set<string>();
  readonly #renewing = new Set<Tenure>();
  readonly #running = new Set<Promise<unknown>>();
  readonly #host: TenureHost;
  #sweep: Timer | null = null;
  #isOpen = true;
  #isClosed = false;

  constructor(
    private readonly commands: KeyCommands,
    private readonly runtime: Runtime,
    private readonly server: WorkServer,
  ) {
    this.#host = {
      nowMs: () => runtime.clock.monotonicMs(),
      leaseLeftMs: () => server.leaseLeftMs(),
      store: async (tenure, state) => {
        checkOptionalBytes("state", state);
        if (server.usesOnce && (this.#turns.isBusy(tenure.key) || isOutcome(tenure.state)))
          throw new HoldfastError(
            ErrorCode.PRECONDITION_FAILED,
            `resume key "${tenure.key}" has a request of once(), which would run again after this store`,
            { next: "give once() a key of its own" },
          );
        // The caller may reuse its buffer, and later functions read this one.
        await server.store(tenure, state?.length ? Buffer.from(state) : NO_STATE);
      },
      onBusy: (tenure) => {
        this.#busy.set(tenure.key, tenure);
        if (tenure.endAtMs !== Infinity) this.#armSweep();
      },
      onIdle: (tenure) => this.#busy.delete(tenure.key),
    };
  }

  /** Starts a task for which `leave` waits. */
  beforeLeaving<T>(task: () => Promise<T>): Promise<T> {
    if (!this.#isOpen) return Promise.reject(stopping());
    const running = task().finally(() => this.#running.delete(running));
    this.#running.add(running);
    return running;
  }

  inTurn<T>(key: string, task: () => Promise<T>): Promise<T> {
    return this.beforeLeaving(() => this.#turns.run(key, task));
  }

  /** Begins a run without a call to the cluster, if the key is known to be this server's. */
  enterKnown(key: string): Run | null {
    return this.#tenureOf(key)?.enter() ?? null;
  }

  /** Begins a run, after a claim if need be. Throws NOT_OWNER with the owner's name and address. */
  async enter(key: string, lifetime: Lifetime, atMs: number): Promise<Run> {
    for (;;) {
      const run = this.enterKnown(key);
      if (run !== null) return run;
      const leftMs = Math.min(atMs - this.#host.nowMs(), TIMER_MS_MAX);
      if (leftMs <= 0 || (await within(this.runtime.scheduler, leftMs, this.#claimOnce(key, lifetime, atMs))))
        throw new HoldfastError(
          ErrorCode.DEADLINE_EXCEEDED,
          `this server has not got resume key "${key}" in time`,
        );
    }
  }

  /** Functions that wait for the same key share one claim. */
  #claimOnce(key: string, lifetime: Lifetime, atMs: number): Promise<void> {
    const shared = this.#claims.get(key);
    // Its deadline was another function's.
    if (shared)
      return shared.catch((error: unknown) =>
        isTimeout(error) ? undefined : Promise.reject(error as Error),
      );
    const claim = this.beforeLeaving(() =>
      this.#changes.run(key, () => this.#claim(key, lifetime, atMs)),
    ).finally(() => this.#claims.delete(key));
    this.#claims.set(key, claim);
    return claim;
  }

  async #claim(key: string, lifetime: Lifetime, atMs: number): Promise<void> {
    await this.server.ready(atMs);
    await this.#endTenure(key, Infinity, lapsed(key));
    if (!this.#isOpen) throw stopping();
    const sentMs = this.#host.nowMs();
    const { key: record, error } = await this.commands.open({ key, ...lifetime, renews: true }, atMs);
    if (error) throw HoldfastError.fromDetail(error);
    if (!this.#isOpen) throw stopping();
    const state = record?.state?.length ? Buffer.from(record.state) : NO_STATE;
    const tenure = new Tenure(this.#host, key, record?.epoch ?? 0, state);
    setTerm(tenure, record, sentMs);
    this.#known.renew(key, tenure);
  }

  /** If the hand-over fails, the leader recalls the key again, and in the end the transfer fails. */
  async recall(owned: OwnedKey): Promise<void> {
    const { key, epoch } = owned;
    if (this.#recalled.has(key)) return;
    this.#recalled.add(key);
    const why = new HoldfastError(ErrorCode.NOT_OWNER, `resume key "${key}" is recalled`);
    const handOver = async () => {
      await this.#endTenure(key, epoch, why);
      await this.#turns.run(key, () => this.server.handOver(owned));
    };
    await this.beforeLeaving(() => this.#changes.run(key, handOver)).catch(() => undefined);
    this.#recalled.delete(key);
  }

  /** The outcome of a command that replaces a key's state. */
  stored({ key, epoch }: OwnedKey, state: Uint8Array): void {
    const tenure = this.#tenureOf(key);
    if (tenure?.epoch === epoch) tenure.state = Buffer.from(state);
  }

  /** `once` and `claim` can give a key a time to live that is shorter than its tenure knows. */
  limit(key: string, ttlMs: number, sentMs: number): void {
    const tenure = this.#tenureOf(key);
    if (tenure === undefined || tenure.endAtMs <= sentMs + END_AT * ttlMs) return;
    setTerm(tenure, { ttlMs }, sentMs);
    this.#armSweep();
  }

  /** The key is gone, or its state is in doubt. The next function claims it again. */
  lose({ key, epoch }: OwnedKey, why: HoldfastError): void {
    const tenure = this.#tenureOf(key);
    if (tenure?.epoch === epoch) tenure.lose(why);
  }

  loseAll(why: HoldfastError): void {
    this.forgetIdle();
    for (const tenure of this.#busy.values()) tenure.lose(why);
  }

  forgetIdle(): void {
    this.#known.clear();
  }

  /** Aborts the functions, and resolves when all work has ended. None begins any more. */
  async leave(): Promise<void> {
    this.#isOpen = false;
    this.forgetIdle();
    const tenures = this.#busy.values();
    for (const tenure of tenures) tenure.end(stopping());
    await Promise.allSettled([...this.#running, ...tenures.map((tenure) => tenure.idle())]);
  }

  close(): void {
    this.#isOpen = false;
    this.#isClosed = true;
    this.#sweep?.cancel();
    this.loseAll(new HoldfastError(ErrorCode.CANCELLED, "the connection was closed"));
  }

  #tenureOf(key: string): Tenure | undefined {
    return this.#known.get(key) ?? this.#busy.get(key);
  }

  /** A tenure of a later epoch stays: the recall is from before the key came back. */
  async #endTenure(key: string, upToEpoch: number, why: HoldfastError): Promise<void> {
    const tenure = this.#tenureOf(key);
    if (tenure === undefined || tenure.epoch > upToEpoch) return;
    this.#known.delete(key);
    tenure.end(why);
    await tenure.idle();
  }

  /** Keeps the keys of running functions from expiring, since a peer could then claim the same name. */
  #armSweep(): void {
    if (this.#isClosed) return;
    this.#sweep ??= this.runtime.scheduler.after(SWEEP_MS, () => {
      this.#sweep = null;
      const nowMs = this.#host.nowMs();
      for (const tenure of this.#busy.values()) {
        if (tenure.endAtMs === Infinity || tenure.lost !== null) continue;
        if (nowMs + SWEEP_MS >= tenure.endAtMs) tenure.lose(lapsed(tenure.key));
        else if (nowMs >= tenure.renewAtMs && !this.#renewing.has(tenure)) void this.#renew(tenure);
        this.#armSweep();
      }
    });
  }

  async #renew(tenure: Tenure): Promise<void> {
    const { key, epoch: expectEpoch, endAtMs } = tenure;
    const sentMs = this.#host.nowMs();
    this.#renewing.add(tenure);
    try {
      setTerm(tenure, await this.commands.claim({ key, expectEpoch, renews: true }, endAtMs), sentMs);
    } catch (error) {
      if (isFenced(error)) tenure.lose(HoldfastError.from(error));
    }
    this.#renewing.delete(tenure);
  }
}

function setTerm(tenure: Tenure, record: v1.IResumeKeyRecord | null | undefined, sentMs: number): void {
  const ttlMs = record?.ttlMs || Infinity;
  tenure.renewAtMs = sentMs + RENEW_AT * ttlMs;
  tenure.endAtMs = sentMs + END_AT * ttlMs;
}

function isTimeout(error: unknown): boolean {
  const { code } = HoldfastError.from(error);
  return [ErrorCode.DEADLINE_EXCEEDED, ErrorCode.OUTCOME_UNKNOWN, ErrorCode.NO_QUORUM].includes(code);
}

const stopping = () => new HoldfastError(ErrorCode.STOPPING, "the server is stopping");
const lapsed = (key: string) =>
  new HoldfastError(ErrorCode.LEASE_LOST, `resume key "${key}" may have expired`);
