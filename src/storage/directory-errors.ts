import { REBUILD_FROM_PEERS, StorageError, storageFailed, type StorageTrouble } from "./errors.js";
import { errnoOf } from "../wire/errno.js";
import { quoted } from "../wire/shell.js";

interface Reason {
  /** The system's names for it, and its words, which are all that RocksDB passes on. */
  readonly codes: readonly string[];
  readonly words: RegExp;
  readonly trouble: StorageTrouble;
  readonly message: (directory: string) => string;
  readonly next: (directory: string) => string;
}

/** What the system rejects, and what to do about it. None of it says anything against the data. */
const REASONS: readonly Reason[] = [
  {
    codes: ["EACCES", "EPERM"],
    words: /^(permission denied|operation not permitted)$/i,
    trouble: "unusable",
    message: (directory) => `data directory ${directory} may not be read or written by this user`,
    next: (directory) => `check the owner of everything in it: ls -la ${quoted(directory)}`,
  },
  {
    codes: ["ENOSPC"],
    words: /^no space left on device$/i,
    trouble: "unusable",
    message: (directory) => `no space left on the disk of data directory ${directory}`,
    next: (directory) =>
      `free some space: df -h ${quoted(directory)} shows the bytes, df -i ${quoted(directory)} the inodes`,
  },
  {
    codes: ["EDQUOT"],
    words: /^(dis[ck] )?quota exceeded$/i,
    trouble: "unusable",
    message: (directory) => `the disk quota is exceeded for data directory ${directory}`,
    next: () => "free some space, or raise the quota of the user that runs the node",
  },
  {
    codes: ["EROFS"],
    words: /^read-only file system$/i,
    trouble: "unusable",
    message: (directory) => `data directory ${directory} is on a read-only file system`,
    next: () => "find the cause (dmesg), and remount it read-write",
  },
  {
    codes: ["EMFILE"],
    words: /^(too many open files|no file descriptors available)$/i,
    trouble: "unusable",
    message: (directory) => `this process may not open enough files for data directory ${directory}`,
    next: () => "raise the limit: ulimit -n, or LimitNOFILE in the unit",
  },
  {
    codes: ["ENOLCK"],
    words: /^no locks available$/i,
    trouble: "unusable",
    message: (directory) => `the file system of data directory ${directory} does not support locks`,
    next: () => "put the data directory on a local disk",
  },
  {
    codes: ["ENOTDIR", "EEXIST"],
    words: /^(not a directory|file exists)$/i,
    trouble: "unusable",
    message: (directory) => `data directory ${directory} cannot be created: a file is in the way`,
    next: () => "choose another directory, or move the file",
  },
  {
    codes: ["ENFILE"],
    words: /^(too many open files in system|file table overflow)$/i,
    trouble: "short",
    message: (directory) => `too many files are open on this host to open data directory ${directory}`,
    next: () => "see who has them (lsof), then start the node again",
  },
  {
    codes: ["ENOMEM"],
    words: /^(cannot allocate memory|out of memory)$/i,
    trouble: "short",
    message: (directory) => `there is not enough memory to use data directory ${directory}`,
    next: () => "see who uses it (free -h), then start the node again",
  },
  {
    codes: ["EIO"],
    words: /^(input\/output error|i\/o error)$/i,
    trouble: "failed",
    message: (directory) => `the disk of data directory ${directory} reports errors`,
    next: () => "check the disk (dmesg, smartctl), then start the node again",
  },
];

/**
 * What RocksDB or the system says about a data directory, as a sentence that names the directory, the reason and the next step.
 * Paths are never searched for words: they may hold any.
 */
export function openError(directory: string, error: Error): StorageError {
  if (error instanceof StorageError) return error;
  const { message } = error;
  if (isLocked(message)) return inUse(directory, error);
  const reason = reasonOf(error);
  if (reason !== undefined)
    return new StorageError(reason.trouble, reason.message(directory), reason.next(directory), error);
  if (/^(Corruption|Not implemented|Invalid argument)/.test(message) || isMissing(error))
    return storageFailed(`data directory ${directory} is corrupt: ${message}`, REBUILD_FROM_PEERS, error);
  return storageFailed(
    `data directory ${directory} cannot be used: ${message}`,
    "check the disk (dmesg, smartctl), then start the node again",
    error,
  );
}

/** True when the disk, or a quota on it, is used up. */
export function isFull(error: Error): boolean {
  if (error instanceof StorageError) return error.cause instanceof Error && isFull(error.cause);
  const reason = reasonOf(error);
  return reason !== undefined && /ENOSPC|EDQUOT/.test(reason.codes.join());
}

/**
 * True when RocksDB could not write for want of space. Not when it says so of a sync: after a failed one it is not known which
 * of the earlier pages are on the disk, whatever the reason was (lesson L21).
 */
export function isOutOfSpace(error: Error): boolean {
  const { message } = error instanceof StorageError && error.cause instanceof Error ? error.cause : error;
  return isFull(error) && !/^IO error: (No space left on device: )?While f(data)?sync/i.test(message);
}

/** Two processes on one data directory would destroy it. */
export function inUse(directory: string, cause?: Error): StorageError {
  return new StorageError(
    "inUse",
    `data directory ${directory} is in use by another process`,
    "stop the other node that uses this directory, or give this node its own (--data)",
    cause,
  );
}

/** Another process, or this one, has the database open. */
function isLocked(message: string): boolean {
  return (
    message.startsWith("IO error: lock hold by current process") ||
    (message.startsWith("IO error: While lock file") &&
      systemWords(message) === "Resource temporarily unavailable")
  );
}

/** A file that the database counts on is not there. */
function isMissing(error: Error): boolean {
  return codeOf(error) === "ENOENT" || systemWords(error.message) === "No such file or directory";
}

function reasonOf(error: Error): Reason | undefined {
  const code = codeOf(error);
  const words = systemWords(error.message);
  return REASONS.find((reason) =>
    code === undefined ? reason.words.test(words) : reason.codes.includes(code),
  );
}

function codeOf(error: Error): string | undefined {
  return errnoOf(error) || undefined;
}

/** RocksDB ends its text with what the system said, behind the path. */
function systemWords(message: string): string {
  return message.slice(message.lastIndexOf(": ") + 2);
}
