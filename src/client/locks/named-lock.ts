import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { checkedLockTimeout, checkedLockValue, parseLockName } from "../../wire/named-locks.js";
import { clusterTooOld } from "../../wire/oldest-version.js";
import { checkedDeadline, checkOptions, checkText } from "../connection/arguments.js";
import type { SessionEngine } from "../files/engine.js";
import { FileLocks } from "./file-lock.js";
import { LockClaims } from "./lock-claims.js";
import type { Holding } from "../holding.js";
import type { LockHeld, LockWanted } from "./lock-call.js";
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

/** A named lock that an operator can ask for. */
export interface GrantedLock extends NamedLock {
  /** Aborts when an operator asks for the lock with `holdfast transfer --lock`: finish, and release it. */
  readonly recalled: AbortSignal;
}

/** What `lock` and `tryLock` resolve with. */
export interface CheckedLock extends GrantedLock {
  /** Aborts as soon as the work should stop: when the lock is recalled, lost or released. */
  readonly signal: AbortSignal;
  /** Throws LEASE_LOST once the lock is lost or released. Call it before each step that changes shared storage. */
  readonly checkLease: () => void;
}

/** The named locks of a session. Each call is a holder of its own, so two in one session exclude each other too. */
export class NamedLocks {
  readonly #engine: SessionEngine;
  readonly #claims: LockClaims;
  readonly #files: FileLocks;
  readonly #held = new Set<Holding>();

  constructor(engine: SessionEngine) {
    this.#engine = engine;
    this.#claims = new LockClaims(engine);
    this.#files = new FileLocks(engine);
  }

  /** Null: another client holds it, and the call was not to wait. */
  async take(name: string, options: NamedLockOptions, waits: boolean): Promise<CheckedLock | null> {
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
    if (lockName !== null) {
      if (info && !info.locksByName) throw clusterTooOld("named locks");
      return this.#granted(name, await this.#claims.take(wanted));
    }
    if (wanted.value !== "")
      throw new HoldfastError(ErrorCode.NOT_SUPPORTED, "only a named lock has a value", {
        next: "use a name that does not begin with SHARE:/",
      });
    const held = await this.#files.take(wanted);
    if (wanted.watchdog) this.#engine.network.watchdog?.warn("it serves only named locks");
    return this.#granted(name, held);
  }

  observe(name: string, options: ObserveOptions): AsyncIterable<LockHolder | null> {
    return this.#claims.observers.observe(name, options);
  }

  /** The session begins to end: its holders are told, and its waits fail. */
  end(): void {
    const error = new HoldfastError(ErrorCode.CANCELLED, "the session was closed");
    for (const holding of this.#held) holding.lose(error);
    this.#claims.endWaits();
  }

  /** Without a cluster the locks are left to their timeouts. */
  async releaseAll(deadlineMs: number): Promise<void> {
    await this.#claims.releaseAll(deadlineMs);
    this.stop();
  }

  stop(): void {
    this.#claims.stop();
    this.#files.stop();
  }

  #granted(name: string, held: LockHeld | null): CheckedLock | null {
    if (held === null) return null;
    const { token, holding } = held;
    let released: Promise<void> | null = null;
    this.#held.add(holding);
    holding.onChange = (state) => {
      if (state === "recalled") return;
      this.#held.delete(holding);
      if (state === "lost") held.onLost();
    };
    const release = () => {
      if (holding.isLive) holding.release();
      return (released ??= held.release());
    };
    return {
      name,
      token,
      // Most short holders never ask for a signal.
      get lost() {
        return holding.lost;
      },
      get recalled() {
        return holding.recalled;
      },
      get signal() {
        return holding.signal;
      },
      checkLease: () => holding.check(),
      leftMs: () => holding.leftMs(),
      release,
      [Symbol.asyncDispose]: release,
    };
  }
}
