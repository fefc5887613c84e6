import { status } from "@grpc/grpc-js";
import { type ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { toServiceError } from "../../src/wire/grpc-errors.js";

/** Whether a code travels as UNAVAILABLE, which gRPC's own retry covers. */
export function isUnavailable(code: ErrorCode): boolean {
  return toServiceError(new HoldfastError(code, "")).code === status.UNAVAILABLE;
}
