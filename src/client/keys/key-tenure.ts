import type { Clock } from "../../runtime/api.js";
import { ErrorCode, type HoldfastError } from "../../wire/errors.js";
import { checkOptionalBytes } from "../connection/arguments.js";
import { type Basis, Holding, PassingError } from "../holding.js";
import type { KeyQueues } from "./key-queues.js";

/** Parts of a time to live, counted from when its claim was sent. The rest is the margin for clocks, as with the lease. */
const [RENEW_AT, END_AT] = [0.5, 0.9];
export const NO_STATE = new Uint8Array(0);

/** What an effect may need to know. */
export interface EffectContext {
  readonly key: string;
  /** The key's fencing token. A storage that remembers the greatest one can reject a former owner's late write. */
  readonly epoch: number;
  /** Throws LEASE_LOST once the key may be a peer's, and after the work has ended. Call it before each step that changes shared storage. */
  readonly checkLease: () => void;
  /** As in `KeyContext`. The library always gives it, and a context that a program makes for its own tests may lack it. */
  readonly signal?: AbortSignal;
}

/** What a function gets of the key under which it runs. */
export interface KeyContext extends EffectContext {
  /** Aborts at a recall, at `leave()`, before a peer can have the key, and when the work has ended. Its reason is a `HoldfastError`. */
  readonly signal: AbortSignal;
  /** A copy of what was last stored under the key, by any server. Empty for a new key. */
  readonly state: Uint8Array;
  /**
   * Replaces the state, and resolves once no failover can undo that. It fails if this function has read `state`, and another has
   * stored since. It also works after a recall, until the function ends.
   */
  readonly store: (state: Uint8Array) => Promise<void>;
}

/** A store would have undone another one. Unlike other failed preconditions, a repeat of the request can succeed. */
export class StateChanged extends PassingError {
  constructor(key: string) {
    super(
      ErrorCode.PRECONDITION_FAILED,
      `another store has changed resume key "${key}" since this function read it`,
      {
        next: "read state again, and repeat the change",
      },
    );
  }
}

/** What a tenure needs of its server. */
export interface TenureHost {
  readonly clock: Clock;
  readonly lease: Basis;
  readonly stores: KeyQueues<Tenure>;
  /** Without an `expectVersion` it replaces any state. */
  store(tenure: Tenure, state: Uint8Array, expectVersion: number): Promise<void>;
  onBusy(tenure: Tenure): void;
  onIdle(tenure: Tenure): void;
  onEnded(tenure: Tenure): void;
}

export const subjectOf = (key: string) => `resume key "${key}"`;

/** The time from a claim of a key until this server hands it over or loses it, with the functions that run meanwhile. */
export class Tenure {
  /** Each function's holding rests on this one. Only the functions are recalled, since a recall may be withdrawn. */
  readonly holding: Holding;
  /** Zero: the key does not expire. */
  ttlMs = 0;
  /** The time to live ends with the first store. */
  isProvisional = false;
  /** When a key with a time to live should be claimed again. */
  renewAtMs = Infinity;
  scheduledMs = Infinity;
  /** False only if the key has none. */
  hasEntries = false;
  alarmMs = 0;
  readonly #runs: Run[] = [];
  #waiters: (() => void)[] = [];
  #afterRecalledRuns: (() => void) | null = null;
  /** The function that has made all versions after `since`. */
  #writer: { readonly run: Run; readonly since: number; readonly version: number } | null = null;

