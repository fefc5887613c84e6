import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { usageError } from "./usage-error.js";

/** The id of a session as `--session` has it; left out: 0, which means none in a request. */
export function sessionId(text: string | undefined): number {
  if (text === undefined) return 0;
  if (!/^\d{1,16}$/.test(text) || !Number.isSafeInteger(Number(text)))
    throw usageError(`--session ${text} is not a session id`, "holdfast sessions");
  if (Number(text) > 0) return Number(text);
  throw new HoldfastError(ErrorCode.UNKNOWN_SESSION, "there is no session 0", { next: "holdfast sessions" });
}
