import { ErrorCode, HoldfastError } from "./errors.js";

/** Candidates that an ambiguous word names in its error. */
const NAMED = 5;

/** A beginning of an id that several have: which they are. */
export function ambiguous(noun: string, text: string, found: readonly string[], next: string): HoldfastError {
  const some = `${found.slice(0, NAMED).join(", ")}${found.length > NAMED ? ", ..." : ""}`;
  return new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `${noun} that begin with ${text}: ${some}; more of the id is needed`,
    { next },
  );
}

/** A name that no node or member has: which there are. */
export function unknownName(noun: "node" | "member", name: string, known: readonly string[]): HoldfastError {
  const code = noun === "node" ? ErrorCode.UNKNOWN_NODE : ErrorCode.UNKNOWN_MEMBER;
  const text = `there is no ${noun} ${name}; known are ${known.join(", ") || "none"}`;
  return new HoldfastError(code, text, { next: `holdfast ${noun}s` });
}
