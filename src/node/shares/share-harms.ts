import { harmsTo } from "../../admin-server/harms.js";
import { absentDomainUser } from "../../auth/identity.js";
import { type Exposure, UNRESTRICTED } from "../../access/exposure.js";
import { useOf } from "../../filenode/calls/rights.js";
import type { HandleRecord, StateView } from "../../state/index.js";
import { v1 } from "../../wire/index.js";
import type { Rights } from "../rights.js";
import type { Share } from "./share-catalog.js";
import { rightsOf } from "./share-settings.js";

/** The handles of a share, also those of its root. */
export function* handlesIn(state: StateView, share: string): Iterable<HandleRecord> {
  yield* state.handlesOfFile(share, "");
  yield* state.handlesBelow(share, "");
}

/** Which open files a share's new settings would close, by the rules of revocation.ts, or put out of their clients' reach. */
export function shareHarms(
  state: StateView,
  rights: Pick<Rights, "identityOf" | "exposures" | "exposureOf">,
  share: Share,
): string[] {
  const rightOf = rightsOf([share]);
  const [before, after] = [rights.exposures?.get(share.name) ?? UNRESTRICTED, rights.exposureOf(share)];
  const harmTo = ({ sessionId, principal, grantedAccess }: HandleRecord): string => {
    const { clientAddress: address = "", posix = false } = state.session(sessionId) ?? {};
    const use = useOf({ desiredAccess: grantedAccess, disposition: v1.Disposition.OPEN });
    const lacksRight = (identity = rights.identityOf(principal)) =>
      !["write", use].includes(rightOf?.(identity, share.name) ?? "write");
    const why = `the user may no longer ${use} there`;
    // Only the session's owner knows the groups of a domain user.
    const ofDomain = absentDomainUser(principal);
    if (lacksRight(ofDomain)) return `is closed: ${why}`;
    if (ofDomain !== undefined && lacksRight())
      return `is closed if ${why}, which depends on the user's groups`;
    const isExported = (exposure: Exposure) => exposure.nfsExport(address)?.principal === principal;
    if (posix && isExported(before) && !isExported(after)) return "is closed: its NFS export ends";
    const admits = (exposure: Exposure) => exposure.rejection({ address, encrypted: true }) === "";
    if (admits(before) && !admits(after))
      return `can no longer be used: the share is not served to ${address}`;
    return after.encrypt && !before.encrypt
      ? "can no longer be used, unless its connection is encrypted"
      : "";
  };
  return harmsTo(state, handlesIn(state, share.name), harmTo);
}
