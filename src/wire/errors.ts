import { v1 } from "./index.js";

/** Why a call did not do what was asked; see `common.proto`. */
export type ErrorCode = v1.ErrorCode;
/** The codes by name. */
export const ErrorCode = v1.ErrorCode;

/** What an error may carry besides code and message: everything that lets a caller go on by itself. */
export interface ErrorExtras {
  /** The next command or step to try. */
  readonly next?: string;
  readonly owner?: v1.INodeAddress;
  readonly epoch?: number;
  readonly leader?: v1.INodeAddress;
  readonly retryAfterMs?: number;
  readonly node?: string;
  readonly requestId?: string;
  /** With NOT_OWNER about a handle that moved alone: the session in which it is now. */
  readonly sessionId?: number;
  /** Where the code has several causes: EDQUOT, EFBIG, EMLINK or ENAMETOOLONG. */
  readonly errno?: string;
  readonly cause?: unknown;
}

/**
 * The one error type for operating errors: something that can happen to correct code. Broken invariants are
 * assertions and stop the process instead.
 */
export class HoldfastError extends Error {
  override readonly name = "HoldfastError";
  readonly code: ErrorCode;
  readonly extras: ErrorExtras;

  constructor(code: ErrorCode, message: string, extras: ErrorExtras = {}) {
    super(message, extras.cause === undefined ? undefined : { cause: extras.cause });
    this.code = code;
    this.extras = extras;
  }

  /** The code's name as it stands in the contract: "STALE_EPOCH". */
  get codeName(): string {
    return v1.ErrorCode[this.code] ?? String(this.code);
  }

  /** The wire form. */
  toDetail(): v1.IErrorDetail {
    return errorDetail(this.code, this.message, this.extras);
  }

  /** From the wire form. */
  static fromDetail(detail: v1.IErrorDetail): HoldfastError {
    return new this(detail.code ?? v1.ErrorCode.INTERNAL, detail.message ?? "", {
      ...(detail.next ? { next: detail.next } : {}),
      ...(detail.owner ? { owner: detail.owner } : {}),
      ...(detail.epoch ? { epoch: detail.epoch } : {}),
      ...(detail.leader ? { leader: detail.leader } : {}),
      ...(detail.retryAfterMs ? { retryAfterMs: detail.retryAfterMs } : {}),
      ...(detail.node ? { node: detail.node } : {}),
      ...(detail.requestId ? { requestId: detail.requestId } : {}),
      ...(detail.sessionId ? { sessionId: detail.sessionId } : {}),
      ...(detail.errno ? { errno: detail.errno } : {}),
    });
  }

  /** Anything that was thrown, as one of ours. Unknown things become INTERNAL and keep their cause. */
  static from(thrown: unknown): HoldfastError {
    if (thrown instanceof HoldfastError) return thrown;
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    return new HoldfastError(v1.ErrorCode.INTERNAL, message, { cause: thrown });
  }
}

/** Builds a wire error without building an Error: no stack is captured, which counts on hot paths. */
export function errorDetail(code: ErrorCode, message: string, extras: ErrorExtras = {}): v1.IErrorDetail {
  const detail: v1.IErrorDetail = { code, message };
  if (extras.next !== undefined) detail.next = extras.next;
  if (extras.owner !== undefined) detail.owner = extras.owner;
  if (extras.epoch !== undefined) detail.epoch = extras.epoch;
  if (extras.leader !== undefined) detail.leader = extras.leader;
  if (extras.retryAfterMs !== undefined) detail.retryAfterMs = extras.retryAfterMs;
  if (extras.node !== undefined) detail.node = extras.node;
  if (extras.requestId !== undefined) detail.requestId = extras.requestId;
  if (extras.sessionId !== undefined) detail.sessionId = extras.sessionId;
  if (extras.errno !== undefined) detail.errno = extras.errno;
  return detail;
}

/** A name, or a path from the share's root, is beyond a limit. */
export function isTooLong(thrown: unknown): boolean {
  return thrown instanceof HoldfastError && thrown.extras.errno === "ENAMETOOLONG";
}

/**
 * What an error says of a call that has a request id.
 *
 * - final: it was not done, and no copy of it will be.
 * - retry: this attempt did nothing. It says nothing of other attempts, and the call may be sent again under its id.
 * - unknown: this attempt may have been done. A node checks its lease and its ownership once more before it responds.
 */
export type ErrorClass = "final" | "retry" | "unknown";

/**
 * What some codes say besides.
 *
 * - everywhere: each node would give this error, so the caller has to change something.
 * - midway: it can interrupt an operation on the storage, whose progress then has to be determined.
 * - uncommitted: a command that gets it may not be in the log, and may be proposed again.
 * - fenced: the sender has lost its lease or what it owned, which says nothing of a copy that came before.
 * - unlogged: a node gives it before the log, which alone knows of earlier copies.
 */
