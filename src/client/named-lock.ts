import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { LOCKED_BYTE, LOCKS_DIRECTORY, lockOpen, lockPath } from "../wire/named-locks.js";
import { parentOf } from "../wire/paths.js";
import type { CallOptions } from "./call.js";
import type { SessionEngine } from "./engine.js";
import { Handle, stateOf } from "./handle.js";
import { HandleState } from "./handle-state.js";
import { parsePath } from "./paths.js";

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
   * Aborts by this program's monotonic clock before the cluster can grant the lock to another, and when an operator or the end of the
   * session takes it away. `release` does not abort it.
   */
  readonly lost: AbortSignal;
  /** How much longer the lock is certain without a further word from the cluster. Zero once it is lost or released. */
  leftMs(): number;
  /** Never rejects, and may be repeated. Without a cluster it waits no longer than the lock lasts. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Handles that stay open for the next use of their names. */
const IDLE_MAX = 256;
/** How often an open asks where the locks live: another client may be the first to have that recorded. */
const SHARE_TRIES = 5;
const SHARE_PAUSE_MS = 100;
const NO_DEADLINE = { deadlineMs: Number.POSITIVE_INFINITY };

/** The named locks of a session. Each holder has a handle of its own, so two in one session exclude each other too. */
export class NamedLocks {
  readonly #engine: SessionEngine;
  /** By timeout and name, least recently used first. */
  readonly #idle = new Map<string, Handle>();
  readonly #held = new Set<Handle>();

  constructor(engine: SessionEngine) {
    this.#engine = engine;
  }

  /** Null: another client holds it, and the call was not to wait. */
  async take(name: string, options: NamedLockOptions, waits: boolean): Promise<NamedLock | null> {
    const { runtime, settings } = this.#engine;
    const timeoutMs = checkedTimeout(options.timeoutMs) ?? this.#engine.info?.timeoutMs ?? 0;
    const untilMs =
      runtime.clock.monotonicMs() + (options.deadlineMs ?? (waits ? Infinity : settings.deadlineMs));
    const rest = (): CallOptions => ({
      deadlineMs: Math.max(1, untilMs - runtime.clock.monotonicMs()),
      ...(options.signal && { signal: options.signal }),
    });
    const key = `${timeoutMs} ${name}`;
    for (;;) {
      const idle = this.#idle.get(key);
      this.#idle.delete(key);
      const handle = idle?.isOpen ? idle : await this.#open(name, timeoutMs, rest);
      const { lockLease } = stateOf(handle);
      const how = { ...rest(), exclusive: options.shared !== true };
      try {
        const grant = await (waits
          ? handle.lock(LOCKED_BYTE, how)
          : handle.tryLockWithToken(LOCKED_BYTE, how));
        if (grant === null) {
          this.#keep(key, name, handle);
          return null;
        }
        if (lockLease.isHeld && lockLease.leftMs > 0) return this.#granted(key, name, handle, grant.token);
      } catch (error) {
        // A waiter that was cut off for its timeout has lost its place, and no more.
        if (stateOf(handle).status !== "lost" || !HANDLE_GONE.has(HoldfastError.from(error).code)) {
          void discard(handle);
          throw error;
        }
      }
      void discard(handle);
    }
  }

