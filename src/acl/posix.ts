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

/** In a sticky directory, only its owner may remove other users' files. */
export type PosixKind = "file" | "directory" | "sticky";

/** POSIX lets everybody see these who can reach the file. */
const NEVER_DENIED = access.readControl | access.synchronize | access.readAttributes;

function maskOf(bits: number, kind: PosixKind): number {
  const writes = FileRights.write | (kind === "directory" ? DirectoryRight.deleteChild : 0);
  // Adding to a directory takes the right to search it too.
  const mayWrite = kind === "file" ? (bits & 2) !== 0 : (bits & 3) === 3;
  return (bits & 4 ? FileRights.read : 0) | (mayWrite ? writes : 0) | (bits & 1 ? FileRights.execute : 0);
}

/** In POSIX the first class that matches decides, while Windows adds entries up: deny entries make up the difference. */
export function acesOf({ owner, users, groups, other }: PosixPermissions, kind: PosixKind, flags = 0): Ace[] {
  const aces: Ace[] = [];
  const add = (allow: boolean, sid: string, mask: number) =>
    mask !== 0 && aces.push({ allow, flags, mask, sid });
  const limit = (sid: string, own: number, later: number) => add(false, sid, later & ~own & ~NEVER_DENIED);
  const everyone = maskOf(other, kind);
  const ofGroups = groups.reduce((mask, { bits }) => mask | maskOf(bits, kind), everyone);
  const owners = maskOf(owner.bits, kind === "file" ? kind : "directory");
  // The owner may chmod, and so is given the right to change the ACL.
  add(true, owner.sid, owners | (owner.bits & 2 ? access.writeDac | access.writeOwner : 0));
  limit(owner.sid, owners, ofGroups);
  for (const { sid, bits } of users.filter((user) => user.sid !== owner.sid)) {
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

const EVERYBODY: readonly string[] = [
  WellKnownSid.EVERYONE,
  WellKnownSid.AUTHENTICATED_USERS,
  WellKnownSid.NETWORK,
  WellKnownSid.BUILTIN_USERS,
];
const UNAFFECTED: readonly string[] = [
  WellKnownSid.CREATOR_OWNER,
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
    const reaching = tokens.filter((sids) => sids.includes(sid) && sids.some((each) => reach.has(each)));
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

/** Who reaches the content of a directory that `reach` leads to. */
export function reachInside(directory: PosixPermissions, reach: Reach, tokens: Tokens): Reach {
  const dacl = narrow(acesOf(directory, "directory"), reach, tokens);
  const searching = dacl.filter(({ mask }) => mask & access.execute);
  if (searching.every(({ allow }) => allow)) {
    const sids = new Set(searching.map(({ sid }) => sid));
    return sids.has(WellKnownSid.EVERYONE) ? null : sids;
  }
  // A set of SIDs cannot say "all but", so the users are named.
  const descriptor = { control: 0, owner: null, group: null, dacl };
  const passing = tokens.filter(
    (sids) => grantedBy(descriptor, new Set([...sids, ...EVERYBODY])) & access.execute,
  );
  return new Set(passing.flatMap((sids) => sids.slice(0, 1)));
}

/** In a sticky directory, users may remove what they own. */
export function ownerDeletes(sid: string, flags = 0): Ace {
  return { allow: true, flags, mask: access.delete, sid };
}

/** Entries that give new files and directories the permissions that they would have got. */
export function inheritableAces(file: PosixPermissions, directory: PosixPermissions): Ace[] {
  const byCreator = (permissions: PosixPermissions) => ({
    ...permissions,
    owner: { ...permissions.owner, sid: WellKnownSid.CREATOR_OWNER },
  });
  return [
    ...acesOf(byCreator(file), "file", AceFlag.OBJECT_INHERIT | AceFlag.INHERIT_ONLY),
    ...acesOf(byCreator(directory), "directory", AceFlag.CONTAINER_INHERIT | AceFlag.INHERIT_ONLY),
  ];
}
