import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { checkedLockTimeout, checkedLockValue, parseLockName, VALUES_NEED_14 } from "../wire/named-locks.js";
import { checkedDeadline, checkOptions, checkText } from "./arguments.js";
import type { SessionEngine } from "./engine.js";
import { FileLocks } from "./file-lock.js";
import { LockClaims } from "./lock-claims.js";
import type { LockLease } from "./lock-lease.js";
import type { LockHolder, ObserveOptions } from "./lock-observers.js";

const OPTIONS = ["shared", "timeoutMs", "deadlineMs", "signal", "value", "watchdog"];

/** How to take a named lock. */
export interface NamedLockOptions {
  /** Several shared holders may have the lock at once. Default false. */
  readonly shared?: boolean;
  /** How long the lock outlives the holder's last sign of life, from 1 s to 5 minutes. Default: the session's timeout. */
  readonly timeoutMs?: number;
  /** How long the call may take. `lock` has no limit by default, `tryLock` that of the session. */
  readonly deadlineMs?: number;
  /** Gives the call up when it fires. */
  readonly signal?: AbortSignal;
  /** What `observe` yields while this program has the lock, such as its address. At most 1,024 bytes. */
  readonly value?: string;
  /**
   * A small child process reports the end of this one, and the lock passes on at once. Default false, because a dead process's last
   * request to a database may still be on its way: have the database check the token.
   */
  readonly watchdog?: boolean;
}

/** A named lock that this program holds. */
export interface NamedLock {
  readonly name: string;
  /** A fencing token: greater than that of every earlier holder. See `OpenOptions.fence`. */
  readonly token: number;
  /**
   * Aborts by this program's monotonic clock before the cluster can grant the lock to another, when an operator takes it away, and
   * when the session is closed. `release` does not abort it.
   */
  readonly lost: AbortSignal;
  /** How much longer the lock is certain without a further word from the cluster. Zero once it is lost or released. */
  leftMs(): number;
  /** Never rejects, and may be repeated. Without a cluster it waits no longer than the lock lasts. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** What `lock` and `tryLock` resolve with. */
export interface GrantedLock extends NamedLock {
  /** Aborts when an operator asks for the lock with `holdfast transfer --lock`: finish, and release it. */
  readonly recalled: AbortSignal;
}

/** One call for a lock. */
export interface LockWanted {
  readonly name: string;
  readonly shared: boolean;
  readonly waits: boolean;
  readonly timeoutMs: number;
  /** On the monotonic clock. */
  readonly untilMs: number;
  readonly signal: AbortSignal | undefined;
  readonly value: string;
  readonly watchdog: boolean;
}

/** A lock that was granted. */
export interface LockHeld {
  readonly token: number;
  readonly lease: LockLease;
  /** Absent for the lock on a file, which is never recalled. */
  readonly recall?: () => AbortController;
  /** Never rejects. */
  release(): Promise<void>;
}

/** The named locks of a session. Each call is a holder of its own, so two in one session exclude each other too. */
export class NamedLocks {
  readonly #engine: SessionEngine;
  readonly #claims: LockClaims;
  readonly #files: FileLocks;
  readonly #held = new Set<LockLease>();
  /** The cluster has reached version 14 since the session was attached. */
  #wasRaised = false;

  constructor(engine: SessionEngine) {
    this.#engine = engine;
    this.#claims = new LockClaims(engine);
    this.#files = new FileLocks(engine);
  }

  /** Null: another client holds it, and the call was not to wait. */
  async take(name: string, options: NamedLockOptions, waits: boolean): Promise<GrantedLock | null> {
    const { runtime, settings, info } = this.#engine;
    checkText("name", name);
    checkOptions(options, OPTIONS);
    const lockName = parseLockName(name);
    const deadlineMs = checkedDeadline(options.deadlineMs ?? (waits ? Infinity : settings.deadlineMs));
    const wanted: LockWanted = {
      name,
      shared: options.shared === true,
      waits,
      timeoutMs: checkedLockTimeout(options.timeoutMs ?? info?.timeoutMs ?? 0, "timeoutMs"),
      untilMs: runtime.clock.monotonicMs() + deadlineMs,
      signal: options.signal,
      value: options.value === undefined ? "" : checkedLockValue(options.value),
      watchdog: options.watchdog === true,
    };
    if (lockName !== null && (info?.locksByName || this.#wasRaised))
      return this.#granted(name, await this.#claims.take(wanted));
    if (lockName === null && wanted.value !== "") throw HoldfastError.fromDetail(VALUES_NEED_14);
    let held: LockHeld | null;
    try {
      // With a value, the call only shows whether the cluster has reached version 14 meanwhile.
      held = await this.#files.take({ ...wanted, waits: waits && wanted.value === "" }, lockName);
    } catch (thrown) {
      if (lockName === null || HoldfastError.from(thrown).code !== ErrorCode.NOT_SUPPORTED) throw thrown;
      this.#wasRaised = true;
      return this.#granted(name, await this.#claims.take(wanted));
    }
    if (wanted.value !== "") {
      await held?.release();
      throw HoldfastError.fromDetail(VALUES_NEED_14);
    }
    if (wanted.watchdog)
      this.#engine.network.watchdog?.warn("it serves only named locks, from cluster version 14 on");
    return this.#granted(name, held);
  }

  observe(name: string, options: ObserveOptions): AsyncIterable<LockHolder | null> {
    return this.#claims.observers.observe(name, options);
  }

  /** The session begins to end: its holders are told, and its waits fail. */
  end(): void {
    const error = new HoldfastError(ErrorCode.CANCELLED, "the session was closed");
    for (const lease of this.#held) lease.lose(error);
    this.#claims.endWaits();
  }

  /** Without a cluster the locks are left to their timeouts. */
  async releaseAll(deadlineMs: number): Promise<void> {
    await this.#claims.releaseAll(deadlineMs);
    this.stop();
  }

  stop(): void {
    this.#claims.stop();
  }

  #granted(name: string, held: LockHeld | null): GrantedLock | null {
    if (held === null) return null;
    const { token, lease } = held;
    let released: Promise<void> | null = null;
    let recall: AbortController | undefined;
    this.#held.add(lease);
    const release = () => {
      this.#held.delete(lease);
      return (released ??= held.release());
    };
    return {
      name,
      token,
      // Most short holders never ask for the signal.
      get lost() {
        return lease.lost;
      },
      get recalled() {
        return (recall ??= held.recall?.() ?? new AbortController()).signal;
      },
      leftMs: () => (released === null ? lease.leftMs : 0),
      release,
      [Symbol.asyncDispose]: release,
    };
  }
}