  /** The session ends, and with it every lock that the program has not released. */
  end(): void {
    const error = new HoldfastError(ErrorCode.CANCELLED, "the session was closed");
    for (const handle of this.#held) stateOf(handle).lockLease.lose(error);
  }

  #granted(key: string, name: string, handle: Handle, token: number): NamedLock {
    const { lockLease } = stateOf(handle);
    let released: Promise<void> | null = null;
    this.#held.add(handle);
    const release = () => (released ??= this.#release(key, name, handle));
    return {
      name,
      token,
      lost: lockLease.lost,
      leftMs: () => (released === null ? lockLease.leftMs : 0),
      release,
      [Symbol.asyncDispose]: release,
    };
  }

  async #release(key: string, name: string, handle: Handle): Promise<void> {
    const { lockLease } = stateOf(handle);
    this.#held.delete(handle);
    if (wasLost(handle)) return void discard(handle);
    const deadlineMs = Math.min(lockLease.leftMs, this.#engine.settings.deadlineMs);
    lockLease.renewSignal();
    await handle.unlock(LOCKED_BYTE, { deadlineMs }).then(
      () => this.#keep(key, name, handle),
      () => void discard(handle),
    );
  }

  /** A file that the program has named itself may be renamed or deleted, so only the files of names stay open. */
  #keep(key: string, name: string, handle: Handle): void {
    if (isFile(name) || this.#idle.has(key)) return void discard(handle);
    this.#idle.set(key, handle);
    for (const [oldest, each] of this.#idle) {
      if (this.#idle.size <= IDLE_MAX) return;
      this.#idle.delete(oldest);
      void discard(each);
    }
  }

  async #open(name: string, timeoutMs: number, rest: () => CallOptions): Promise<Handle> {
    const engine = this.#engine;
    for (let tries = 1; ; tries++) {
      const { share, path } = isFile(name)
        ? parsePath(name)
        : { path: lockPath(name), share: await this.#share(rest()) };
      const createGuid = engine.runtime.random.bytes(limits.guidBytes);
      const closeMyOrphans = engine.settings.identity !== "";
      const open = { ...lockOpen(share, path, !isFile(name)), createGuid, timeoutMs, closeMyOrphans };
      try {
        const opened = (await this.#call({ open }, rest())).open ?? {};
        const state = new HandleState(opened, { share, path, createGuid, kind: open.kind ?? 0 }, engine);
        engine.addHandle(state);
        return new Handle(state, opened);
      } catch (thrown) {
        const { code } = HoldfastError.from(thrown);
        if (tries === SHARE_TRIES) throw thrown;
        if (code === ErrorCode.PRECONDITION_FAILED) await sleep(engine.runtime.scheduler, SHARE_PAUSE_MS);
        else if (code === ErrorCode.OBJECT_PATH_NOT_FOUND && parentOf(path) === LOCKS_DIRECTORY)
          await this.#makeDirectory(share, rest());
        else throw thrown;
      }
    }
  }

  async #share(options: CallOptions): Promise<string> {
    const { done } = await this.#engine.call({
      body: { ping: { lockShare: true } },
      mutating: false,
      options,
    });
    const share = done?.lockShare || this.#engine.info?.shares?.toSorted()[0];
    if (share !== undefined) return share;
    throw new HoldfastError(ErrorCode.UNKNOWN_SHARE, "the cluster has no share to hold the lock file", {
      next: "add a share, or update all nodes",
    });
  }

  async #makeDirectory(share: string, options: CallOptions): Promise<void> {
    await this.#call({ makeDirectory: { share, path: LOCKS_DIRECTORY } }, options).catch(
      (thrown: unknown) => {
        if (HoldfastError.from(thrown).code !== ErrorCode.OBJECT_NAME_COLLISION) throw thrown;
      },
    );
  }

  #call(body: v1.IFileRequest, options: CallOptions): Promise<v1.IFileResponse> {
    return this.#engine.call({ body, mutating: true, options });
  }
}

const HANDLE_GONE: ReadonlySet<ErrorCode> = new Set([ErrorCode.FILE_CLOSED, ErrorCode.FILE_FORCED_CLOSED]);

function isFile(name: string): boolean {
  return /^[^:/]+:/.test(name);
}

function wasLost(handle: Handle): boolean {
  const { lockLease } = stateOf(handle);
  lockLease.check();
  return lockLease.isLost;
}

/** The close ends whatever the handle still holds or waits for, as soon as a node is reached. */
async function discard(handle: Handle): Promise<void> {
  await handle.close(NO_DEADLINE).catch(() => undefined);
}

function checkedTimeout(timeoutMs: number | undefined): number | undefined {
  const [min, max] = [limits.sessionTimeoutMsMin, limits.handleTimeoutMsMax];
  if (timeoutMs === undefined) return undefined;
  if (timeoutMs >= min && timeoutMs <= max) return Math.round(timeoutMs);
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `timeoutMs is ${timeoutMs}: a number from ${min} to ${max}`,
  );
}
