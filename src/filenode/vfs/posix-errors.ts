import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { errnoOf } from "../../wire/errno.js";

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
  ENOTCONN: ErrorCode.FILE_NOT_AVAILABLE,
  EINVAL: ErrorCode.INVALID_PARAMETER,
};

/** What the system says when the caller has the wrong name, in the words of this program. */
const WORDS: Record<string, string> = {
  ENOENT: "nothing stands there",
  EEXIST: "something stands there",
  ENOTDIR: "it is a file and no folder",
  EISDIR: "it is a folder",
  ENOTEMPTY: "the folder is not empty",
};

/** A descriptor of storage that was mounted anew (ESTALE), or whose server process ended (ENOTCONN): it never works again. */
export function isStale(thrown: unknown): boolean {
  const errno = errnoOf(thrown);
  return errno === "ESTALE" || errno === "ENOTCONN";
}

/** What the operating system said, as a file status; `what` names the operation and the path for people. */
export function fileError(thrown: unknown, what: string): HoldfastError {
  if (thrown instanceof HoldfastError) return thrown;
  const errno = errnoOf(thrown);
  const code = CODES[errno] ?? ErrorCode.STORAGE_FAILED;
  const reason = WORDS[errno] ?? (errno === "" ? String(thrown) : errno);
  return new HoldfastError(code, `${what}: ${reason}`, { cause: thrown });
}

/** A path as people read it in a refusal. */
export function placeOf(path: string): string {
  return path || "the share's own folder";
}
