/** POSIX ACLs as Linux keeps them in extended attributes. */
import type { BigIntStats } from "node:fs";
import type { PosixPermissions } from "../../acl/posix.js";
import type { ExtendedAttributes } from "../../vfs/extended-attributes.js";
import type { SambaAccounts } from "./accounts.js";

export const ACCESS_ACL = "system.posix_acl_access";
export const DEFAULT_ACL = "system.posix_acl_default";

export const Tag = { OWNER: 0x1, USER: 0x2, OWNING_GROUP: 0x4, GROUP: 0x8, MASK: 0x10, OTHER: 0x20 } as const;
/** The id of an entry that names no user or group. */
export const NO_ID = 0xffff_ffff;
const ACL_VERSION = 2;
const HEADER_BYTES = 4;
const ENTRY_BYTES = 8;

export type PosixAcl = readonly { readonly tag: number; readonly bits: number; readonly id: number }[];

/** What a file has besides content. */
export interface Ownership {
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
  readonly acl: PosixAcl;
  /** Empty: none. */
  readonly defaultAcl: PosixAcl;
}

export async function readOwnership(
  system: ExtendedAttributes,
  name: string,
  stats: BigIntStats,
): Promise<Ownership> {
  const mode = Number(stats.mode);
  const acl = await system.get(name, ACCESS_ACL);
  const defaultAcl = stats.isDirectory() ? await system.get(name, DEFAULT_ACL) : null;
  return {
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    mode,
    acl: acl === null ? aclOfMode(mode) : decodeAcl(acl),
    defaultAcl: defaultAcl === null ? [] : decodeAcl(defaultAcl),
  };
}

function decodeAcl(value: Buffer): PosixAcl {
  return Array.from({ length: Math.floor((value.length - HEADER_BYTES) / ENTRY_BYTES) }, (_, i) => {
    const at = HEADER_BYTES + ENTRY_BYTES * i;
    return { tag: value.readUInt16LE(at), bits: value.readUInt16LE(at + 2), id: value.readUInt32LE(at + 4) };
  });
}

function encodeAcl(acl: PosixAcl): Buffer {
  const value = Buffer.alloc(HEADER_BYTES + ENTRY_BYTES * acl.length);
  value.writeUInt32LE(ACL_VERSION);
  for (const [i, { tag, bits, id }] of acl.entries()) {
    const at = HEADER_BYTES + ENTRY_BYTES * i;
    value.writeUInt16LE(tag, at);
    value.writeUInt16LE(bits, at + 2);
    value.writeUInt32LE(isNamed(tag) ? id : NO_ID, at + 4);
  }
  return value;
}

export function isNamed(tag: number): boolean {
  return tag === Tag.USER || tag === Tag.GROUP;
}

export function aclOfMode(mode: number): PosixAcl {
  return [Tag.OWNER, Tag.OWNING_GROUP, Tag.OTHER].map((tag, i) => ({
    tag,
    bits: (mode >> (6 - 3 * i)) & 7,
    id: 0,
  }));
}

/** The ACL after a chmod: the mode's group bits are those of the mask, where there is one. */
export function withMode(acl: PosixAcl, mode: number): PosixAcl {
  const group = isExtended(acl) ? Tag.MASK : Tag.OWNING_GROUP;
  return acl.map((entry) => {
    const at = ([Tag.OTHER, group, Tag.OWNER] as number[]).indexOf(entry.tag);
    return at < 0 ? entry : { ...entry, bits: (mode >> (3 * at)) & 7 };
  });
}

export function modeOf(acl: PosixAcl): number {
  const bits = (wanted: number) => acl.find(({ tag }) => tag === wanted)?.bits;
  return (
    ((bits(Tag.OWNER) ?? 0) << 6) |
    ((bits(Tag.MASK) ?? bits(Tag.OWNING_GROUP) ?? 0) << 3) |
    (bits(Tag.OTHER) ?? 0)
  );
}

/** The same permissions, with the mask applied to the entries. */
export function unmasked(acl: PosixAcl): PosixAcl {
  const mask = acl.find(({ tag }) => tag === Tag.MASK)?.bits ?? 7;
  return acl.map((entry) => {
    if (entry.tag === Tag.OWNER || entry.tag === Tag.OTHER) return entry;
    return { ...entry, bits: entry.tag === Tag.MASK ? 7 : entry.bits & mask };
  });
}

/** The entries that Linux goes by. With an empty mask it reads no ACL, so the users and groups named there count as others. */
function effective(acl: PosixAcl): PosixAcl {
  const isRead = (modeOf(acl) & 0o070) !== 0;
  return unmasked(acl).filter(({ tag }) => isRead || (tag !== Tag.USER && tag !== Tag.GROUP));
}

export function hasAcl({ acl, defaultAcl }: Ownership): boolean {
  return isExtended(acl) || defaultAcl.length > 0;
}

function isExtended(acl: PosixAcl): boolean {
  return acl.some(({ tag }) => tag === Tag.MASK);
}

/**
 * What is left of a mode that has to grant no user more than the ACL does. Without its entry, a named user counts as a member of the
 * owning group or as one of the others, and the members of a named group count as others.
 */
