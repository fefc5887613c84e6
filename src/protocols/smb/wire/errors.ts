import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_BAD_NETWORK_NAME,
  STATUS_FILE_CLOSED,
  STATUS_FILE_TOO_LARGE,
  STATUS_INSUFFICIENT_RESOURCES,
  STATUS_INTERNAL_ERROR,
  STATUS_INVALID_PARAMETER,
  STATUS_IO_DEVICE_ERROR,
  STATUS_TOO_MANY_LINKS,
} from "./status.js";
import * as statuses from "./status.js";
/** Fails a request. `data` is the ErrorData of the response. */
export class SmbError extends Error {
  override readonly name = "SmbError";

  constructor(
    readonly status: number,
    readonly data: Buffer = Buffer.alloc(0),
  ) {
    super(`SMB status 0x${status.toString(16)}`);
  }
}

/** A violation for which the server disconnects without a response. */
export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}

const BY_NAME = new Map<string, number>(Object.entries(statuses));
const NAMES = new Map([...BY_NAME].map(([name, status]) => [status, name]));

export function statusName(status: number): string {
  return NAMES.get(status) ?? "unknown";
}

/** The file node's other error codes have the name of their NTSTATUS. */
const BY_ERROR_CODE = new Map<ErrorCode, number>([
  [ErrorCode.PERMISSION_DENIED, STATUS_ACCESS_DENIED],
  [ErrorCode.INVALID_ARGUMENT, STATUS_INVALID_PARAMETER],
  [ErrorCode.UNKNOWN_SHARE, STATUS_BAD_NETWORK_NAME],
  [ErrorCode.LIMIT_EXCEEDED, STATUS_INSUFFICIENT_RESOURCES],
  [ErrorCode.UNKNOWN_HANDLE, STATUS_FILE_CLOSED],
  [ErrorCode.STORAGE_FAILED, STATUS_IO_DEVICE_ERROR],
]);

/** A quota stays STATUS_DISK_FULL, which is what programs on Windows expect of one. */
const BY_ERRNO = new Map<string | undefined, number>([
  ["EFBIG", STATUS_FILE_TOO_LARGE],
  ["EMLINK", STATUS_TOO_MANY_LINKS],
]);

/** The NTSTATUS for what a handler has thrown. */
export function statusOf(thrown: unknown): number {
  if (thrown instanceof SmbError) return thrown.status;
  const { code, codeName, extras } = HoldfastError.from(thrown);
  return (
    BY_ERRNO.get(extras.errno) ??
    BY_ERROR_CODE.get(code) ??
    BY_NAME.get(`STATUS_${codeName}`) ??
    STATUS_INTERNAL_ERROR
  );
}
