import type { Random } from "../../runtime/api.js";
import { classOf, ErrorCode, hasTrait } from "../../wire/errors.js";

/**
 * What the library does about an error answer by itself (semantics.md G).
 *
 * - `settle`: the caller gets it.
 * - `again`: the same call under the same id, here, after a pause, marked as a repeat. It uses up nothing.
 * - `again-new`: the call was rejected for the moment; asked again later under a new id.
 * - `elsewhere`: this node is the wrong one: find the right one, then send again under the same id.
 * - `reclaim`: the handle's volatile id may be out of date: reconnect the handle once, then send again.
 */
export type Reaction = "settle" | "again" | "again-new" | "elsewhere" | "reclaim";

/** Where the reaction is another than its class suggests. */
const REACTIONS = new Map<ErrorCode, Reaction>([
  [ErrorCode.DEADLINE_EXCEEDED, "settle"],
  [ErrorCode.FILE_NOT_AVAILABLE, "again-new"],
  [ErrorCode.NOT_OWNER, "elsewhere"],
  [ErrorCode.STALE_EPOCH, "elsewhere"],
  [ErrorCode.STOPPING, "elsewhere"],
  // The caller has not cancelled it: this stream was superseded, or its node gave up what waited on it.
  [ErrorCode.CANCELLED, "elsewhere"],
  [ErrorCode.USER_SESSION_DELETED, "elsewhere"],
  [ErrorCode.UNKNOWN_SESSION, "elsewhere"],
  [ErrorCode.FILE_CLOSED, "reclaim"],
]);

/** The library's reaction to an error response. */
export function reactionTo(code: ErrorCode): Reaction {
  return REACTIONS.get(code) ?? (classOf(code) === "final" ? "settle" : "again");
}

/** Codes by which a node says that it cannot serve sessions now; when they last, another node is tried. */
export function nodeIsUnwell(code: ErrorCode): boolean {
  return code === ErrorCode.LEASE_LOST || code === ErrorCode.NOT_READY || code === ErrorCode.NO_QUORUM;
}

/** The session itself is gone: resuming it anywhere is pointless. */
export function sessionIsGone(code: ErrorCode): boolean {
  return code === ErrorCode.UNKNOWN_SESSION || code === ErrorCode.USER_SESSION_DELETED;
}

/** Trying this step at another node or later cannot help: the caller has to change something. */
export function isFatal(code: ErrorCode): boolean {
  return hasTrait(code, "everywhere");
}

/**
 * The same for the opening of a session: the leader has no room for a new one, whichever node passes the call on. A
 * caller told at once can do something about it; one that waits out its deadline learns the same ten seconds later.
 */
export function rejectsOpen(code: ErrorCode): boolean {
  return isFatal(code) || code === ErrorCode.DISK_FULL;
}

/** Growing pauses with jitter, so that many clients that lost the same node do not come back in step. */
export class Backoff {
  readonly #random: Random;
  readonly #firstMs: number;
  readonly #maxMs: number;
  #nextMs: number;

  constructor(random: Random, firstMs: number, maxMs: number) {
    this.#random = random;
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
    this.#nextMs = firstMs;
  }

  /** The next pause in ms: uniform between half of the present step and all of it. */
  next(): number {
    const stepMs = this.#nextMs;
    this.#nextMs = Math.min(this.#maxMs, stepMs * 2);
    return stepMs / 2 + this.#random.below(Math.max(1, Math.ceil(stepMs / 2)));
  }

  reset(): void {
    this.#nextMs = this.#firstMs;
  }
}
