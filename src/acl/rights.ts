import { access } from "../wire/access.js";

/** What three bits of an access mask mean for a directory. */
export const DirectoryRight = { list: 0x1, addFile: 0x2, addSubdirectory: 0x4, deleteChild: 0x40 } as const;

const COMMON = access.readControl | access.synchronize;

/** FILE_GENERIC_READ and its kin (MS-SMB2 2.2.13.1.1). */
export const FileRights = {
  read: COMMON | access.readData | access.readEa | access.readAttributes,
  write: COMMON | access.writeData | access.appendData | access.writeEa | access.writeAttributes,
  execute: COMMON | access.execute | access.readAttributes,
} as const;

/** What access-based enumeration requires of an entry. */
export const VISIBLE = access.readData | access.readEa | access.readAttributes;

const GENERIC = access.genericRead | access.genericWrite | access.genericExecute | access.genericAll;

/** Replaces generic rights by those that they stand for. */
export function mapGeneric(mask: number): number {
  let mapped = mask & ~GENERIC;
  if (mask & access.genericRead) mapped |= FileRights.read;
  if (mask & access.genericWrite) mapped |= FileRights.write;
  if (mask & access.genericExecute) mapped |= FileRights.execute;
  if (mask & access.genericAll) mapped |= access.all;
  return mapped;
}

/** The basic permissions of Explorer's Security tab; `read` is its "Read & execute". */
export const NAMED_RIGHTS: ReadonlyMap<string, number> = new Map([
  ["full", access.all],
  ["modify", FileRights.read | FileRights.write | FileRights.execute | access.delete],
  ["read", FileRights.read | FileRights.execute],
  // Without READ_CONTROL and SYNCHRONIZE, or denying it would deny reading too.
  ["write", FileRights.write & ~COMMON],
]);

/** A name, or the mask in hexadecimal. */
export function formatRights(mask: number): string {
  for (const [name, named] of NAMED_RIGHTS) if (named === mask) return name;
  return `0x${mask.toString(16)}`;
}

/** The inverse of `formatRights`; null if the text is neither. */
export function parseRights(text: string): number | null {
  const mask = /^0x[0-9a-f]{1,8}$/i.test(text) ? mapGeneric(Number(text)) : NAMED_RIGHTS.get(text);
  return mask === undefined || mask === 0 || (mask & ~access.all) !== 0 ? null : mask;
}
