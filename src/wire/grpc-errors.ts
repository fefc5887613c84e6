import { Metadata, status, type ServiceError } from "@grpc/grpc-js";
import { classOf, ErrorCode, HoldfastError } from "./errors.js";
import { v1 } from "./index.js";
import { shorten, utf8Bytes } from "./text.js";

/** Trailer that carries the encoded ErrorDetail of a failed unary call. */
export const ERROR_DETAIL_TRAILER = "holdfast-error-bin";

const STATUS_BY_CODE = new Map<ErrorCode, status>([
  [ErrorCode.INVALID_ARGUMENT, status.INVALID_ARGUMENT],
  [ErrorCode.INVALID_PARAMETER, status.INVALID_ARGUMENT],
  [ErrorCode.OBJECT_NAME_INVALID, status.INVALID_ARGUMENT],
  [ErrorCode.INVALID_LOCK_RANGE, status.INVALID_ARGUMENT],
  [ErrorCode.LIMIT_EXCEEDED, status.RESOURCE_EXHAUSTED],
  [ErrorCode.OVERLOADED, status.RESOURCE_EXHAUSTED],
  [ErrorCode.TOO_MANY_OPENED_FILES, status.RESOURCE_EXHAUSTED],
  [ErrorCode.DISK_FULL, status.RESOURCE_EXHAUSTED],
  [ErrorCode.SEQUENCE_MISORDERED, status.FAILED_PRECONDITION],
  [ErrorCode.UNAUTHENTICATED, status.UNAUTHENTICATED],
  [ErrorCode.PERMISSION_DENIED, status.PERMISSION_DENIED],
  [ErrorCode.ACCESS_DENIED, status.PERMISSION_DENIED],
  [ErrorCode.DEADLINE_EXCEEDED, status.DEADLINE_EXCEEDED],
  [ErrorCode.CANCELLED, status.CANCELLED],
  [ErrorCode.INTERNAL, status.INTERNAL],
  [ErrorCode.STORAGE_FAILED, status.DATA_LOSS],
  [ErrorCode.NOT_SUPPORTED, status.UNIMPLEMENTED],
  [ErrorCode.OBJECT_NAME_COLLISION, status.ALREADY_EXISTS],
  [ErrorCode.DUPLICATE_OBJECTID, status.ALREADY_EXISTS],
  [ErrorCode.STALE_EPOCH, status.ABORTED],
  [ErrorCode.REQUEST_MISMATCH, status.ABORTED],
  [ErrorCode.FILE_CLOSED, status.ABORTED],
  [ErrorCode.FILE_FORCED_CLOSED, status.ABORTED],
  [ErrorCode.COMPACTED, status.OUT_OF_RANGE],
  [ErrorCode.END_OF_FILE, status.OUT_OF_RANGE],
]);

const NOT_FOUND_CODES = new Set<ErrorCode>([
  ErrorCode.UNKNOWN_NODE,
  ErrorCode.UNKNOWN_SESSION,
  ErrorCode.UNKNOWN_SHARE,
  ErrorCode.UNKNOWN_HANDLE,
  ErrorCode.UNKNOWN_KEY,
  ErrorCode.UNKNOWN_OPERATION,
  ErrorCode.UNKNOWN_MEMBER,
  ErrorCode.UNKNOWN_FAILOVER,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.USER_SESSION_DELETED,
]);

/** The gRPC status under which a code travels: what a client that knows nothing of details should do. */
function grpcStatus(code: ErrorCode): status {
  if (NOT_FOUND_CODES.has(code)) return status.NOT_FOUND;
  return (
    STATUS_BY_CODE.get(code) ?? (classOf(code) === "final" ? status.FAILED_PRECONDITION : status.UNAVAILABLE)
  );
}

/**
 * gRPC libraries built on the C core (Python, C++, Ruby, PHP) take 8 KB of trailers, and give back another error where there
 * is more. The text travels twice: as it is in the detail, and percent-encoded beside it.
 */
const MESSAGE_BYTES_MAX = 2_000;
const NEXT_BYTES_MAX = 500;

/** Bytes of a character in the status message, as the gRPC library encodes it. */
const encodedBytes = (character: string): number => encodeURI(character).length;

/** For a server: the error of a unary call or the end of a stream, with the typed detail in the trailer. */
export function toServiceError(thrown: unknown): Partial<ServiceError> {
  const error = HoldfastError.from(thrown);
  const detail = error.toDetail();
  detail.message = sendable(error.message, MESSAGE_BYTES_MAX, utf8Bytes);
  if (detail.next) detail.next = sendableNext(detail.next, utf8Bytes);
  const metadata = new Metadata();
  metadata.set(ERROR_DETAIL_TRAILER, Buffer.from(v1.ErrorDetail.encode(detail).finish()));
  const message = sendable(detail.message, MESSAGE_BYTES_MAX, encodedBytes);
  const advice = sendableNext(detail.next ?? "", encodedBytes);
  const next = advice === "" ? "" : `. Next: ${advice}`;
  return { code: grpcStatus(error.code), details: `${error.codeName}: ${message}${next}`, metadata };
}

/** The status of `toServiceError`, for a call on a stream that goes on. */
export function toFailure(thrown: unknown): { code: number; message: string } {
  const { code, codeName, message, extras } = HoldfastError.from(thrown);
  const next = extras.next ? `. Next: ${extras.next}` : "";
  return { code: grpcStatus(code), message: `${codeName}: ${message}${next}`.toWellFormed() };
}

/** gRPC's own retry covers UNAVAILABLE alone, and so do the programs on Locks and Keys. */
export function retryable(thrown: unknown): HoldfastError {
  const error = HoldfastError.from(thrown);
  const passes = error.code === ErrorCode.OVERLOADED || error.code === ErrorCode.DEADLINE_EXCEEDED;
  return passes ? new HoldfastError(ErrorCode.NOT_READY, error.message, error.extras) : error;
}

/** Advice with quotes is sent whole or not at all: cut, a quoted name could become a command of its own. */
function sendableNext(next: string, bytesOf: (character: string) => number): string {
  const sent = sendable(next, NEXT_BYTES_MAX, bytesOf);
  return sent === next || !next.includes("'") ? sent : "";
}

/** Half a surrogate pair is no text that could be encoded. */
function sendable(text: string, bytesMax: number, bytesOf: (character: string) => number): string {
  return shorten(text.toWellFormed(), bytesMax, bytesOf);
}

/** For a client: the typed error behind a failed call; transport failures become NO_QUORUM's sibling NOT_READY. */
export function fromServiceError(error: ServiceError): HoldfastError {
  const detail = error.metadata?.get(ERROR_DETAIL_TRAILER)[0];
  if (detail instanceof Uint8Array) {
    try {
      return HoldfastError.fromDetail(v1.ErrorDetail.decode(detail));
    } catch {
      // A detail that cannot be read is no reason to lose the status beside it.
    }
  }
  if (error.code === status.DEADLINE_EXCEEDED)
    return new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, error.details, { cause: error });
  if (error.code === status.CANCELLED)
    return new HoldfastError(ErrorCode.CANCELLED, error.details, { cause: error });
  if (error.code === status.UNAVAILABLE)
    return new HoldfastError(ErrorCode.NOT_READY, error.details, { cause: error });
  return new HoldfastError(ErrorCode.INTERNAL, `${status[error.code] ?? error.code}: ${error.details}`, {
    cause: error,
  });
}
