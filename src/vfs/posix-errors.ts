import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { errnoOf } from "../wire/errno.js";

const CODES: Record<string, ErrorCode> = {
  ENOENT: ErrorCode.OBJECT_NAME_NOT_FOUND,
  EEXIST: ErrorCode.OBJECT_NAME_COLLISION,
  ENOTDIR: ErrorCode.NOT_A_DIRECTORY,
  EISDIR: ErrorCode.FILE_IS_A_DIRECTORY,
  ENOTEMPTY: ErrorCode.DIRECTORY_NOT_EMPTY,
  ELOOP: ErrorCode.ACCESS_DENIED,
  EACCES: ErrorCode.ACCESS_DENIED,
  EPERM: ErrorCode.ACCESS_DENIED,
  EROFS: ErrorCode.ACCESS_DENIED,
  ETXTBSY: ErrorCode.SHARING_VIOLATION,
  EBUSY: ErrorCode.SHARING_VIOLATION,
  ENAMETOOLONG: ErrorCode.OBJECT_NAME_INVALID,
  EILSEQ: ErrorCode.OBJECT_NAME_INVALID,
  ENOSPC: ErrorCode.DISK_FULL,
  EDQUOT: ErrorCode.DISK_FULL,
  EFBIG: ErrorCode.LIMIT_EXCEEDED,
  EMFILE: ErrorCode.TOO_MANY_OPENED_FILES,
  ENFILE: ErrorCode.TOO_MANY_OPENED_FILES,
  EMLINK: ErrorCode.LIMIT_EXCEEDED,
  EXDEV: ErrorCode.NOT_SUPPORTED,
  EOPNOTSUPP: ErrorCode.NOT_SUPPORTED,
  ESTALE: ErrorCode.FILE_NOT_AVAILABLE,
  EINVAL: ErrorCode.INVALID_PARAMETER,
};

/** They share their file status with other causes, which programs tell apart. */
const NAMED: ReadonlySet<string> = new Set(["EDQUOT", "EFBIG", "EMLINK", "ENAMETOOLONG"]);

/** The words for the errnos that users meet most. */
const WORDS: Record<string, string> = {
  ENOENT: "no such file or directory",
  EEXIST: "already exists",
  ENOTDIR: "it is a file, not a directory",
  EISDIR: "it is a directory",
  ENOTEMPTY: "the directory is not empty",
  ENOSPC: "the share's storage is full (ENOSPC)",
};

/**
 * The connection to the storage is broken, which says nothing about the file: a FUSE server has ended
 * (ECONNABORTED, then ENOTCONN), Ceph has evicted the mount (ESHUTDOWN), a soft mount has given up.
 */
const DISCONNECTED: ReadonlySet<string> = new Set([
  "ENOTCONN",
  "ECONNABORTED",
  "ECONNREFUSED",
  "ECONNRESET",
  "ESHUTDOWN",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "ENETDOWN",
  "ENETUNREACH",
  "ETIMEDOUT",
]);

/** Errors that a file or a name accounts for, whatever the state of the mount. */
const OF_THE_FILE: ReadonlySet<string> = new Set([
  ...Object.keys(WORDS),
  "ELOOP",
  "ENAMETOOLONG",
  "ENOSPC",
  "EDQUOT",
  "EFBIG",
  "EMLINK",
  "EXDEV",
  "EOPNOTSUPP",
  "EMFILE",
  "ENFILE",
]);

/** Whether a file status stems from a broken connection to the storage. */
export function isDisconnected(error: HoldfastError): boolean {
  return DISCONNECTED.has(errnoOf(error.cause));
}

/** Whether a failed mount could be behind a file status. Each storage has its own errno for that, EACCES and EROFS among them. */
export function mayBeOfMount(error: HoldfastError): boolean {
  const errno = errnoOf(error.cause);
  return errno !== "" && !OF_THE_FILE.has(errno);
}

/** The descriptor never works again: its storage was mounted again, has lost its state, or is disconnected. */
export function isStale(thrown: unknown): boolean {
  const errno = errnoOf(thrown);
  return errno === "ESTALE" || errno === "EBADF" || errno === "EBADFD" || DISCONNECTED.has(errno);
}

/** On network storage a descriptor does not keep a file that another host removes or replaces. */
export function isGone(thrown: unknown): boolean {
  return errnoOf(thrown) === "ENOENT" || errnoOf(thrown) === "ESTALE";
}

/** What the operating system said, as a file status; `what` names the operation and the path for people. */
export function fileError(thrown: unknown, what: string): HoldfastError {
  if (thrown instanceof HoldfastError) return thrown;
  const errno = errnoOf(thrown);
  const code = CODES[errno] ?? (isStale(thrown) ? ErrorCode.LEASE_LOST : ErrorCode.STORAGE_FAILED);
  const reason = WORDS[errno] ?? (errno === "" ? String(thrown) : errno);
  return new HoldfastError(code, `${what}: ${reason}`, {
    cause: thrown,
    ...(NAMED.has(errno) ? { errno } : {}),
  });
}

/** A path as people read it in a rejection. */
export function placeOf(path: string): string {
  return path || "the share's root";
}
