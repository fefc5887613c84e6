/** POSIX ACLs as Linux keeps them in extended attributes, and as getfacl prints them. */
import type { PosixPermissions } from "../../acl/posix.js";
import type { SambaAccounts } from "./accounts.js";

export const ACCESS_ACL = "system.posix_acl_access";
export const DEFAULT_ACL = "system.posix_acl_default";

const Tag = { OWNER: 0x1, USER: 0x2, OWNING_GROUP: 0x4, GROUP: 0x8, MASK: 0x10, OTHER: 0x20 } as const;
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

export function decodeAcl(value: Buffer): PosixAcl {
  return Array.from({ length: Math.floor((value.length - HEADER_BYTES) / ENTRY_BYTES) }, (_, i) => {
    const at = HEADER_BYTES + ENTRY_BYTES * i;
    return { tag: value.readUInt16LE(at), bits: value.readUInt16LE(at + 2), id: value.readUInt32LE(at + 4) };
  });
}

export function aclOfMode(mode: number): PosixAcl {
  return [Tag.OWNER, Tag.OWNING_GROUP, Tag.OTHER].map((tag, i) => ({
    tag,
    bits: (mode >> (6 - 3 * i)) & 7,
    id: 0,
  }));
}

/** `most`: the bits that any entry may have. */
export function permissionsOf(
  acl: PosixAcl,
  { uid, gid }: Ownership,
  accounts: Pick<SambaAccounts, "sidOfUid" | "sidOfGid">,
  most = 7,
): PosixPermissions {
  const bitsOf = (wanted: number, otherwise = 0) =>
    (acl.find(({ tag }) => tag === wanted)?.bits ?? otherwise) & most;
  const mask = bitsOf(Tag.MASK, 7);
  return {
    owner: { sid: accounts.sidOfUid(uid), bits: bitsOf(Tag.OWNER) },
    users: acl
      .filter(({ tag }) => tag === Tag.USER)
      .map(({ id, bits }) => ({ sid: accounts.sidOfUid(id), bits: bits & mask })),
    groups: acl
      .filter(({ tag }) => tag === Tag.OWNING_GROUP || tag === Tag.GROUP)
      .map(({ tag, id, bits }) => ({
        sid: accounts.sidOfGid(tag === Tag.GROUP ? id : gid),
        bits: bits & mask,
      })),
    other: bitsOf(Tag.OTHER),
  };
}

const TAG_NAMES = new Map<number, string>([
  [Tag.OWNER, "user"],
  [Tag.USER, "user"],
  [Tag.OWNING_GROUP, "group"],
  [Tag.GROUP, "group"],
  [Tag.MASK, "mask"],
  [Tag.OTHER, "other"],
]);

/** A record for `setfacl --restore`. `path` is in Latin-1, one character a byte. */
export function restoreRecord(path: string, { uid, gid, mode, acl, defaultAcl }: Ownership): string {
  const letters = (bits: number, all: string) =>
    all.replace(/./g, (letter, i: number) => (bits & (4 >> i) ? letter : "-"));
  const lines = (entries: PosixAcl, prefix: string) =>
    entries.map(({ tag, bits, id }) => {
      const named = tag === Tag.USER || tag === Tag.GROUP;
      return `${prefix}${TAG_NAMES.get(tag)}:${named ? id : ""}:${letters(bits, "rwx")}`;
    });
  const escaped = path.replace(
    /[^!-[\]-~]/g,
    (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`,
  );
  const head = [
    `# file: ${escaped}`,
    `# owner: ${uid}`,
    `# group: ${gid}`,
    `# flags: ${letters(mode >> 9, "sst")}`,
  ];
  return `${[...head, ...lines(acl, ""), ...lines(defaultAcl, "default:")].join("\n")}\n\n`;
}
