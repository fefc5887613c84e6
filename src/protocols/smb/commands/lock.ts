import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { fromBigInt, type v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import type { Open } from "../model.js";
import type { Body, Request } from "../request.js";
import { Dialect } from "../wire/dialects.js";
import { SmbError } from "../wire/errors.js";
import type { ValuesOf } from "../wire/layout.js";
import {
  EmptyResponse,
  LockRequest,
  SMB2_LOCK_ELEMENT,
  SMB2_LOCKFLAG_EXCLUSIVE_LOCK,
  SMB2_LOCKFLAG_FAIL_IMMEDIATELY,
  SMB2_LOCKFLAG_SHARED_LOCK,
  SMB2_LOCKFLAG_UNLOCK,
} from "../wire/messages.js";
import {
  STATUS_INVALID_PARAMETER,
  STATUS_NETWORK_SESSION_EXPIRED,
  STATUS_RANGE_NOT_LOCKED,
} from "../wire/status.js";
import { admitFlags, FLAGS } from "../support.js";

const LOCKS_AT = 24;
const LOCK_FLAGS: ReadonlySet<number> = new Set([
  SMB2_LOCKFLAG_SHARED_LOCK,
  SMB2_LOCKFLAG_EXCLUSIVE_LOCK,
  SMB2_LOCKFLAG_SHARED_LOCK | SMB2_LOCKFLAG_FAIL_IMMEDIATELY,
  SMB2_LOCKFLAG_EXCLUSIVE_LOCK | SMB2_LOCKFLAG_FAIL_IMMEDIATELY,
]);

type LockElement = ValuesOf<typeof SMB2_LOCK_ELEMENT>;

/** SMB2_LOCK (MS-SMB2 3.3.5.14). */
export async function lock(request: Request): Promise<Body> {
  const { LockCount, LockSequence, FileId } = LockRequest.read(request.body);
  if (LockCount === 0 || LockCount > limits.lockElementsMax) throw new SmbError(STATUS_INVALID_PARAMETER);
  const elements = SMB2_LOCK_ELEMENT.readArray(request.body, LOCKS_AT, LockCount);
  const open = request.file(FileId);
  // The field is reserved in SMB 2.0.2.
  const bits = request.connection.negotiated.dialect === Dialect.SMB_2_0_2 ? 0 : LockSequence;
  const sequence = { sequenceIndex: bits >>> 4, sequenceNumber: bits & 0xf };
  if (elements[0]?.Flags === SMB2_LOCKFLAG_UNLOCK) await unlock(request, open, elements, sequence);
  else await lockAll(request, open, elements, sequence);
  return EmptyResponse.write({});
}

/** MS-SMB2 3.3.5.14.2. All ranges are locked, or none. */
async function lockAll(
  request: Request,
  open: Open,
  elements: readonly LockElement[],
  sequence: v1.ILockRequest,
): Promise<void> {
  if (request.session.isExpired) throw new SmbError(STATUS_NETWORK_SESSION_EXPIRED);
  const waits = elements.some(({ Flags }) => (Flags & SMB2_LOCKFLAG_FAIL_IMMEDIATELY) === 0);
  if (
    !elements.every(({ Flags }) => LOCK_FLAGS.has(admitFlags(FLAGS.lock, Flags))) ||
    (waits && elements.length > 1)
  )
    throw new SmbError(STATUS_INVALID_PARAMETER);
  try {
    const wanted = elements.map(elementOf);
    await request.call(
      { lock: { handle: open.handle, ...sequence, elements: wanted, omitHeld: true } },
      { once: true, waits },
    );
  } catch (thrown) {
    // Not cancelled by the client: the file was closed while the lock waited.
    const closed = HoldfastError.from(thrown).code === ErrorCode.CANCELLED && !request.cancelled;
    throw closed ? new SmbError(STATUS_RANGE_NOT_LOCKED) : thrown;
  }
}

/** MS-SMB2 3.3.5.14.1. Ranges before one that fails stay unlocked. */
async function unlock(
  request: Request,
  open: Open,
  elements: readonly LockElement[],
  sequence: v1.ILockRequest,
): Promise<void> {
  for (const [i, element] of elements.entries()) {
    if (element.Flags !== SMB2_LOCKFLAG_UNLOCK) throw new SmbError(STATUS_INVALID_PARAMETER);
    const sequenced = i === elements.length - 1 ? sequence : {};
    await request.call(
      { lock: { handle: open.handle, ...sequenced, elements: [elementOf(element)], omitHeld: true } },
      { once: true },
    );
  }
}

function elementOf({ Offset, Length, Flags }: LockElement): v1.ILockElement {
  return {
    offset: fromBigInt(Offset),
    length: fromBigInt(Length),
    exclusive: (Flags & SMB2_LOCKFLAG_EXCLUSIVE_LOCK) !== 0,
    unlock: (Flags & SMB2_LOCKFLAG_UNLOCK) !== 0,
    failImmediately: (Flags & SMB2_LOCKFLAG_FAIL_IMMEDIATELY) !== 0,
  };
}
