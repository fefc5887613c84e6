import type { v1 } from "./index.js";
import { limits } from "./limits.js";

/** What an operator is told about a move of an NFS client's session. */
const FOLLOWS_ADDRESS =
  "an NFS client knows one address, and its session follows it to the node that has that address: a drain moves the virtual IP, a transfer does not";

/** The same for an SMB or NFS client's session, in a cluster with several virtual IPs. */
const MOVE_ADDRESS =
  "SMB and NFS clients return to the node that has their virtual IP. For a move that lasts: holdfast addresses move IP --to NODE";

/** One of these, or none, for a transfer of `sessions`. */
export function addressNote(
  { drain }: v1.ITransferRequest,
  sessions: readonly v1.ISessionRecord[],
  hasSeveralAddresses: boolean,
): string[] {
  if (!hasSeveralAddresses) return sessions.some(({ posix }) => posix) ? [FOLLOWS_ADDRESS] : [];
  if (drain)
    return ["a drain moves the node's virtual IPs too. After uncordon, run holdfast addresses balance"];
  const isSmbOrNfs = ({ id, singleCalls }: v1.ISessionRecord) =>
    (id ?? 0) >= limits.proposedSessionIdMin && !singleCalls;
  return sessions.some(isSmbOrNfs) ? [MOVE_ADDRESS] : [];
}
