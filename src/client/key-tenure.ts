import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { EffectContext } from "./key-requests.js";

/** What a function gets of the key under which it runs. */
export interface KeyContext extends EffectContext {
  /** A copy of what was last stored under the key, by any server. Empty for a new key. */
  readonly state: Uint8Array;
  /** Replaces the state, and resolves once no failover can undo that. It also works after a recall, until the function ends. */
  readonly store: (state: Uint8Array) => Promise<void>;
  /** Aborts at a recall, at `leave()`, and before the lease can have ended. Its reason is a `HoldfastError`. */
  readonly signal: AbortSignal;
}

/** What a tenure needs of its server. */
export interface TenureHost {
  nowMs(): number;
  leaseLeftMs(): number;
  store(tenure: Tenure, state: Uint8Array): Promise<void>;
  onBusy(tenure: Tenure): void;
  onIdle(tenure: Tenure): void;
}

/** The time from a claim of a key until this server is asked for it or loses it, with the functions that run meanwhile. */
export class Tenure {
  /** Of a key with a time to live: when it should be claimed again, and when it may have expired. */
  renewAtMs = Infinity;
  endAtMs = Infinity;
  /** Why no further function begins. */
  ended: HoldfastError | null = null;
  /** Why the key may be another server's already. */
  lost: HoldfastError | null = null;
  readonly #runs: Run[] = [];
  #waiters: (() => void)[] = [];

  constructor(
    private readonly host: TenureHost,
    readonly key: string,
    readonly epoch: number,
    public state: Uint8Array,
  ) {}

  readonly store = (state: Uint8Array): Promise<void> => this.host.store(this, state);

  readonly checkLease = (): void => {
    if (this.host.leaseLeftMs() <= 0 || this.host.nowMs() >= this.endAtMs || this.lost !== null)
      throw new HoldfastError(ErrorCode.LEASE_LOST, `resume key "${this.key}" may have another owner`, {
        cause: this.lost,
      });
  };

  /** Null: the cluster has to be asked first. */
  enter(): Run | null {
    if (this.ended !== null || this.host.leaseLeftMs() <= 0) return null;
    const isIdle = this.#runs.length === 0;
    if (this.endAtMs !== Infinity && this.host.nowMs() >= (isIdle ? this.renewAtMs : this.endAtMs))
      return null;
    const run = new Run(this, this.#runs.length);
    this.#runs.push(run);
    if (isIdle) this.host.onBusy(this);
    return run;
  }

  /** The last run takes the place of the one that ends, so a room with many connections is not searched. */
  exit(run: Run): void {
    const last = this.#runs.pop() as Run;
    if (last !== run) this.#runs[(last.index = run.index)] = last;
    if (this.#runs.length > 0) return;
    this.host.onIdle(this);
    for (const wake of this.#waiters) wake();
    if (this.#waiters.length > 0) this.#waiters = [];
  }

  /** Asks the functions to end. The key is still this server's. */
  end(why: HoldfastError): void {
    this.ended ??= why;
    for (const run of this.#runs.slice()) run.abort(this.ended);
  }

  lose(why: HoldfastError): void {
    this.lost ??= why;
    this.end(why);
  }

  /** Resolves when no function runs. */
  async idle(): Promise<void> {
    if (this.#runs.length > 0) await new Promise<void>((wake) => this.#waiters.push(wake));
  }
}

/** One function under a key. Its signal is made on demand, since that costs more than all the rest. */
export class Run implements KeyContext {
  /** Set by the router. */
  clientAddress = "";
  /** Called at each reason to end, with whether the key may be another server's already. */
  onAbort: ((isLost: boolean) => void) | null = null;
  readonly key: string;
  readonly epoch: number;
  readonly store: KeyContext["store"];
  readonly checkLease: () => void;
  readonly #tenure: Tenure;
  #controller: AbortController | null = null;

  constructor(
    tenure: Tenure,
    public index: number,
  ) {
    this.#tenure = tenure;
    this.key = tenure.key;
    this.epoch = tenure.epoch;
    this.store = tenure.store;
    this.checkLease = tenure.checkLease;
  }

  get state(): Uint8Array {
    return Buffer.from(this.#tenure.state);
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#tenure.ended !== null) this.#controller.abort(this.#tenure.ended);
    return this.#controller.signal;
  }

  get isAborted(): boolean {
    return this.#tenure.ended !== null;
  }

  abort(why: HoldfastError): void {
    this.onAbort?.(this.#tenure.lost !== null);
    this.#controller?.abort(why);
  }

  exit(): void {
    this.onAbort = null;
    this.#tenure.exit(this);
  }
}