  constructor(
    readonly host: TenureHost,
    readonly key: string,
    readonly epoch: number,
    public state: Uint8Array,
    public version: number,
  ) {
    this.holding = new Holding(host.clock, subjectOf(key), host.lease);
    this.holding.onChange = (ending) => {
      host.onEnded(this);
      const why = this.#runs.length > 0 ? this.holding.reason : null;
      for (const { holding } of this.#runs.slice())
        if (ending === "lost") holding.lose(why as HoldfastError);
        else holding.release(why);
      this.#wake();
    };
  }

  get runs(): readonly Run[] {
    return this.#runs;
  }

  /** A function still has the key. One that has lost it holds nothing up. */
  get isBusy(): boolean {
    return this.#runs.length > 0 && this.holding.isLive;
  }

  /** A move would cut something short. An open object or a kept task would only begin again at the peer. */
  get isInUse(): boolean {
    return this.isBusy && this.#runs.some((run) => !run.isBackground);
  }

  get endAtMs(): number {
    return this.renewAtMs + (END_AT - RENEW_AT) * this.ttlMs;
  }

  /** A claim that was sent then has started this time to live. */
  setTtl(ttlMs: number, sentMs: number): void {
    this.ttlMs = ttlMs;
    this.renewAtMs = sentMs + RENEW_AT * (ttlMs || Infinity);
    this.holding.renew(this.endAtMs);
  }

  /** A claim that was sent then may have started this time to live. It counts if it ends the key sooner. */
  shortenTtl(ttlMs: number, sentMs: number): void {
    this.isProvisional = false;
    if (sentMs + END_AT * ttlMs < this.endAtMs) this.setTtl(ttlMs, sentMs);
  }

  /** Null: the cluster has to be asked first. */
  enter(): Run | null {
    const isIdle = this.#runs.length === 0;
    if (!this.holding.isLive) return null;
    if (isIdle && this.ttlMs !== 0 && this.host.clock.monotonicMs() >= this.renewAtMs) return null;
    const run = new Run(this, this.#runs.length);
    this.#runs.push(run);
    if (isIdle) this.host.onBusy(this);
    return run;
  }

  /** The last run takes the place of the one that ends, so a room with many connections is not searched. */
  exit(run: Run): void {
    const last = this.#runs.pop() as Run;
    if (last !== run) this.#runs[(last.index = run.index)] = last;
    if (this.#afterRecalledRuns !== null && !this.#hasRecalledRun) {
      this.#afterRecalledRuns();
      this.#afterRecalledRuns = null;
    }
    if (this.#runs.length > 0) return;
    this.host.onIdle(this);
    this.#wake();
  }

  /** Resolves when the last function has ended, or the key is lost or released. */
  changed(): Promise<void> {
    return new Promise((wake) => this.#waiters.push(wake));
  }

  /** Resolves when no function runs that was asked to end. Null: none runs, or an earlier caller waits for that. */
  recalledRunsEnded(): Promise<void> | null {
    if (this.#afterRecalledRuns !== null || !this.#hasRecalledRun) return null;
    return new Promise((wake) => (this.#afterRecalledRuns = wake));
  }

  get #hasRecalledRun(): boolean {
    return this.#runs.some((run) => run.isAborted);
  }

  #wake(): void {
    if (this.#waiters.length === 0) return;
    for (const wake of this.#waiters) wake();
    this.#waiters = [];
  }

  /** A command has replaced the state. */
  stored(state: Uint8Array, version: number): void {
    if (version < this.version) return;
    [this.state, this.version] = [state, version];
    if (this.isProvisional) this.setTtl(0, 0);
    this.isProvisional = false;
  }

  /** Stores take turns, so each knows the version that it replaces. `seen` is the one that the function has read, or zero. */
  store(run: Run, state: Uint8Array, seen: number): Promise<void> {
    return this.host.stores.run(this, async () => {
      this.holding.check();
      const { version } = this;
      const since =
        this.#writer?.run === run && this.#writer.version === version ? this.#writer.since : version;
      if (seen !== 0 && seen < since) throw new StateChanged(this.key);
      await this.host.store(this, state, seen && version);
      // A store without a condition may have come after one of `ResumeKeys.store`.
      this.#writer = {
        run,
        since: this.version === version + 1 ? since : this.version,
        version: this.version,
      };
    });
  }
}

/** One function under a key. */
export class Run implements KeyContext {
  /** Set by the router. */
  clientAddress = "";
  /** Called at each reason to end, with whether a peer may have the key without this server's consent. */
  onAbort: ((isLost: boolean) => void) | null = null;
  onExit: (() => void) | null = null;
  /** It does not keep the balancer from moving the key. */
  isBackground = false;
  readonly key: string;
  readonly epoch: number;
  readonly holding: Holding;
  readonly #tenure: Tenure;
  /** The version of the state that the function has read last. */
  #seen = 0;
  #hasExited = false;

  constructor(
    tenure: Tenure,
    public index: number,
  ) {
    this.#tenure = tenure;
    this.key = tenure.key;
    this.epoch = tenure.epoch;
    this.holding = new Holding(tenure.host.clock, tenure.holding.subject, tenure.holding);
    this.holding.onChange = (state) => this.onAbort?.(state === "lost");
  }

  readonly checkLease = (): void => this.holding.check();

  readonly store = async (state: Uint8Array): Promise<void> => {
    checkOptionalBytes("state", state);
    this.holding.check();
    // The caller may reuse its buffer, and later functions read this one.
    await this.#tenure.store(this, state?.length ? Buffer.from(state) : NO_STATE, this.#seen);
  };

  get state(): Uint8Array {
    this.#seen = this.#tenure.version;
    return Buffer.from(this.#tenure.state);
  }

  get tenure(): Tenure {
    return this.#tenure;
  }

  get signal(): AbortSignal {
    return this.holding.signal;
  }

  get isAborted(): boolean {
    return this.holding.state !== "held";
  }

  /** Idempotent. */
  exit(): void {
    if (this.#hasExited) return;
    this.#hasExited = true;
    this.onAbort = null;
    this.holding.release();
    this.#tenure.exit(this);
    this.onExit?.();
  }
}
