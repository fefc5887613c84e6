import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { BadXdr, type XdrWriter } from "./xdr.js";

export const NFS4_OK = 0;

/** nfsstat4 (RFC 8881, 15.1), without the prefix NFS4ERR_. */
export const Status = {
  PERM: 1,
  NOENT: 2,
  IO: 5,
  NXIO: 6,
  ACCESS: 13,
  EXIST: 17,
  XDEV: 18,
  NOTDIR: 20,
  ISDIR: 21,
  INVAL: 22,
  FBIG: 27,
  NOSPC: 28,
  ROFS: 30,
  MLINK: 31,
  NAMETOOLONG: 63,
  NOTEMPTY: 66,
  DQUOT: 69,
  STALE: 70,
  BADHANDLE: 10001,
  BAD_COOKIE: 10003,
  NOTSUPP: 10004,
  TOOSMALL: 10005,
  SERVERFAULT: 10006,
  DELAY: 10008,
  SAME: 10009,
  DENIED: 10010,
  LOCKED: 10012,
  SHARE_DENIED: 10015,
  NOFILEHANDLE: 10020,
  MINOR_VERS_MISMATCH: 10021,
  STALE_CLIENTID: 10022,
  OLD_STATEID: 10024,
  BAD_STATEID: 10025,
  NOT_SAME: 10027,
  SYMLINK: 10029,
  ATTRNOTSUPP: 10032,
  NO_GRACE: 10033,
  BADXDR: 10036,
  LOCKS_HELD: 10037,
  OPENMODE: 10038,
  BADOWNER: 10039,
  BADNAME: 10041,
  OP_ILLEGAL: 10044,
  FILE_OPEN: 10046,
  BADSESSION: 10052,
  BADSLOT: 10053,
  COMPLETE_ALREADY: 10054,
  SEQ_MISORDERED: 10063,
  SEQUENCE_POS: 10064,
  REQ_TOO_BIG: 10065,
  REP_TOO_BIG: 10066,
  REP_TOO_BIG_TO_CACHE: 10067,
  RETRY_UNCACHED_REP: 10068,
  TOO_MANY_OPS: 10070,
  OP_NOT_IN_SESSION: 10071,
  CLIENTID_BUSY: 10074,
  NOT_ONLY_OP: 10081,
  WRONG_TYPE: 10083,
  DELEG_REVOKED: 10087,
  UNION_NOTSUPP: 10090,
} as const;

export type StatusName = keyof typeof Status;

/** The result of an operation that has failed. */
export class NfsError extends Error {
  constructor(
    readonly status: StatusName,
    /** Writes what follows the status. */
    readonly body?: (result: XdrWriter) => void,
  ) {
    super(`NFS4ERR_${status}`);
  }
}

/** Where an operation has another status for an error of the file node. */
export type Statuses = Partial<Record<keyof typeof ErrorCode, StatusName>>;

const STATUSES: Statuses = {
  INVALID_ARGUMENT: "INVAL",
  INVALID_PARAMETER: "INVAL",
  INVALID_LOCK_RANGE: "INVAL",
  OBJECT_NAME_INVALID: "INVAL",
  LIMIT_EXCEEDED: "NOSPC",
  TOO_MANY_OPENED_FILES: "NOSPC",
  DISK_FULL: "NOSPC",
  PERMISSION_DENIED: "ACCESS",
  ACCESS_DENIED: "ACCESS",
  CANNOT_DELETE: "ACCESS",
  // The name stays until a client of another protocol closes the file.
  DELETE_PENDING: "ACCESS",
  // It is exported, but this node does not serve it yet.
  UNKNOWN_SHARE: "DELAY",
  // The slot's former call still waits, and its client has given it up.
  SEQUENCE_MISORDERED: "DELAY",
  STALE_FILE_ID: "STALE",
  STORAGE_FAILED: "IO",
  // A delegation is being recalled, or a client of another protocol is away and holds the file. Nothing was done.
  FILE_NOT_AVAILABLE: "DELAY",
  FILE_CLOSED: "BAD_STATEID",
  UNKNOWN_HANDLE: "BAD_STATEID",
  OBJECT_NAME_NOT_FOUND: "NOENT",
  OBJECT_PATH_NOT_FOUND: "NOENT",
  SHARING_VIOLATION: "SHARE_DENIED",
  FILE_LOCK_CONFLICT: "LOCKED",
  OBJECT_NAME_COLLISION: "EXIST",
  DIRECTORY_NOT_EMPTY: "NOTEMPTY",
  FILE_IS_A_DIRECTORY: "ISDIR",
  NOT_A_DIRECTORY: "NOTDIR",
  NOT_SUPPORTED: "NOTSUPP",
  NOT_SAME_DEVICE: "XDEV",
  MEDIA_WRITE_PROTECTED: "ROFS",
};

const BY_ERRNO: ReadonlyMap<string | undefined, StatusName> = new Map([
  ["EPERM", "PERM"],
  ["EDQUOT", "DQUOT"],
  ["EFBIG", "FBIG"],
  ["EMLINK", "MLINK"],
  ["ENAMETOOLONG", "NAMETOOLONG"],
]);

export function hasCode(thrown: unknown, code: ErrorCode): boolean {
  return thrown instanceof HoldfastError && thrown.code === code;
}

/** Null: it is a fault of the server. */
export function nfsErrorOf(thrown: unknown, own?: Statuses): NfsError | null {
  if (thrown instanceof NfsError) return thrown;
  if (thrown instanceof BadXdr) return new NfsError("BADXDR");
  if (!(thrown instanceof HoldfastError)) return null;
  const name = ErrorCode[thrown.code] as keyof typeof ErrorCode;
  const status = BY_ERRNO.get(thrown.extras.errno) ?? own?.[name] ?? STATUSES[name];
  return status === undefined ? null : new NfsError(status);
}
