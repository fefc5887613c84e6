/** Windows ACLs that grant what POSIX permissions did. Only the import from Samba needs them. */
import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import { grantedBy } from "./access-check.js";
import { type Ace, AceFlag } from "./descriptor.js";
import { DirectoryRight, FileRights } from "./rights.js";

/** Permission bits (r 4, w 2, x 1) of one user or group, with the ACL's mask applied. */
export interface PosixEntry {
  readonly sid: string;
  readonly bits: number;
}

export interface PosixPermissions {
  readonly owner: PosixEntry;
  readonly users: readonly PosixEntry[];
  /** The owning group and the named ones. */
  readonly groups: readonly PosixEntry[];
  readonly other: number;
}

export interface PosixKind {
  readonly directory: boolean;
  /** As with Samba's `acl_xattr`: the write bit alone allows to delete, through any entry that names the user. */
  readonly writersDelete?: boolean;
}

/** POSIX lets everybody see these who can reach the file. */
const NEVER_DENIED = access.readControl | access.synchronize | access.readAttributes;

function maskOf(bits: number, { directory, writersDelete }: PosixKind): number {
  const has = (wanted: number) => (bits & wanted) === wanted;
  const deleteChild = directory ? DirectoryRight.deleteChild : 0;
  return (
    (has(4) ? FileRights.read : 0) |
    // Adding to a directory takes the right to search it too.
    (has(directory ? 3 : 2) ? FileRights.write | deleteChild : 0) |
    // The right to execute a file lets a client read it.
    (has(directory ? 1 : 5) ? FileRights.execute : 0) |
    (has(2) && writersDelete ? access.delete | deleteChild : 0)
  );
}

/** In POSIX the first class that matches decides, while Windows adds entries up: deny entries make up the difference. */
export function acesOf({ owner, users, groups, other }: PosixPermissions, kind: PosixKind, flags = 0): Ace[] {
  const aces: Ace[] = [];
  const add = (allow: boolean, sid: string, mask: number) =>
    mask !== 0 && aces.push({ allow, flags, mask, sid });
  const kept = NEVER_DENIED | (kind.writersDelete ? access.delete | DirectoryRight.deleteChild : 0);
  const limit = (sid: string, own: number, later: number) => add(false, sid, later & ~own & ~kept);
  const sum = (entries: readonly PosixEntry[], start: number) =>
    entries.reduce((mask, { bits }) => mask | maskOf(bits, kind), start);
  const everyone = maskOf(other, kind);
  const ofGroups = sum(groups, everyone);
  const owners = maskOf(owner.bits, kind);
  // The owner may chmod, and so is given the right to change the ACL.
  add(true, owner.sid, owners | (owner.bits & 2 ? access.writeDac | access.writeOwner : 0));
  limit(
    owner.sid,
    owners,
    sum(
      users.filter(({ sid }) => sid === owner.sid || owner.sid === WellKnownSid.CREATOR_OWNER),
      ofGroups,
    ),
  );
  for (const { sid, bits } of users) {
    add(true, sid, maskOf(bits, kind));
    limit(sid, maskOf(bits, kind), ofGroups);
  }
  for (const { sid, bits } of groups) add(true, sid, maskOf(bits, kind));
  for (const { sid, bits } of groups) limit(sid, maskOf(bits, kind), everyone);
  add(true, WellKnownSid.EVERYONE, everyone);
  return aces;
}

/** The SIDs whose holders may search every directory down to some place; null: everybody. */
export type Reach = ReadonlySet<string> | null;

/** The SIDs of each user whose groups are known, the user's own first. */
export type Tokens = readonly (readonly string[])[];

export const EVERYBODY: readonly string[] = [
  WellKnownSid.EVERYONE,
  WellKnownSid.AUTHENTICATED_USERS,
  WellKnownSid.NETWORK,
  WellKnownSid.BUILTIN_USERS,
];
const UNAFFECTED: readonly string[] = [
  WellKnownSid.CREATOR_OWNER,
  WellKnownSid.CREATOR_GROUP,
  WellKnownSid.OWNER_RIGHTS,
  WellKnownSid.LOCAL_SYSTEM,
  WellKnownSid.BUILTIN_ADMINISTRATORS,
];

