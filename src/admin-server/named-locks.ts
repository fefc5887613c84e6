import type { View } from "../access/views.js";
import { lockNamed } from "../coordinator/index.js";
import type { ClaimRecord, StateView } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import { silenceOfClaim, type Silences } from "./silences.js";
import { nameOf } from "./waits.js";

const PARTIES_SHOWN = 100;

export function getLock(
  state: StateView,
  request: v1.IGetLockRequest,
  view: View,
  silences?: Silences,
): v1.INamedLockState {
  const lock = lockNamed(state, request.name ?? "");
  if (!view.has({ share: lock.share || BUILT_IN_SHARE, path: lockPath(lock.name) }))
    throw new HoldfastError(ErrorCode.PERMISSION_DENIED, "this lock is private", {
      next: "use a certificate that may take it, or an operator's",
    });
  const holders = [...state.lockHolders(lock)].sort((a, b) => a.token - b.token || a.number - b.number);
  const parties = (claims: ClaimRecord[]) =>
    claims.slice(0, PARTIES_SHOWN).map((each) => partyOf(state, each, silences));
  return {
    ...lock,
    holders: parties(holders),
    waiters: parties([...state.lockWaiters(lock)]),
    newestToken: holders.at(-1)?.token ?? 0,
  };
}

export function partyOf(state: StateView, claim: ClaimRecord, silences?: Silences): v1.ILockParty {
  const { id: handleId, token, value, timeoutMs, shared, recalled, revoked } = claim;
  const { session } = state.claimAsHandle(claim);
  const who = session.clientName || nameOf(session);
  return {
    who,
    handleId,
    token,
    value,
    timeoutMs,
    shared,
    recalled,
    revoked,
    ...silenceOfClaim(state, claim, silences),
  };
}
