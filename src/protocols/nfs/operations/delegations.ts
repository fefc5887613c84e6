/** Granting and returning delegations (RFC 8881, 10.4). The state decides whether a file can be delegated. */
import type { v1 } from "../../../wire/index.js";
import type { Compound, Operation } from "../compound.js";
import { PSEUDO_ROOT } from "../filehandles.js";
import { delegationStateidOf, isDelegation, readStateid, type Stateid, writeStateid } from "../ids.js";
import { Op } from "../wire/opcodes.js";
import { NfsError } from "../wire/status.js";
import type { XdrReader, XdrWriter } from "../wire/xdr.js";
import { readOwnStateid } from "./stateids.js";

export const OPEN4_SHARE_ACCESS_WANT_DELEG_MASK = 0xff00;
const WANT_NO_PREFERENCE = 0;
const WANT_NO_DELEG = 0x400;
const WANT_CANCEL = 0x500;
const OPEN_DELEGATE_NONE = 0;
const OPEN_DELEGATE_READ = 1;
const OPEN_DELEGATE_NONE_EXT = 3;
const WND4_NOT_WANTED = 0;
const WND4_CONTENTION = 1;
const WND4_CANCELLED = 7;

/**
 * Whether an OPEN for reading asks the state for a delegation. Its return costs a commit, which a file that is opened once would not earn.
 * Linux states no preference. `claimed` is the key of the file in `client.opened`.
 */
export function wantsDelegation(
  { server, client }: Compound,
  share: string,
  claimed: string,
  want: number,
): boolean {
  if (!server.delegates || !client.canBeCalled || want >= WANT_NO_DELEG) return false;
  const known = client.opened.find(share, claimed);
  if (server.clients.contended.find(share, known ?? claimed) !== undefined) return false;
  return want !== WANT_NO_PREFERENCE || known !== undefined;
}

/** open_delegation4. */
export function writeDelegation(result: XdrWriter, handleId: Uint8Array): void {
  writeStateid(result.u32(OPEN_DELEGATE_READ), delegationStateidOf(handleId)).bool(false);
  // An ACE that allows nothing: the client has to ask with ACCESS for each user.
  result.u32(0).u32(0).u32(0).string("");
}

/** A client that has stated a preference is told why it gets none. */
export function writeNoDelegation(result: XdrWriter, want: number): void {
  result.u32(want === WANT_NO_PREFERENCE ? OPEN_DELEGATE_NONE : OPEN_DELEGATE_NONE_EXT);
  if (want === WANT_NO_DELEG) result.u32(WND4_NOT_WANTED);
  else if (want === WANT_CANCEL) result.u32(WND4_CANCELLED);
  else if (want !== WANT_NO_PREFERENCE) result.u32(WND4_CONTENTION).bool(false);
}

export function readDelegation(compound: Compound, args: XdrReader): Stateid {
  const stateid = readOwnStateid(compound, args);
  if (!isDelegation(stateid)) throw new NfsError("BAD_STATEID");
  return stateid;
}

/** The handle of the delegation that the next operation returns, if it does. */
export function handleToReturn(compound: Compound, args: XdrReader): v1.IHandleId | null {
  if (compound.isLast || compound.file === PSEUDO_ROOT || args.peek() !== Op.DELEGRETURN) return null;
  const next = args.ahead();
  next.u32();
  const { principal, share } = compound.file.export;
  return compound.client.account(principal).handleOf(share, readStateid(next).open);
}

export const delegreturn: Operation = async (compound, args) => {
  const file = compound.shareFile("BAD_STATEID");
  const { open } = readDelegation(compound, args);
  const handle = compound.handleOf(file, open);
  compound.server.paths.used(file, undefined);
  await compound.change(file, (send) => send({ close: { handle, briefly: true } }));
  file.handle = undefined;
};
