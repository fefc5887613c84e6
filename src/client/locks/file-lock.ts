import type { Timer } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { LOCKED_BYTE } from "../../wire/named-locks.js";
import type { CallOptions } from "../connection/call.js";
import type { SessionEngine } from "../files/engine.js";
import { Handle, stateOf } from "../files/handle.js";
import { HandleState } from "../files/handle-state.js";
import type { LockHeld, LockWanted } from "./lock-call.js";
import { parsePath } from "../files/paths.js";

const OPEN_PAUSE_MS = 100;
const HANDLE_GONE: ReadonlySet<ErrorCode> = new Set([ErrorCode.FILE_CLOSED, ErrorCode.FILE_FORCED_CLOSED]);
/** `puts_only` makes the handle persistent on every share. */
const LOCK_OPEN: v1.IOpenRequest = {
  desiredAccess: access.readData | access.writeData | access.readAttributes,
  shareMode: { read: true, write: true, delete: true },
  disposition: v1.Disposition.OPEN_IF,
  putsOnly: true,
  locksOnly: true,
};

/** Locks on the first byte of a file that a program names. */
export class FileLocks {
  readonly #engine: SessionEngine;
  /** The handles whose locks are lost, each with the timer that closes it. */
  readonly #lost = new Map<Handle, Timer>();
  #isStopped = false;

  constructor(engine: SessionEngine) {
    this.#engine = engine;
  }

  async take(wanted: LockWanted): Promise<LockHeld | null> {
    for (;;) {
      const handle = await this.#open(wanted);
      if (handle === null) return null;
      const { lockLease: lease } = stateOf(handle);
      const how = { ...this.#rest(wanted), exclusive: !wanted.shared };
      try {
        const grant = await (wanted.waits
          ? handle.lock(LOCKED_BYTE, how)
          : handle.tryLockWithToken(LOCKED_BYTE, how));
        if (grant === null) {
          void discard(handle);
          return null;
        }
        if (lease.isHeld && lease.leftMs > 0)
          return {
            token: grant.token,
            holding: lease.holding,
            onLost: () => this.#closeLater(handle, lease.timeoutMs),
            release: () => this.#release(handle),
          };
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

  #rest({ untilMs, signal }: LockWanted): CallOptions {
    const deadlineMs = Math.max(1, untilMs - this.#engine.runtime.clock.monotonicMs());
    return { deadlineMs, ...(signal && { signal }) };
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#lost.values()) timer.cancel();
    this.#lost.clear();
  }

  /** The session would keep the handle, and with it the lock. The program has one timeout to stop. */
  #closeLater(handle: Handle, timeoutMs: number): void {
    if (this.#isStopped) return;
    const close = () => void this.#release(handle);
    this.#lost.set(handle, this.#engine.runtime.scheduler.after(timeoutMs, close));
  }

  async #release(handle: Handle): Promise<void> {
    const { lockLease } = stateOf(handle);
    this.#lost.get(handle)?.cancel();
    this.#lost.delete(handle);
    if (lockLease.leftMs > 0) {
      const deadlineMs = Math.min(lockLease.leftMs, this.#engine.settings.deadlineMs);
      await handle.unlock(LOCKED_BYTE, { deadlineMs }).catch(() => undefined);
    }
    void discard(handle);
  }

  /** Null: another client's share mode keeps the open out, and the call was not to wait. */
  async #open(wanted: LockWanted): Promise<Handle | null> {
    const { clock, scheduler } = this.#engine.runtime;
    for (;;) {
      try {
        return await this.#openFile(wanted);
      } catch (thrown) {
        const { code, message } = HoldfastError.from(thrown);
        if (code !== ErrorCode.SHARING_VIOLATION) throw thrown;
        if (!wanted.waits) return null;
        if (clock.monotonicMs() + OPEN_PAUSE_MS >= wanted.untilMs)
          throw new HoldfastError(
            ErrorCode.DEADLINE_EXCEEDED,
            `the deadline passed while waiting: ${message}`,
          );
        await sleep(scheduler, OPEN_PAUSE_MS);
      }
    }
  }

  async #openFile(wanted: LockWanted): Promise<Handle> {
    const engine = this.#engine;
    const createGuid = engine.runtime.random.bytes(limits.guidBytes);
    const origin = { ...parsePath(wanted.name), createGuid, kind: v1.HandleKind.PERSISTENT };
    const closeMyOrphans = engine.settings.identity !== "";
    const open = { ...LOCK_OPEN, ...origin, timeoutMs: wanted.timeoutMs, closeMyOrphans };
    const response = await engine.call({ body: { open }, mutating: true, options: this.#rest(wanted) });
    const opened = response.open ?? {};
    const state = new HandleState(opened, origin, engine);
    engine.addHandle(state);
    return new Handle(state, opened);
  }
}

/** The close ends whatever the handle still holds or waits for, as soon as a node is reached. */
async function discard(handle: Handle): Promise<void> {
  await handle.close({ deadlineMs: Number.POSITIVE_INFINITY }).catch(() => undefined);
}