type ErrorTrait = "everywhere" | "midway" | "uncommitted" | "fenced" | "unlogged";

/** A code that only a later release knows is final. */
export const classOf = (code: ErrorCode): ErrorClass => rowOf(code)?.[0] ?? "final";
export const hasTrait = (code: ErrorCode, trait: ErrorTrait): boolean =>
  rowOf(code)?.includes(trait) ?? false;
const rowOf = (code: ErrorCode) => CODES[ErrorCode[code] as keyof typeof ErrorCode];

const CODES: Record<keyof typeof ErrorCode, readonly [ErrorClass, ...ErrorTrait[]]> = {
  ERROR_CODE_UNSPECIFIED: ["final"],
  INVALID_ARGUMENT: ["final", "everywhere"],
  LIMIT_EXCEEDED: ["final", "everywhere"],
  UNSUPPORTED_VERSION: ["final", "everywhere"],
  WRONG_CLUSTER: ["final", "everywhere"],
  UNAUTHENTICATED: ["final", "everywhere", "unlogged"],
  PERMISSION_DENIED: ["final", "everywhere", "unlogged"],
  REQUEST_MISMATCH: ["final"],
  SEQUENCE_MISORDERED: ["retry"],
  PRECONDITION_FAILED: ["final"],
  NO_CHANGE: ["final"],
  NOT_LEADER: ["retry", "uncommitted"],
  NO_QUORUM: ["retry", "uncommitted"],
  NOT_OWNER: ["unknown", "midway", "fenced"],
  STALE_EPOCH: ["retry", "fenced"],
  LEASE_LOST: ["unknown", "midway", "fenced"],
  NOT_READY: ["retry"],
  FROZEN: ["retry"],
  OVERLOADED: ["retry", "uncommitted"],
  DISK_FULL: ["final", "unlogged"],
  DEADLINE_EXCEEDED: ["retry", "uncommitted"],
  CANCELLED: ["retry"],
  OUTCOME_UNKNOWN: ["unknown", "uncommitted"],
  STOPPING: ["retry", "uncommitted"],
  UNKNOWN_NODE: ["final", "fenced"],
  UNKNOWN_SESSION: ["retry"],
  UNKNOWN_SHARE: ["final", "midway"],
  UNKNOWN_HANDLE: ["final"],
  UNKNOWN_KEY: ["final", "fenced"],
  UNKNOWN_OPERATION: ["final"],
  UNKNOWN_MEMBER: ["final"],
  COMPACTED: ["final"],
  UNKNOWN_FAILOVER: ["final"],
  INTERNAL: ["final", "midway"],
  STORAGE_FAILED: ["final", "midway"],
  FILE_NOT_AVAILABLE: ["retry"],
  SERVER_UNAVAILABLE: ["retry"],
  SHARE_UNAVAILABLE: ["retry", "midway"],
  USER_SESSION_DELETED: ["retry"],
  FILE_CLOSED: ["retry"],
  OBJECT_NAME_NOT_FOUND: ["final"],
  OBJECT_PATH_NOT_FOUND: ["final"],
  DUPLICATE_OBJECTID: ["final"],
  ACCESS_DENIED: ["final", "everywhere"],
  INVALID_PARAMETER: ["final", "everywhere"],
  CONTEXT_MISMATCH: ["final"],
  FILE_FORCED_CLOSED: ["final"],
  SHARING_VIOLATION: ["final"],
  LOCK_NOT_GRANTED: ["final"],
  FILE_LOCK_CONFLICT: ["final"],
  RANGE_NOT_LOCKED: ["final"],
  INVALID_LOCK_RANGE: ["final"],
  DELETE_PENDING: ["final"],
  OBJECT_NAME_COLLISION: ["final"],
  DIRECTORY_NOT_EMPTY: ["final"],
  CANNOT_DELETE: ["final"],
  INVALID_DEVICE_STATE: ["final"],
  REQUEST_NOT_ACCEPTED: ["final"],
  UNSUCCESSFUL: ["final"],
  OBJECT_NAME_INVALID: ["final"],
  FILE_IS_A_DIRECTORY: ["final"],
  NOT_A_DIRECTORY: ["final"],
  END_OF_FILE: ["final"],
  TOO_MANY_OPENED_FILES: ["final"],
  NOT_SUPPORTED: ["final"],
  NOT_SAME_DEVICE: ["final"],
  MEDIA_WRITE_PROTECTED: ["final"],
  STALE_FILE_ID: ["final"],
};
