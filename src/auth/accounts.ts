import { BoundedMap } from "../runtime/bounded-map.js";
import { parseSid, WellKnownSid } from "../wire/sid.js";
import type { HostIds } from "./host/host-ids.js";
import { type Identity, IMPLICIT_SIDS, localSid, PrincipalList, sidOfPrincipal } from "./identity.js";
import { gidsAmong, groupKey, type Membership, plainName, type UserIds } from "./users/users-file.js";

/** A user or a group that a SID stands for. */
export interface Account {
  readonly sid: string;
  readonly name: string;
  /** The NetBIOS name of its domain, or the cluster's id in upper case. Empty for some well-known SIDs. */
  readonly domain: string;
  readonly kind: "user" | "group" | "alias" | "well-known";
}

/** Translates between names and SIDs. Null: no such account. Rejects with NOT_READY if the domain cannot be asked. */
export interface Accounts {
  lookupSid(sid: string): Promise<Account | null>;
  /** Takes `anna`, `user:anna`, `group:sales`, `cert:NAME`, `OFFICE\anna`, `Everyone` or a SID. */
  lookupName(name: string): Promise<Account | null>;
  /** The ids of the local user and of the host's user with this uid. Throws NOT_READY while they are being looked up. */
  idsOf?(uid: number): Identity["posix"];
}

/** What the accounts of a cluster are made from. All but the id is read again after `ClusterAccounts.refresh`. */
export interface AccountSources {
  readonly clusterId: string;
  readonly members?: () => Iterable<Membership>;
  /** Principals that the configuration names. Certificates are known in no other way. */
  readonly principals?: () => Iterable<string>;
  /** `domain.administrators`. */
  readonly administrators?: readonly string[] | undefined;
  readonly domain?: () => Accounts | undefined;
  readonly hostIds?: () => HostIds | undefined;
}

/** Members of the local group of this name are administrators. */
const ADMINISTRATORS = "administrators";
const IDENTITIES_MAX = 10_000;

const WELL_KNOWN: readonly Account[] = [
  { sid: WellKnownSid.EVERYONE, domain: "", name: "Everyone", kind: "well-known" },
  { sid: WellKnownSid.CREATOR_OWNER, domain: "", name: "CREATOR OWNER", kind: "well-known" },
  { sid: WellKnownSid.CREATOR_GROUP, domain: "", name: "CREATOR GROUP", kind: "well-known" },
  { sid: WellKnownSid.OWNER_RIGHTS, domain: "", name: "OWNER RIGHTS", kind: "well-known" },
  { sid: WellKnownSid.NETWORK, domain: "NT AUTHORITY", name: "NETWORK", kind: "well-known" },
  {
    sid: WellKnownSid.AUTHENTICATED_USERS,
    domain: "NT AUTHORITY",
    name: "Authenticated Users",
    kind: "well-known",
  },
  { sid: WellKnownSid.LOCAL_SYSTEM, domain: "NT AUTHORITY", name: "SYSTEM", kind: "well-known" },
  { sid: WellKnownSid.BUILTIN_ADMINISTRATORS, domain: "BUILTIN", name: "Administrators", kind: "alias" },
  { sid: WellKnownSid.BUILTIN_USERS, domain: "BUILTIN", name: "Users", kind: "alias" },
];

/** The SIDs and ids that records name, and the groups of each principal. Several users may share a principal. */
interface Memberships {
  readonly userSids: Map<string, string>;
  readonly groupSids: Map<string, string>;
  readonly userIds: Map<string, UserIds>;
  readonly byUid: Map<number, string>;
  readonly gids: ReadonlyMap<string, number>;
  readonly groupsOf: Map<string, Set<string>>;
}

interface Names {
  readonly bySid: Map<string, Account>;
  /** By `user:NAME`, `group:NAME` and `cert:NAME`. */
  readonly byName: Map<string, Account>;
}

/** Local users, groups and certificates, with well-known SIDs and a domain's accounts behind the same lookups. */
export class ClusterAccounts implements Accounts {
  private readonly identities = new BoundedMap<string, Identity>(IDENTITIES_MAX);
  private readonly administrators: PrincipalList;
  /** Both are built at their first use: only lookups pay for deriving every user's SID. */
  private memberships: Memberships | null = null;
  private names: Names | null = null;

  constructor(private readonly sources: AccountSources) {
    this.administrators = new PrincipalList(sources.administrators ?? []);
  }

  /** To be called after users or configuration have changed. */
  refresh(): void {
    this.identities.clear();
    this.memberships = null;
    this.names = null;
  }

  /** The identity of a principal that brings none from a domain. */
  identityOf(principal: string): Identity {
    const known = this.identities.get(principal);
    if (known !== undefined) return known;
    const groups = [...(this.membershipsNow().groupsOf.get(principal) ?? [])];
    const sids = [this.userSid(principal), ...groups.map((group) => this.groupSid(group)), ...IMPLICIT_SIDS];
    const plain = { name: principal, sids, groups };
    if (groups.includes(ADMINISTRATORS) || this.administrators.includes(plain))
      sids.push(WellKnownSid.BUILTIN_ADMINISTRATORS);
    const identity = { ...plain, sids: [...new Set(sids)], ...this.posixOf(principal, groups) };
    this.identities.set(principal, identity);
    return identity;
  }

  idsOf(uid: number): Identity["posix"] {
    const principal = this.membershipsNow().byUid.get(uid);
    const local = principal === undefined ? undefined : this.identityOf(principal).posix;
    const ofHost = this.sources.hostIds?.()?.ofUid(uid);
    return local && ofHost ? { ...local, gids: [...local.gids, ...ofHost.gids] } : (local ?? ofHost);
  }

