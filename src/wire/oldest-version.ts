import { ErrorCode, HoldfastError } from "./errors.js";

/** The oldest cluster version at which a node serves, and with which the library works. The data of older ones still opens. */
export const OLDEST_LEVEL = 14;

/** The release that has brought that version. A rolling upgrade starts from there. */
export const OLDEST_RELEASE = "0.6.0";

/** What an operator does about a node of an older release. */
export const UPGRADE_WAYS = `upgrade all nodes to ${OLDEST_RELEASE} first, or stop all nodes and then start them with the new release`;

/** False for a program that is too old to take part, and for a cluster that has yet to be founded or raised. */
export function isServable({ level }: { readonly level?: number | null }): boolean {
  return (level ?? 0) >= OLDEST_LEVEL;
}

/** For a call of the library that an older cluster would not understand, or only in part. */
export function clusterTooOld(what: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.UNSUPPORTED_VERSION,
    `${what} need cluster version ${OLDEST_LEVEL}, and this cluster is older`,
    { next: `upgrade all nodes to ${OLDEST_RELEASE} or a later release, and connect again` },
  );
}
