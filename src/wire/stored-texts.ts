/**
 * The one place that reads a fact from a text of src/state. Those texts are a stored format, not wording: the same log must give
 * the same bytes in every release, and the logs and records of releases have no field for these facts. Each pattern is anchored
 * at words that no name can stand in for.
 */
import { ErrorCode, type HoldfastError } from "./errors.js";

type Rejection = Pick<HoldfastError, "code" | "message">;

/** The state names a file `share:path`. Every other layer puts a slash before a path. */
const IN_USE = /^[^:/]+:(?!\/).*( is open|: files below are open| is marked for deletion)$/s;

/** Windows has one status for a rename that open files are in the way of, and for a lack of rights. True for the former. */
export function isInUse({ code, message }: Rejection): boolean {
  return code === ErrorCode.ACCESS_DENIED && IN_USE.test(message);
}

/** Whether open files below this directory are what a request was rejected for. */
export function hasOpenFilesBelow({ message }: Rejection, share: string, path: string): boolean {
  return message === `${share}:${path}: files below are open`;
}

/** The beginning of the id of the handle that a sharing violation names, in hex. */
export function handleInTheWay({ message }: Rejection): string | undefined {
  return /\(handle (\w+)\)$/.exec(message)?.[1];
}

/** The node of a `node-left` event, which has no record any more. */
export function removedNode(text: string): string | undefined {
  return /^node (\S+) was removed$/.exec(text)?.[1];
}

const EVICTED = "evicted ";

/** The reason that a failover's record gets when a built-in fence has evicted these mounts. */
export const evictionReason = (mounts: string): string => EVICTED + mounts;

export const isEviction = ({ reason }: { readonly reason: string }): boolean => reason.startsWith(EVICTED);

/** The kind of the record of a lost quorum. */
export const OUTAGE = "outage";
