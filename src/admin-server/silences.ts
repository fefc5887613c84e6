/** Which holders and servers are silent, and when they expire. The log has no renewals, so this is the responding node's own view. */
import type { ClaimRecord, StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";

/** Since the last sign of life, and until it expires without another. */
export interface Times {
  readonly silentMs: number;
  readonly leftMs: number;
}

export interface Silences {
  /** Only the leader knows. */
  ofClaim(claim: ClaimRecord): (Times & { readonly renewedMs: number }) | undefined;
  ofServer(name: string): Times | undefined;
}

/** Clients renew after a third of their time at the latest. */
const isOverdue = ({ silentMs, leftMs }: Times) => silentMs > 0.4 * (silentMs + leftMs);
/** The last renewal of each claim when its session was first found absent. A later one shows that its holder lives. */
const renewedBeforeAbsence = new WeakMap<ClaimRecord, number | undefined>();

export function silenceOfClaim(state: StateView, claim: ClaimRecord, silences?: Silences): v1.ILockParty {
  const times = silences?.ofClaim(claim);
  const isAbsent = claim.sessionId !== 0 && !state.session(claim.sessionId)?.connected;
  if (!isAbsent) renewedBeforeAbsence.delete(claim);
  else if (renewedBeforeAbsence.get(claim) === undefined) renewedBeforeAbsence.set(claim, times?.renewedMs);
  const hasLeft = isAbsent && renewedBeforeAbsence.get(claim) === times?.renewedMs;
  const silent = hasLeft || (times !== undefined && isOverdue(times));
  return silent ? { silent, expiresInMs: Math.ceil(times?.leftMs ?? 0) } : {};
}

export function silenceOfServer(
  { name, foreign, status }: v1.INodeRecord,
  silences?: Silences,
): v1.INodeExtra {
  const times = foreign && status === v1.NodeStatus.NODE_UP ? silences?.ofServer(name ?? "") : undefined;
  return times !== undefined && isOverdue(times)
    ? { silent: true, expiresInMs: Math.ceil(times.leftMs) }
    : {};
}
