import {
  COMMIT_WITHIN_LOG,
  COMMITTED_HERE_ALONE,
  COMMITTED_UNKNOWN_TO_LEADER,
  InvariantError,
} from "../raft/index.js";
import { REBUILD_FROM_PEERS, StorageError, type StorageTrouble } from "../storage/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { NodeConfig } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";

const EXIT_OF: Readonly<Record<StorageTrouble, number>> = {
  damaged: NODE_EXIT.dataDamaged,
  inUse: NODE_EXIT.dataInUse,
  unusable: NODE_EXIT.dataUnwritable,
  short: NODE_EXIT.failed,
  failed: NODE_EXIT.diskFailed,
};

/** The exit code and the one line for a database that cannot be opened. */
export function storageExit(directory: string, thrown: unknown): Error {
  if (!(thrown instanceof HoldfastError)) {
    return thrown instanceof Error ? thrown : new Error(String(thrown));
  }
  const next = thrown.extras.next ?? "check the directory and the log beside it";
  const exitCode = thrown instanceof StorageError ? EXIT_OF[thrown.trouble] : NODE_EXIT.dataDamaged;
  const message = thrown.message.includes(directory) ? thrown.message : `${directory}: ${thrown.message}`;
  return new NodeExitError(exitCode, message, next, thrown);
}

/**
 * The same for what is thrown while an opened database is loaded: log and state are read there, so most damage shows
 * only then. It is as final as damage at opening, where a start again would be of no use; so is state of a newer version.
 */
export function loadExit(directory: string, thrown: unknown): Error {
  if (thrown instanceof StorageError || isNewer(thrown)) return storageExit(directory, thrown);
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

// What a newer program wrote stays unreadable, however often this one is started.
function isNewer(thrown: unknown): boolean {
  return thrown instanceof HoldfastError && thrown.code === ErrorCode.UNSUPPORTED_VERSION;
}

/** The peers know this member by another disk: it has forgotten its votes and may not take part under its old identity. */
export function rejectedExit(name: string, directory: string, rejection: HoldfastError): NodeExitError {
  return new NodeExitError(
    NODE_EXIT.dataDamaged,
    `${name} is rejected by its peers, data directory ${directory}: ${rejection.message}`,
    (rejection.extras.next ?? REBUILD_FROM_PEERS).replace("NAME", name),
    rejection,
  );
}

/**
 * The leader counts on entries that this disk acknowledged and does not have: an older copy of the directory was put back, or
 * the disk lost writes that it had called durable. Started again it would vote with less than it promised, as soon as a
 * leader comes that does not remember; so it ends like any other damage.
 */
function rolledBackExit(name: string, directory: string, broken: InvariantError): NodeExitError {
  return new NodeExitError(
    NODE_EXIT.dataDamaged,
    `${directory}: the log ends at ${broken.right}, and the leader has its acknowledgement up to ${broken.left}: ` +
      "an older copy was restored, or the disk lost writes",
    REBUILD_FROM_PEERS.replace("NAME", name),
    broken,
  );
}

/** What an operator does when a majority has forgotten what it had acknowledged. */
const OLDER_MAJORITY =
  'stop all nodes, keep their data directories, and restore the newest copy of each before they restart; without one see "Older copies" in docs/operating/recovery.md';

/** Two histories, both of them committed: only a majority of older copies can have made the second one. */
function olderMajorityExit(name: string, directory: string, broken: InvariantError): NodeExitError {
  const { invariant, left, right } = broken;
  const what =
    invariant === COMMITTED_UNKNOWN_TO_LEADER
      ? `${name} leads with a log that ends at ${right}, and another member has committed up to ${left}: `
      : `entry ${left} is committed here and another one at the leader, which has committed more: `;
  return new NodeExitError(
    NODE_EXIT.dataDamaged,
    `${directory}: ${what}older copies of the data directories of a majority were restored`,
    OLDER_MAJORITY,
    broken,
  );
}

/** A running replica that cannot go on, by the code that it ended with. */
export function replicaExit(reason: string, exitCode: number, next?: string): NodeExitError {
  const usual: Readonly<Record<number, string>> = {
    [NODE_EXIT.diskFailed]: "check the disk, then start the node again",
    [NODE_EXIT.dataDamaged]: REBUILD_FROM_PEERS,
  };
  return new NodeExitError(exitCode, reason, next ?? usual[exitCode] ?? "see the node's log");
}

/** The end of a node by an exception that was not caught: a bug, but for what only a disk can have done. */
export function crashExit(
  error: Error,
  config: Pick<NodeConfig, "name" | "data"> | undefined,
): NodeExitError {
  if (config !== undefined && error instanceof InvariantError) {
    const { name, data } = config;
    if (error.invariant === COMMIT_WITHIN_LOG) return rolledBackExit(name, data, error);
    if (error.invariant === COMMITTED_UNKNOWN_TO_LEADER || error.invariant === COMMITTED_HERE_ALONE)
      return olderMajorityExit(name, data, error);
  }
  const next = "see the node's log and report it";
  return new NodeExitError(NODE_EXIT.internal, `broken invariant: ${firstLine(error.message)}`, next, error);
}

function firstLine(text: string): string {
  return text.split("\n")[0] ?? "";
}
