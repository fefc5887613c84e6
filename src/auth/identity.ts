import { createHash } from "node:crypto";
import { parseSid, WellKnownSid } from "../wire/sid.js";

/** What a share with `modes` checks. `gids` has the primary group too. */
export interface PosixIds {
  readonly uid: number;
  readonly gid: number;
  readonly gids: readonly number[];
}

/** Who a client is, as authentication has established it. It belongs to the connection and is not replicated. */
export interface Identity {
  /** The principal, under which the cluster records the client's sessions. */
  readonly name: string;
  /** The user's SID, then those of the user's groups with the primary group first, as "S-1-5-...". */
  readonly sids: readonly string[];
  /** Names of the user's groups in lower case, where they are known. */
  readonly groups: readonly string[];
  /** A local user's ids. */
  readonly posix?: PosixIds;
  /** A domain user's ids, which may change during a login. It throws as `HostIds.ofDomainUser` does. */
  readonly hostIds?: () => PosixIds | undefined;
  /** See `operatorIdentity`. */
  readonly isOperator?: true;
  /** See `absentDomainUser`. */
  readonly groupsUnknown?: true;
}

/** Undefined: the account is `nobody`. Ask only for a share with `modes`, so that no other depends on the name service. */
export function idsOfIdentity({ posix, hostIds }: Identity): PosixIds | undefined {
  return posix ?? hostIds?.();
}

/** Every authenticated client is in these groups. */
export const IMPLICIT_SIDS: readonly string[] = [
  WellKnownSid.BUILTIN_USERS,
  WellKnownSid.EVERYONE,
  WellKnownSid.NETWORK,
  WellKnownSid.AUTHENTICATED_USERS,
];

/**
 * The SID of a local principal (`user:anna`, a certificate) or group (`group:sales`). ACLs on disk contain it, so the
 * derivation must never change. The name takes two sub-authorities: with a 32-bit RID alone, two names could collide.
 */
export function localSid(clusterId: string, name: string): string {
  const cluster = createHash("sha256").update(`holdfast cluster\0${clusterId}`).digest();
  const account = createHash("sha256").update(`holdfast account\0${clusterId}\0${name}`).digest();
  // RIDs below 1000 have fixed meanings.
  const rid = 1000 + (account.readUInt32LE(4) >>> 2);
  return `S-1-5-21-${cluster.readUInt32LE(0)}-${cluster.readUInt32LE(4)}-${account.readUInt32LE(0)}-${rid}`;
}

/** The identity of a principal that is in no group of its own. */
export function localIdentity(clusterId: string, principal: string): Identity {
  return { name: principal, sids: [localSid(clusterId, principal), ...IMPLICIT_SIDS], groups: [] };
}

/** The SID in a domain user's principal, `sid:S-1-5-21-...`; null for any other principal. */
export function sidOfPrincipal(principal: string): string | null {
  return principal.startsWith("sid:") ? parseSid(principal.slice("sid:".length)) : null;
}

/**
 * Stands in for a domain user whose session has moved to this node and who has not authenticated here yet. The user's groups
 * were known only to the previous owner, so every list that names a SID may include the user. It serves to keep the handles
 * that the user has, and must never authorize a client's request. Undefined for other principals.
 */
export function absentDomainUser(principal: string): Identity | undefined {
  const sid = sidOfPrincipal(principal);
  if (sid === null) return undefined;
  return { name: principal, sids: [sid, ...IMPLICIT_SIDS], groups: [], groupsUnknown: true };
}

/** An operator who has asked for the rights to all files: root under modes, an administrator under ACLs, and a writer of each share. */
export function operatorIdentity(principal: string): Identity {
  const sids = [WellKnownSid.BUILTIN_ADMINISTRATORS, ...IMPLICIT_SIDS];
  return { name: principal, sids, groups: [], posix: { uid: 0, gid: 0, gids: [0] }, isOperator: true };
}

/** Administrators have all rights to every file, whatever its ACL says. */
export function isAdministrator({ sids }: Identity): boolean {
  return sids.includes(WellKnownSid.BUILTIN_ADMINISTRATORS);
}

/** A list such as a share's `users`: principals, `group:NAME`, `group:SID` and `sid:SID`. */
export class PrincipalList {
  private readonly principals = new Set<string>();
  private readonly sids = new Set<string>();
  private readonly groups = new Set<string>();

  constructor(entries: readonly string[]) {
    for (const entry of entries) {
      const [, kind, name = ""] = /^(group|sid):(.*)$/s.exec(entry) ?? [];
      const sid = parseSid(name);
      if (sid !== null) this.sids.add(sid);
      else if (kind === "group") this.groups.add(name.normalize("NFC").toLowerCase());
      else this.principals.add(entry);
    }
  }

  includes({ name, sids, groups, groupsUnknown }: Identity): boolean {
    return (
      this.principals.has(name) ||
      (groupsUnknown === true && this.sids.size > 0) ||
      (this.sids.size > 0 && sids.some((sid) => this.sids.has(sid))) ||
      groups.some((group) => this.groups.has(group))
    );
  }
}