export function modeWithinAcl(mode: number, acl: PosixAcl): number {
  if (!isExtended(acl)) return mode;
  const common = (...tags: number[]) =>
    effective(acl).reduce((all, { tag, bits }) => (tags.includes(tag) ? all & bits : all), 7);
  return mode & (0o7700 | (common(Tag.OWNING_GROUP, Tag.USER) << 3) | common(Tag.OTHER, Tag.USER, Tag.GROUP));
}

/**
 * Without its default ACL, new files in a directory get their modes from the client, which usually lets all users read. So the
 * directory itself has to keep out the group, or the others, if the default ACL has kept one of them from reading.
 */
export function modeWithinDefaultAcl(mode: number, defaultAcl: PosixAcl): number {
  if (defaultAcl.length === 0) return mode;
  const ofNewFiles = modeWithinAcl(modeOf(defaultAcl), defaultAcl);
  return mode & (0o7700 | (ofNewFiles & 0o040 ? 0o070 : 0) | (ofNewFiles & 0o004 ? 0o007 : 0));
}

/** Linux turns an ACL of three entries into a mode, in one step. The removal of an ACL would give its mask to the group. */
export async function removeAcls(
  system: ExtendedAttributes,
  name: string,
  { defaultAcl }: Ownership,
  mode: number,
): Promise<void> {
  await system.set(name, ACCESS_ACL, encodeAcl(aclOfMode(mode)));
  if (defaultAcl.length > 0) await system.remove(name, DEFAULT_ACL);
}

/** Also sets the permission bits of the mode. The default ACL comes first, because it lets no user in. */
export async function writeAcls(
  system: ExtendedAttributes,
  name: string,
  { acl, defaultAcl }: Ownership,
): Promise<void> {
  if (defaultAcl.length > 0) await system.set(name, DEFAULT_ACL, encodeAcl(defaultAcl));
  await system.set(name, ACCESS_ACL, encodeAcl(acl));
}

export function hasSameAcls(a: Ownership, b: Ownership): boolean {
  return encodeAcl(a.acl).equals(encodeAcl(b.acl)) && encodeAcl(a.defaultAcl).equals(encodeAcl(b.defaultAcl));
}

type Sids = Pick<SambaAccounts, "sidOfUid" | "sidOfGid">;

/** `owner` and `group` are SIDs. `most`: the bits that any entry may have. */
export function permissionsOf(
  acl: PosixAcl,
  { owner, group }: { readonly owner: string; readonly group: string },
  accounts: Sids,
  most = 7,
): PosixPermissions {
  const entries = effective(acl).map((entry) => ({ ...entry, bits: entry.bits & most }));
  const bitsOf = (wanted: number) => entries.find(({ tag }) => tag === wanted)?.bits ?? 0;
  return {
    owner: { sid: owner, bits: bitsOf(Tag.OWNER) },
    users: entries
      .filter(({ tag }) => tag === Tag.USER)
      .map(({ id, bits }) => ({ sid: accounts.sidOfUid(id), bits })),
    groups: entries
      .filter(({ tag }) => tag === Tag.OWNING_GROUP || tag === Tag.GROUP)
      .map(({ tag, id, bits }) => ({ sid: tag === Tag.GROUP ? accounts.sidOfGid(id) : group, bits })),
    other: bitsOf(Tag.OTHER),
  };
}

export interface UnixUser {
  readonly name: string;
  readonly uid: number;
  /** The primary group comes first. */
  readonly gids: readonly number[];
}

/** What the kernel lets a user do with a file. */
export function bitsFor(user: UnixUser, { uid, gid, acl }: Ownership): number {
  const entries = effective(acl);
  const classes = [
    entries.filter(({ tag }) => tag === Tag.OWNER && uid === user.uid),
    entries.filter(({ tag, id }) => tag === Tag.USER && id === user.uid),
    entries.filter(
      ({ tag, id }) =>
        (tag === Tag.GROUP || tag === Tag.OWNING_GROUP) && user.gids.includes(tag === Tag.GROUP ? id : gid),
    ),
    entries.filter(({ tag }) => tag === Tag.OTHER),
  ];
  return user.uid === 0
    ? 7
    : (classes.find((each) => each.length > 0) ?? []).reduce((all, { bits }) => all | bits, 0);
}

/** The bits that an ACL grants to every user but the owner, whatever the user's groups. */
export function leastOf(acl: PosixAcl): number {
  return acl.reduce((least, { tag, bits }) => (tag === Tag.OWNER ? least : least & bits), 7);
}

export function withOtherWithin(acl: PosixAcl, bits: number): PosixAcl {
  return acl.map((entry) => (entry.tag === Tag.OTHER ? { ...entry, bits: entry.bits & bits } : entry));
}

export function withGroupWithinOther(acl: PosixAcl): PosixAcl {
  const other = modeOf(acl) & 7;
  return acl.map((entry) =>
    entry.tag === Tag.OWNING_GROUP ? { ...entry, bits: entry.bits & other } : entry,
  );
}