  async lookupSid(sid: string): Promise<Account | null> {
    const local = WELL_KNOWN.find((account) => account.sid === sid) ?? this.namesNow().bySid.get(sid);
    return local ?? this.sources.domain?.()?.lookupSid(sid) ?? null;
  }

  async lookupName(text: string): Promise<Account | null> {
    const [, kind, rest = ""] = /^(?:(user|group|sid|cert):)?(.*)$/s.exec(text) ?? [];
    const sid = parseSid(rest);
    if (sid !== null) return this.lookupSid(sid);
    if (kind === "cert") return this.account(rest, this.userSid(rest), "user");
    const separator = rest.indexOf("\\");
    const domain = rest.slice(0, Math.max(separator, 0)).toUpperCase();
    const name = rest.slice(separator + 1);
    const key = groupKey(name);
    if (domain === "" || domain === this.sources.clusterId.toUpperCase()) {
      const keys = kind === undefined ? [`user:${key}`, `group:${key}`, `cert:${name}`] : [`${kind}:${key}`];
      const local = keys.map((each) => this.namesNow().byName.get(each)).find((account) => account);
      if (local !== undefined) return local;
    }
    const wellKnown = WELL_KNOWN.find(
      (account) => account.name.toLowerCase() === key && (domain === "" || domain === account.domain),
    );
    return wellKnown ?? this.sources.domain?.()?.lookupName(rest) ?? null;
  }

  /** A user or group by name or number. A local user hides the host's of that name, even without a uid. */
  async lookupOwner(
    kind: "user" | "group",
    key: string,
  ): Promise<{ name: string; id: number; gid?: number } | null> {
    const { userIds, gids } = this.membershipsNow();
    const matches = (name: string, id?: number) =>
      /^\d+$/.test(key) ? id === Number(key) : groupKey(name) === groupKey(key);
    if (kind === "group") {
      for (const [name, id] of gids) if (matches(name, id)) return { name, id };
    } else
      for (const { name, principal } of this.sources.members?.() ?? []) {
        const ids = userIds.get(principal);
        if (matches(name, ids?.uid)) return ids ? { name, id: ids.uid, gid: ids.gid } : null;
      }
    return this.sources.hostIds?.()?.nameService.owner(kind, key) ?? null;
  }

  private posixOf(principal: string, groups: readonly string[]): Pick<Identity, "posix"> {
    const { userIds, gids } = this.membershipsNow();
    const ids = userIds.get(principal);
    if (ids === undefined) return {};
    return {
      posix: { ...ids, gids: [...new Set([ids.gid, ...groups.flatMap((group) => gids.get(group) ?? [])])] },
    };
  }

  private userSid(principal: string): string {
    const named = this.membershipsNow().userSids.get(principal) ?? sidOfPrincipal(principal);
    return named ?? localSid(this.sources.clusterId, principal);
  }

  private groupSid(key: string): string {
    const named = this.membershipsNow().groupSids.get(key);
    if (named !== undefined) return named;
    return key === ADMINISTRATORS
      ? WellKnownSid.BUILTIN_ADMINISTRATORS
      : localSid(this.sources.clusterId, `group:${key}`);
  }

  private account(name: string, sid: string, kind: Account["kind"]): Account {
    return { sid, name, domain: this.sources.clusterId.toUpperCase(), kind };
  }

  private membershipsNow(): Memberships {
    if (this.memberships !== null) return this.memberships;
    const members = [...(this.sources.members?.() ?? [])];
    const found: Memberships = {
      userSids: new Map(),
      groupSids: new Map(),
      userIds: new Map(),
      byUid: new Map(),
      gids: gidsAmong(members),
      groupsOf: new Map(),
    };
    // Where records disagree the lowest SID and the highest ids win, so that nodes agree whatever the order of their records.
    const name = (sids: Map<string, string>, key: string, sid: string | undefined) => {
      if (sid !== undefined && sid <= (sids.get(key) ?? sid)) sids.set(key, sid);
    };
    for (const { principal, sid, ids, groups = [] } of members) {
      const other = found.userIds.get(principal);
      if (ids && (!other || (ids.uid - other.uid || ids.gid - other.gid) > 0))
        found.userIds.set(principal, ids);
      name(found.userSids, principal, sid);
      for (const group of groups) {
        const key = groupKey(group.name);
        name(found.groupSids, key, group.sid);
        found.groupsOf.set(principal, (found.groupsOf.get(principal) ?? new Set<string>()).add(key));
      }
    }
    for (const [principal, { uid }] of found.userIds)
      if (principal <= (found.byUid.get(uid) ?? principal)) found.byUid.set(uid, principal);
    return (this.memberships = found);
  }

  private namesNow(): Names {
    if (this.names !== null) return this.names;
    const found: Names = { bySid: new Map(), byName: new Map() };
    const add = (key: string, account: Account) => {
      found.byName.set(key, account);
      if (!found.bySid.has(account.sid)) found.bySid.set(account.sid, account);
    };
    for (const { name, principal, groups = [] } of this.sources.members?.() ?? []) {
      add(`user:${plainName(name)}`, this.account(name, this.userSid(principal), "user"));
      for (const group of groups) {
        const key = groupKey(group.name);
        if (!found.byName.has(`group:${key}`))
          add(`group:${key}`, this.account(group.name, this.groupSid(key), "group"));
      }
    }
    for (const principal of this.sources.principals?.() ?? [])
      if (!/^(user|group|sid):/.test(principal))
        add(`cert:${principal}`, this.account(principal, this.userSid(principal), "user"));
    return (this.names = found);
  }
}