/**
 * POSIX protects a file by the directories above it, and Windows does not look at those. So what an entry allows is given only to
 * those of its holders who could reach the file. Holders who are not known lose it.
 */
export function narrow(aces: readonly Ace[], reach: Reach, tokens: Tokens): Ace[] {
  const holders = (sid: string): Iterable<string> => {
    if (reach === null || reach.has(sid) || UNAFFECTED.includes(sid)) return [sid];
    if (EVERYBODY.includes(sid)) return reach;
    const reaching = tokens.filter((sids) => sids.includes(sid) && reaches(sids, reach));
    return reaching.flatMap((sids) => sids.slice(0, 1));
  };
  const narrowed = aces.flatMap((ace) =>
    ace.allow ? [...holders(ace.sid)].map((sid) => ({ ...ace, sid })) : [ace],
  );
  const repeats = (ace: Ace, i: number) =>
    narrowed.some(
      ({ allow, sid, flags, mask }, j) =>
        j < i && allow === ace.allow && sid === ace.sid && flags === ace.flags && (ace.mask & ~mask) === 0,
    );
  return narrowed.filter((ace, i) => !repeats(ace, i));
}

/** What these entries grant to the holder of these SIDs, apart from an owner's own rights. */
export function rightsIn(dacl: readonly Ace[], sids: readonly string[], owner: string | null = null): number {
  return grantedBy({ control: 0, owner, group: null, dacl }, new Set([...sids, ...EVERYBODY]));
}

/** Who reaches the content of a directory with these entries, if `reach` leads to it. */
export function reachInside(directory: readonly Ace[], reach: Reach, tokens: Tokens): Reach {
  const searching = narrow(directory, reach, tokens).filter(({ mask }) => mask & access.execute);
  // A set of SIDs cannot say "all but", so behind a deny entry the users are named.
  const denyAt = searching.findIndex(({ allow }) => !allow);
  const sids = new Set(searching.slice(0, denyAt < 0 ? undefined : denyAt).map(({ sid }) => sid));
  if (sids.has(WellKnownSid.EVERYONE)) return null;
  const others = tokens.filter(
    (token) => !reaches(token, sids) && rightsIn(searching, token) & access.execute,
  );
  return new Set([...sids, ...others.flatMap((token) => token.slice(0, 1))]);
}

export function reaches(sids: readonly string[], reach: Reach): boolean {
  return reach === null || sids.some((sid) => reach.has(sid));
}

/** Entries that give new files and directories the permissions that they would have got. */
export function inheritableAces(
  file: PosixPermissions,
  directory: PosixPermissions,
  writersDelete: boolean,
): Ace[] {
  const { OBJECT_INHERIT, CONTAINER_INHERIT, INHERIT_ONLY, NO_PROPAGATE_INHERIT } = AceFlag;
  const ofFiles = (permissions: PosixPermissions, flags = 0) =>
    acesOf(permissions, { directory: false, writersDelete }, OBJECT_INHERIT | INHERIT_ONLY | flags);
  // Further down, those who cannot search the new directories do not reach the files in them, nor list the directories.
  const behind = ({ owner, users, groups, other }: PosixPermissions): PosixPermissions => {
    const searched = (own: readonly PosixEntry[]) => (entry: PosixEntry) =>
      (own.find(({ sid }) => sid === entry.sid)?.bits ?? directory.other) & 1 ? entry : { ...entry, bits: 0 };
    return {
      owner,
      users: users.map(searched(directory.users)),
      groups: groups.map(searched(directory.groups)),
      other: directory.other & 1 ? other : 0,
    };
  };
  const isAlike = JSON.stringify(ofFiles(behind(file))) === JSON.stringify(ofFiles(file));
  return [
    ...(isAlike ? [] : ofFiles(file, NO_PROPAGATE_INHERIT)),
    ...ofFiles(behind(file)),
    ...acesOf(behind(directory), { directory: true, writersDelete }, CONTAINER_INHERIT | INHERIT_ONLY),
  ];
}
