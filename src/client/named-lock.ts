import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { checkedLockTimeout, parseLockName } from "../wire/named-locks.js";
import { checkedDeadline, checkText } from "./arguments.js";
import type { SessionEngine } from "./engine.js";
import { FileLocks } from "./file-lock.js";
import { LockClaims } from "./lock-claims.js";
import type { LockLease } from "./lock-lease.js";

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

/** One call for a lock. */
export interface LockWanted {
  readonly name: string;
  readonly shared: boolean;
  readonly waits: boolean;
  readonly timeoutMs: number;
  /** On the monotonic clock. */
  readonly untilMs: number;
  readonly signal: AbortSignal | undefined;
}

/** A lock that was granted. */
export interface LockHeld {
  readonly token: number;
  readonly lease: LockLease;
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
  async take(name: string, options: NamedLockOptions, waits: boolean): Promise<NamedLock | null> {
    const { runtime, settings, info } = this.#engine;
    checkText("name", name);
    const lockName = parseLockName(name);
    const deadlineMs = checkedDeadline(options.deadlineMs ?? (waits ? Infinity : settings.deadlineMs));
    const wanted: LockWanted = {
      name,
      shared: options.shared === true,
      waits,
      timeoutMs: checkedLockTimeout(options.timeoutMs ?? info?.timeoutMs ?? 0, "timeoutMs"),
      untilMs: runtime.clock.monotonicMs() + deadlineMs,
      signal: options.signal,
    };
    if (lockName !== null && (info?.locksByName || this.#wasRaised))
      return this.#granted(name, await this.#claims.take(wanted));
    try {
      return this.#granted(name, await this.#files.take(wanted, lockName));
    } catch (thrown) {
      if (lockName === null || HoldfastError.from(thrown).code !== ErrorCode.NOT_SUPPORTED) throw thrown;
      this.#wasRaised = true;
      return this.#granted(name, await this.#claims.take(wanted));
    }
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

  #granted(name: string, held: LockHeld | null): NamedLock | null {
    if (held === null) return null;
    const { token, lease } = held;
    let released: Promise<void> | null = null;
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
      leftMs: () => (released === null ? lease.leftMs : 0),
      release,
      [Symbol.asyncDispose]: release,
    };
  }
}
