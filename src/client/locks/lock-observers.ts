import type { Runtime } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { LockObservation } from "../../wire/lock-observation.js";
import { parseLockName } from "../../wire/named-locks.js";
import { checkedDeadline, checkOptions } from "../connection/arguments.js";
import type { LockLink } from "./lock-link.js";

const ATTEMPT_MS = 1_500;
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The holder of a named lock, as an observer sees it. */
export interface LockHolder {
  /** What the holder has passed to `lock`; empty if it has passed nothing. */
  readonly value: string;
  readonly token: number;
}

/** How to observe a named lock. */
export interface ObserveOptions {
  /** After so long without a node that has a quorum, the iteration throws NO_QUORUM. Default: that of the session. */
  readonly deadlineMs?: number;
  /** Ends the iteration when it fires. */
  readonly signal?: AbortSignal;
}

/** The observers of a session. */
export class LockObservers {
  readonly #all = new Map<number, LockObservation>();
  #lastId = 0;
  #isClosed = false;

  constructor(
    private readonly link: LockLink,
    private readonly runtime: Runtime,
    private readonly deadlineMs: number,
  ) {}

  async *observe(name: string, options: ObserveOptions): AsyncGenerator<LockHolder | null> {
    parseLockName(name);
    checkOptions(options, ["deadlineMs", "signal"]);
    const { signal, deadlineMs = this.deadlineMs } = options;
    checkedDeadline(deadlineMs);
    if (this.#isClosed) throw new HoldfastError(ErrorCode.CANCELLED, "the session was closed");
    if (signal?.aborted) return;
    const observer = ++this.#lastId;
    const observation = new LockObservation(this.runtime);
    const end = () => observation.end();
    this.#all.set(observer, observation);
    signal?.addEventListener("abort", end);
    try {
      const look = () => this.#look({ name, observer }, observation, deadlineMs);
      for await (const { token, value } of observation.changes(look))
        yield token ? { value: value ?? "", token } : null;
    } finally {
      end();
      signal?.removeEventListener("abort", end);
      this.#all.delete(observer);
      this.link.tell({ observeNamedLock: { observer, stop: true } });
    }
  }

  noticed(observer: number, view: v1.ILockView): void {
    this.#all.get(observer)?.heard(view);
  }

  linkLost(): void {
    for (const observation of this.#all.values()) observation.lookAgain();
  }

  close(): void {
    this.#isClosed = true;
    for (const observation of this.#all.values()) observation.end();
  }

  async #look(
    observeNamedLock: v1.IObserveNamedLock,
    observation: LockObservation,
    deadlineMs: number,
  ): Promise<v1.ILockView | null> {
    const call = { body: { observeNamedLock }, attemptMs: ATTEMPT_MS, isWanted: () => !observation.isOver };
    const limitMs = Math.min(deadlineMs, TIMER_MS_MAX);
    const responded = await within(this.runtime.scheduler, limitMs, this.link.call(call));
    if (responded !== "late") return responded?.response.lockView ?? null;
    const cause = this.link.lastError;
    const text = `no node with a quorum has said for ${deadlineMs} ms who has lock ${observeNamedLock.name}`;
    throw new HoldfastError(ErrorCode.NO_QUORUM, `${text}${cause ? `: ${cause.message}` : ""}`, {
      next: "count on no holder, and observe it again",
    });
  }
}
