import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { LeaseBit } from "../../../wire/lease-state.js";
import { isOplockKey } from "../leases.js";
import type { Body, Request } from "../request.js";
import { SMB2_OPLOCK_LEVEL_II, SMB2_OPLOCK_LEVEL_LEASE, SMB2_OPLOCK_LEVEL_NONE } from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import { LeaseBreakAcknowledgment, OplockBreak } from "../wire/messages.js";
import {
  STATUS_INVALID_DEVICE_STATE,
  STATUS_INVALID_OPLOCK_PROTOCOL,
  STATUS_INVALID_PARAMETER,
} from "../wire/status.js";

/** SMB2_OPLOCK_BREAK (MS-SMB2 3.3.5.22). StructureSize tells a lease break acknowledgment from an oplock's. */
export function oplockBreak(request: Request): Promise<Body> {
  const isLease =
    request.body.length >= 2 && request.body.readUInt16LE(0) === LeaseBreakAcknowledgment.length;
  return isLease ? acknowledgeLease(request) : acknowledgeOplock(request);
}

/** MS-SMB2 3.3.5.22.2 */
async function acknowledgeLease(request: Request): Promise<Body> {
  const { LeaseKey, LeaseState } = LeaseBreakAcknowledgment.read(request.body);
  await request.call({ ackLease: { key: LeaseKey, state: LeaseState } });
  return LeaseBreakAcknowledgment.write({ LeaseKey, LeaseState });
}

/** MS-SMB2 3.3.5.22.1 */
async function acknowledgeOplock(request: Request): Promise<Body> {
  const { OplockLevel, FileId } = OplockBreak.read(request.body);
  const open = request.file(FileId);
  const key = Buffer.from(open.leaseKey, "hex");
  if (!isOplockKey(key)) throw new SmbError(STATUS_INVALID_DEVICE_STATE);
  const acknowledge = (state: number) => request.call({ ackLease: { key, state } });
  try {
    await acknowledge(OplockLevel === SMB2_OPLOCK_LEVEL_II ? LeaseBit.read : 0);
  } catch (thrown) {
    const lease = request.session.client.leases.get(open.leaseKey);
    if (lease?.notified?.ackRequired === false) throw new SmbError(STATUS_INVALID_OPLOCK_PROTOCOL);
    if (HoldfastError.from(thrown).code !== ErrorCode.REQUEST_NOT_ACCEPTED)
      throw new SmbError(STATUS_INVALID_DEVICE_STATE);
    await acknowledge(0);
    throw new SmbError(STATUS_INVALID_OPLOCK_PROTOCOL);
  }
  if (OplockLevel === SMB2_OPLOCK_LEVEL_LEASE) throw new SmbError(STATUS_INVALID_PARAMETER);
  if (OplockLevel !== SMB2_OPLOCK_LEVEL_NONE && OplockLevel !== SMB2_OPLOCK_LEVEL_II)
    throw new SmbError(STATUS_INVALID_OPLOCK_PROTOCOL);
  return OplockBreak.write({ OplockLevel, FileId: open.id });
}
