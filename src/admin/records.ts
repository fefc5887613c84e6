/** What the commands and the console read from the records of sessions and locks. */
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/** How the client name of a WebDAV session begins. */
export const WEBDAV_CLIENT = "webdav ";

/** Sessions do not record their protocol: WebDAV names its clients, and only SMB and NFS propose the id of a session with a stream. */
export function protocolOf(session: v1.ISessionRecord | undefined): "SMB" | "NFS" | "WebDAV" | "gRPC" {
  const isProposed = (session?.derivedFrom || (session?.id ?? 0)) >= limits.proposedSessionIdMin;
  if (session?.posix) return isProposed ? "NFS" : "gRPC";
  if (session?.clientName?.startsWith(WEBDAV_CLIENT)) return "WebDAV";
  return isProposed && !session?.singleCalls ? "SMB" : "gRPC";
}

/** A byte-range lock. Only a POSIX lock has an owner. */
export interface ShownLock {
  readonly offset: number | bigint;
  readonly length: number | bigint;
  readonly exclusive: boolean;
  readonly owner?: Uint8Array;
  readonly whole?: boolean;
}

export const isAdvisory = ({ owner }: ShownLock): boolean => !!owner?.length;

/** A POSIX lock that covers all that the file may grow to. */
export function isToEnd(lock: ShownLock): boolean {
  return isAdvisory(lock) && (!!lock.whole || BigInt(lock.offset) + BigInt(lock.length) >= 2n ** 64n);
}
