import type { Decoded } from "../../wire/decoded.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";

/** What an effect did, as it is recorded and answered. */
export interface EffectOutcome {
  /** Identity of the file that the effect made or worked on; empty when it is gone. */
  readonly fileId: string;
  readonly size: number;
  readonly directory: boolean;
  readonly createAction?: v1.CreateAction;
  /** Of an append that stands elsewhere than its intent says: an earlier attempt has put it there. */
  readonly offset?: number;
}

/** Nothing of the effect is left; but storage may still carry out late what a former owner had handed to it. */
export class TakenBack extends HoldfastError {}

/**
 * What an error says of the thing that failed. "recorded": it is final, nothing is left to do. "maybe": how far
 * it came on the storage is unknown, and has to be found out. "again": the log may not have the command, which may be sent again.
 */
export type Fate = "recorded" | "maybe" | "again";

const NOT_RECORDED: Partial<Record<ErrorCode, Fate>> = {
  [ErrorCode.STORAGE_FAILED]: "maybe",
  [ErrorCode.LEASE_LOST]: "maybe",
  [ErrorCode.NOT_OWNER]: "maybe",
  [ErrorCode.INTERNAL]: "maybe",
  [ErrorCode.UNKNOWN_SHARE]: "maybe",
  [ErrorCode.SHARE_UNAVAILABLE]: "maybe",
  [ErrorCode.OUTCOME_UNKNOWN]: "again",
  [ErrorCode.NO_QUORUM]: "again",
  [ErrorCode.NOT_LEADER]: "again",
  [ErrorCode.OVERLOADED]: "again",
  [ErrorCode.DEADLINE_EXCEEDED]: "again",
  [ErrorCode.STOPPING]: "again",
};

/** The fate of what ended with this error. */
export function fateOf(thrown: unknown): Fate {
  if (!(thrown instanceof HoldfastError)) return "maybe";
  // From a system call it tells of a stale descriptor or a lost mount, not of the file.
  if (thrown.code === ErrorCode.FILE_NOT_AVAILABLE && errnoOf(thrown.cause) !== "") return "maybe";
  return NOT_RECORDED[thrown.code] ?? "recorded";
}

/** What a caller is told then: the same request, sent again, gets the outcome once it is known. */
export function outcomeOpen(path: string, why: unknown): HoldfastError {
  const { message } = HoldfastError.from(why);
  return new HoldfastError(
    ErrorCode.OUTCOME_UNKNOWN,
    `${path}: it is not known yet whether it was done: ${message}`,
    { retryAfterMs: 50, cause: why },
  );
}

/** For steps from which there is no way back: where storage rejects one, the outcome is open. */
export async function orNobodyKnows<T>(effect: Effect, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (fateOf(error) !== "recorded") throw error;
    throw outcomeOpen(effect.path, error);
  }
}

/**
 * How an effect is run: for the first time, or after it was found pending, at an unknown point. "unsynced": for the first time, and
 * for a handle that does not outlive its node; what was made is fsynced by a write that asks for it, or by a flush.
 */
export type EffectRun = "first" | "unsynced" | "resolve";

/** The fields of an effect record, with the defaults that protobuf leaves out. */
export type Effect = Readonly<Decoded<v1.IEffectRecord>>;

/** The reply to the call behind an effect, once it is done; what is recorded as its outcome. */
export function effectReply(effect: v1.IEffectRecord): Omit<v1.IFileResponse, "id"> {
  if (effect.kind !== v1.EffectKind.EFFECT_APPEND) return { done: {} };
  return { write: { written: effect.length ?? 0, offset: effect.offset ?? 0 } };
}
