/**
 * Turns a security descriptor into owner, group and mode. A mode has three classes of users, and a DACL may tell the members of a
 * class apart. So a class gets a permission only if the DACL grants it to every user who could be in that class.
 */
import { type Ace, AceFlag, type Descriptor } from "../acl/descriptor.js";
import { DirectoryRight, mapGeneric } from "../acl/rights.js";
import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import { sidOfGid, sidOfUid, sidsOf } from "./access-mask.js";
import {
  allowedIds,
  type Credentials,
  type Inode,
  type Labels,
  PERMISSIONS,
  R_OK,
  S_ISVTX,
  W_OK,
  X_OK,
} from "./rules.js";

const { EVERYONE, AUTHENTICATED_USERS, BUILTIN_USERS, CREATOR_OWNER, CREATOR_GROUP, OWNER_RIGHTS } =
  WellKnownSid;
const ALL_USERS = [EVERYONE, AUTHENTICATED_USERS, BUILTIN_USERS];
const NULL_DACL: readonly Ace[] = [{ allow: true, flags: 0, mask: access.all, sid: EVERYONE }];
const WRITES = access.writeData | access.appendData;
/** For chown(2), no change. */
const NO_ID = 0xffff_ffff;

function numberIn(sid: string | null, prefix: string): number | undefined {
  const number = sid?.startsWith(prefix) ? Number(sid.slice(prefix.length)) : Number.NaN;
  return number < NO_ID ? number : undefined;
}

export const uidOfSid = (sid: string | null) => numberIn(sid, "S-1-22-1-");
export const gidOfSid = (sid: string | null) => numberIn(sid, "S-1-22-2-");
/** Linux (`modefromsid`) and macOS send a mode as such a SID, beside entries that may grant everything. */
const modeOfSid = (sid: string) => numberIn(sid, "S-1-5-88-3-");

/**
 * What `inode` becomes when the user `who`, whose account has `accountSids`, gives it this descriptor. An owner or a group that the
 * user may not choose stays as it is. Without a DACL the mode stays.
 */
export function labelsOfDescriptor(
  who: Credentials,
  accountSids: readonly string[],
  inode: Inode,
  { owner, group, dacl }: Descriptor,
): Labels {
  const entries = (dacl ?? NULL_DACL).filter(({ flags }) => (flags & AceFlag.INHERIT_ONLY) === 0);
  // A program that copies only the DACL names the group in its entries.
  const named = entries.flatMap(({ sid }) => gidOfSid(sid) ?? []);
  const wanted = {
    uid: uidOfSid(owner),
    gid: gidOfSid(group) ?? (named.includes(inode.gid) ? inode.gid : named[0]),
  };
  const { uid, gid } = allowedIds(who, inode, wanted);
  if (dacl === undefined) return { mode: inode.mode, uid, gid };

  const isOwn = uid === who.uid;
  const ofOwner = [sidOfUid(uid), CREATOR_OWNER, OWNER_RIGHTS, ...(isOwn ? accountSids.slice(0, 1) : [])];
  const ofGroup = [sidOfGid(gid), CREATOR_GROUP];
  const ofCaller = [...ofOwner, ...sidsOf(who), ...accountSids];
  const toOwner = isOwn
    ? grantedToAll(entries, ofCaller, () => false)
    : grantedToAll(entries, ofOwner, () => true);
  const toGroup = grantedToAll(entries, ofGroup, (sid) => !ofOwner.includes(sid));
  const toOthers = grantedToAll(entries, [], (sid) => !ofOwner.includes(sid) && !ofGroup.includes(sid));
  const granted = (bitsOf(toOwner) << 6) | (bitsOf(toGroup) << 3) | bitsOf(toOthers);
  const permissions = entries.reduce((mode, { sid }) => mode & (modeOfSid(sid) ?? PERMISSIONS), granted);
  const isSticky = inode.type === "directory" && [toGroup, toOthers].some(addsWithoutDeleting);
  return { mode: (inode.mode & ~PERMISSIONS) | (isSticky ? S_ISVTX : 0) | permissions, uid, gid };
}

/** True if no user is kept from reading a file with this descriptor. */
export function isReadableByAll({ dacl }: Descriptor): boolean {
  const entries = (dacl ?? NULL_DACL).filter(({ flags }) => (flags & AceFlag.INHERIT_ONLY) === 0);
  return dacl !== undefined && (grantedToAll(entries, [], () => true) & access.readData) !== 0;
}

/** The rights of every user who has the SIDs `held`, and any of those for which `mayHold` is true. */
function grantedToAll(
  entries: readonly Ace[],
  held: readonly string[],
  mayHold: (sid: string) => boolean,
): number {
  const certain = new Set([...held, ...ALL_USERS]);
  let [granted, denied] = [0, 0];
  for (const { allow, mask, sid } of entries) {
    if (allow && certain.has(sid)) granted |= mapGeneric(mask) & ~denied;
    if (!allow && (certain.has(sid) || mayHold(sid))) denied |= mapGeneric(mask);
  }
  return granted;
}

function bitsOf(rights: number): number {
  return (
    (rights & access.readData ? R_OK : 0) |
    ((rights & WRITES) === WRITES ? W_OK : 0) |
    (rights & access.execute ? X_OK : 0)
  );
}

/** The write permission of a directory would let such a class delete the files of others, unless the directory is sticky. */
function addsWithoutDeleting(rights: number): boolean {
  return (bitsOf(rights) & W_OK) !== 0 && (rights & (DirectoryRight.deleteChild | access.delete)) === 0;
}
