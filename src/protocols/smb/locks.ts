import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { fromBigInt, type v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { Dialect } from "./dialects.js";
import { body, bytes, part, struct, u16, u32, u64 } from "./layout.js";
import type { Open } from "./opens.js";
import type { Body, Request } from "./request.js";
import { SmbError, Status } from "./errors.js";
import { emptyBody } from "./trees.js";

const FIXED = 24;
const ELEMENT = 24;
const lockRequest = body(48, { count: u16(2), sequence: u32(4), file: bytes(8, 16) });
const lockElement = struct(ELEMENT, { offset: u64(0), length: u64(8), flags: u32(16) });

const Flag = { SHARED: 1, EXCLUSIVE: 2, UNLOCK: 4, AT_ONCE: 0x10 } as const;
const ALLOWED: ReadonlySet<number> = new Set([
  Flag.SHARED,
  Flag.EXCLUSIVE,
  Flag.UNLOCK,
  Flag.SHARED | Flag.AT_ONCE,
  Flag.EXCLUSIVE | Flag.AT_ONCE,
]);

type Element = ReturnType<typeof lockElement.read>;

/** Locks ranges, all or none; or unlocks them one after the other. */
export async function lock(request: Request): Promise<Body> {
  const { count, sequence, file } = lockRequest.read(request.body);
  if (count === 0 || count > limits.lockElementsMax) throw new SmbError(Status.INVALID_PARAMETER);
  const list = part(request.body, FIXED, count * ELEMENT);
  const elements = Array.from({ length: count }, (_, i) => lockElement.read(list.subarray(i * ELEMENT)));
  const open = request.file(file);
  // The number in the low bits, the bucket above. In SMB 2.0.2 the field is reserved.
  const counted = request.connection.terms.dialect === Dialect.SMB_2_0_2 ? 0 : sequence;
  const bucket = { sequenceIndex: counted >>> 4, sequenceNumber: counted & 0xf };
  if (elements[0]?.flags === Flag.UNLOCK) await unlock(request, open, elements, bucket);
  else await lockAll(request, open, elements, bucket);
  return emptyBody.write({});
}

async function lockAll(
  request: Request,
  open: Open,
  elements: readonly Element[],
  bucket: v1.ILockRequest,
): Promise<void> {
  const waits = elements.some(({ flags }) => (flags & Flag.AT_ONCE) === 0);
  const allowed = elements.every(({ flags }) => ALLOWED.has(flags) && flags !== Flag.UNLOCK);
  if (!allowed || (waits && elements.length > 1)) throw new SmbError(Status.INVALID_PARAMETER);
  try {
    const wanted = elements.map(elementOf);
    await request.ask({ lock: { handle: open.handle, ...bucket, elements: wanted } }, { once: true, waits });
  } catch (thrown) {
    // Not cancelled by its client: the file was closed while the lock waited.
    const closed = HoldfastError.from(thrown).code === ErrorCode.CANCELLED && !request.cancelled;
    throw closed ? new SmbError(Status.RANGE_NOT_LOCKED) : thrown;
  }
}

/** What was unlocked before a wrong one stays so. */
async function unlock(
  request: Request,
  open: Open,
  elements: readonly Element[],
  bucket: v1.ILockRequest,
): Promise<void> {
  for (const [i, element] of elements.entries()) {
    if (element.flags !== Flag.UNLOCK) throw new SmbError(Status.INVALID_PARAMETER);
    const counted = i === elements.length - 1 ? bucket : {};
    const one = { handle: open.handle, ...counted, elements: [elementOf(element)] };
    await request.ask({ lock: one }, { once: true });
  }
}

function elementOf({ offset, length, flags }: Element): v1.ILockElement {
  return {
    offset: fromBigInt(offset),
    length: fromBigInt(length),
    exclusive: (flags & Flag.EXCLUSIVE) !== 0,
    unlock: (flags & Flag.UNLOCK) !== 0,
    failImmediately: (flags & Flag.AT_ONCE) !== 0,
  };
}
