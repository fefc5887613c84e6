import { classOf, ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isAskedAgain } from "../caller.js";
import type { Place } from "./places.js";
import { isInUse } from "../../wire/stored-texts.js";

/** What a lock was taken on. */
export interface LockRoot {
  readonly place: Place;
  readonly directory: boolean;
}

/** A response that is no success. `reason`: the element of RFC 4918 section 16 that names the condition, and what is in it. */
export class DavError extends Error {
  override readonly name = "DavError";

  constructor(
    readonly status: number,
    message: string,
    readonly reason: { readonly element: string; readonly roots?: readonly LockRoot[] } | null = null,
    readonly headers: Readonly<Record<string, string | string[]>> = {},
  ) {
    super(message);
  }
}

/** The request cannot be completed here. The connection is closed without a response, and clients send it again at once. */
export class NoResponse extends Error {
  override readonly name = "NoAnswer";
}

/** The request has waited in vain for the storage or the cluster: 503. */
export class Unavailable extends NoResponse {}

/** What a transient error of the file node means for a request that cannot go on waiting. */
export function givenUp({ code, message }: HoldfastError): NoResponse {
  // A burst, as of logins, is over by the time its client has connected again.
  if (code === ErrorCode.OVERLOADED) return new NoResponse(message);
  const waited = isAskedAgain(code) || code === ErrorCode.FILE_NOT_AVAILABLE;
  return waited ? new Unavailable(message) : new NoResponse(message);
}

/** True for a rejection that passes by itself, or with the session that a request had here. A closed file was replaced or revoked. */
export function isTransient(code: ErrorCode): boolean {
  return code === ErrorCode.UNAUTHENTICATED || (classOf(code) !== "final" && code !== ErrorCode.FILE_CLOSED);
}

/** Nothing stands at a path, or there is no way to it. */
export const NOTHING_THERE: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.UNKNOWN_SHARE,
  ErrorCode.NOT_A_DIRECTORY,
]);

/** An ACL, the share or the storage has denied a call. */
export function isDenied(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED && statusOf(error) === 403;
}

const STATUS = new Map<ErrorCode, number>([
  [ErrorCode.OBJECT_NAME_COLLISION, 412],
  [ErrorCode.FILE_IS_A_DIRECTORY, 405],
  [ErrorCode.SHARING_VIOLATION, 423],
  [ErrorCode.FILE_LOCK_CONFLICT, 423],
  [ErrorCode.LOCK_NOT_GRANTED, 423],
  [ErrorCode.DELETE_PENDING, 423],
  [ErrorCode.DIRECTORY_NOT_EMPTY, 409],
  [ErrorCode.PERMISSION_DENIED, 403],
  [ErrorCode.CANNOT_DELETE, 403],
  [ErrorCode.PRECONDITION_FAILED, 412],
  [ErrorCode.INVALID_ARGUMENT, 400],
  [ErrorCode.INVALID_PARAMETER, 400],
  [ErrorCode.OBJECT_NAME_INVALID, 400],
  [ErrorCode.LIMIT_EXCEEDED, 507],
  [ErrorCode.TOO_MANY_OPENED_FILES, 507],
  [ErrorCode.DISK_FULL, 507],
]);

/** What a rejection of the file node is in HTTP. */
export function statusOf(error: HoldfastError): number {
  if (error.code === ErrorCode.ACCESS_DENIED) return isInUse(error) ? 423 : 403;
  if (error.extras.errno === "EFBIG") return 413;
  return NOTHING_THERE.has(error.code) ? 404 : (STATUS.get(error.code) ?? 500);
}
