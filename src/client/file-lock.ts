import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { LOCKED_BYTE, LOCKS_DIRECTORY, lockFilePath, type LockName, lockOpen } from "../wire/named-locks.js";
import { parentOf } from "../wire/paths.js";
import type { CallOptions } from "./call.js";
import type { SessionEngine } from "./engine.js";
import { Handle, stateOf } from "./handle.js";
import { HandleState } from "./handle-state.js";
import type { LockHeld, LockWanted } from "./named-lock.js";
import { parsePath } from "./paths.js";

/** How often an open asks where the files of names are: another client may be the first to have that recorded. */
const OPEN_TRIES = 5;
const OPEN_PAUSE_MS = 100;
const HANDLE_GONE: ReadonlySet<ErrorCode> = new Set([ErrorCode.FILE_CLOSED, ErrorCode.FILE_FORCED_CLOSED]);

/** Locks on the first byte of a file: of one that a program names, and below cluster version 14 of a name's. */
export class FileLocks {
  readonly #engine: SessionEngine;

  constructor(engine: SessionEngine) {
    this.#engine = engine;
  }

  /** `lockName`: null for a file that the program has named. */
  async take(wanted: LockWanted, lockName: LockName | null): Promise<LockHeld | null> {
    for (;;) {
      const handle = await this.#open(wanted, lockName);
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
          return { token: grant.token, lease, release: () => this.#release(handle) };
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

  async #release(handle: Handle): Promise<void> {
    const { lockLease } = stateOf(handle);
    lockLease.check();
    if (!lockLease.isLost) {
      const deadlineMs = Math.min(lockLease.leftMs, this.#engine.settings.deadlineMs);
      lockLease.renewSignal();
      await handle.unlock(LOCKED_BYTE, { deadlineMs }).catch(() => undefined);
    }
    void discard(handle);
  }

  /** Null: another client's share mode keeps the open out, and the call was not to wait. */
  async #open(wanted: LockWanted, lockName: LockName | null): Promise<Handle | null> {
    const { clock, scheduler } = this.#engine.runtime;
    for (let tries = 1; ; ) {
      const { share, path } =
        lockName === null
          ? parsePath(wanted.name)
          : { path: lockFilePath(lockName.name), share: lockName.share || (await this.#share(wanted)) };
      try {
        return await this.#openFile(lockOpen(share, path, lockName?.share === ""), wanted);
      } catch (thrown) {
        const { code, message } = HoldfastError.from(thrown);
        if (code === ErrorCode.SHARING_VIOLATION) {
          if (!wanted.waits) return null;
          if (clock.monotonicMs() + OPEN_PAUSE_MS >= wanted.untilMs)
            throw new HoldfastError(
              ErrorCode.DEADLINE_EXCEEDED,
              `the deadline passed while waiting: ${message}`,
            );
          await sleep(scheduler, OPEN_PAUSE_MS);
        } else if (++tries > OPEN_TRIES) throw thrown;
        else if (code === ErrorCode.PRECONDITION_FAILED) await sleep(scheduler, OPEN_PAUSE_MS);
        else if (code === ErrorCode.OBJECT_PATH_NOT_FOUND && parentOf(path) === LOCKS_DIRECTORY)
          await this.#makeDirectory(share, wanted);
        else throw thrown;
      }
    }
  }

  async #openFile(file: v1.IOpenRequest, wanted: LockWanted): Promise<Handle> {
    const engine = this.#engine;
    const createGuid = engine.runtime.random.bytes(limits.guidBytes);
    const closeMyOrphans = engine.settings.identity !== "";
    const open = { ...file, createGuid, timeoutMs: wanted.timeoutMs, closeMyOrphans };
    const opened = (await this.#call({ open }, wanted)).open ?? {};
    const origin = { share: file.share ?? "", path: file.path ?? "", createGuid, kind: file.kind ?? 0 };
    const state = new HandleState(opened, origin, engine);
    engine.addHandle(state);
    return new Handle(state, opened);
  }

  async #share(wanted: LockWanted): Promise<string> {
    const body = { ping: { lockShare: true } };
    const { done } = await this.#engine.call({ body, mutating: false, options: this.#rest(wanted) });
    const share = done?.lockShare || this.#engine.info?.shares?.toSorted()[0];
    if (share !== undefined) return share;
    throw new HoldfastError(ErrorCode.UNKNOWN_SHARE, "the cluster has no share to hold the lock file", {
      next: "update all nodes",
    });
  }

  async #makeDirectory(share: string, wanted: LockWanted): Promise<void> {
    await this.#call({ makeDirectory: { share, path: LOCKS_DIRECTORY } }, wanted).catch((thrown: unknown) => {
      if (HoldfastError.from(thrown).code !== ErrorCode.OBJECT_NAME_COLLISION) throw thrown;
    });
  }

  #call(body: v1.IFileRequest, wanted: LockWanted): Promise<v1.IFileResponse> {
    return this.#engine.call({ body, mutating: true, options: this.#rest(wanted) });
  }
}

/** The close ends whatever the handle still holds or waits for, as soon as a node is reached. */
async function discard(handle: Handle): Promise<void> {
  await handle.close({ deadlineMs: Number.POSITIVE_INFINITY }).catch(() => undefined);
}
