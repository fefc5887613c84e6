/** What a stateid stands for (RFC 8881, 8.2). */
import { access } from "../../../wire/access.js";
import { ErrorCode } from "../../../wire/errors.js";
import type { v1 } from "../../../wire/index.js";
import type { Compound, Operation } from "../compound.js";
import type { ShareFile } from "../filehandles.js";
import { bytesOfKey, isDelegation, readStateid, type Stateid } from "../ids.js";
import { hasCode, NFS4_OK, NfsError, Status } from "../wire/status.js";
import type { XdrReader } from "../wire/xdr.js";

const TESTED_MAX = 256;

/** The stateid of an open or of a lock: no special one. */
export function readOwnStateid(compound: Compound, args: XdrReader): Stateid {
  const stateid = compound.readStateid(args);
  if (stateid === null) throw new NfsError("BAD_STATEID");
  return stateid;
}

/**
 * Throws OPENMODE if a change was denied because its open is not for writing (RFC 8881, 9.1.2). No other denial may get that status:
 * Linux opens the file again and retries, without end.
 */
export async function checkOpenMode(
  compound: Compound,
  file: ShareFile,
  handle: v1.IHandleId,
  thrown: unknown,
): Promise<void> {
  if (!hasCode(thrown, ErrorCode.ACCESS_DENIED)) return;
  const { handleState } = await compound.call(file, { handleState: { handle } });
  if (!((handleState?.grantedAccess ?? 0) & access.writeData)) throw new NfsError("OPENMODE");
}

/** A stateid comes without a filehandle here, so each share is tried. Null: the client has no such open. */
async function stateOf(
  compound: Compound,
  { open, lockOwner }: Stateid,
): Promise<v1.IHandleStateReply | null> {
  for (const each of compound.exports.all()) {
    const handle = compound.client.account(each.principal).handleOf(each.share, open);
    const handleState = { handle, lockOwner: lockOwner === 0 ? null : bytesOfKey(lockOwner) };
    try {
      return (await compound.call({ export: each, fileId: "" }, { handleState })).handleState ?? {};
    } catch (thrown) {
      if (!hasCode(thrown, ErrorCode.FILE_CLOSED)) throw thrown;
    }
  }
  return null;
}

export const testStateid: Operation = async (compound, args, result) => {
  const stateids = args.array(TESTED_MAX, () => readStateid(args));
  result.u32(stateids.length);
  for (const stateid of stateids) {
    const exists = compound.client.lockStateids.mayExist(stateid) && (await stateOf(compound, stateid));
    const isRevoked = compound.client.recalls.isRevoked(stateid.open);
    result.u32(isRevoked ? Status.DELEG_REVOKED : exists ? NFS4_OK : Status.BAD_STATEID);
  }
};

/** Linux frees a lock stateid in the background, while its owner may have locked again. It is then an old one, and stays. */
export const freeStateid: Operation = async (compound, args) => {
  const sent = readStateid(args);
  if (compound.client.recalls.isRevoked(sent.open)) return compound.client.recalls.free(sent.open);
  const stateid = compound.meaningOf(sent);
  const state = stateid && (await stateOf(compound, stateid));
  if (stateid === null || state === null) throw new NfsError("BAD_STATEID");
  if (stateid.lockOwner === 0 || isDelegation(stateid) || state.hasLocks) throw new NfsError("LOCKS_HELD");
  compound.client.lockStateids.free(stateid);
};
