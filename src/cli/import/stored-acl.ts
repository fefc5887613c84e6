/** The Windows ACL that Samba's `acl_xattr` goes by for a file. */
import { createHash } from "node:crypto";
import type { Descriptor } from "../../acl/descriptor.js";
import { decodeNtacl, posixHashOf } from "../../acl/ntacl.js";
import { aclOfMode, modeOf, type Ownership, type PosixAcl, Tag, unmasked } from "./posix-acl.js";
import { hasModule, isYes, optionOf, type Parameters } from "./smb-conf.js";

const DIRECTORY = 0o040000;
const FILE_TYPE = 0o170000;

/** What `acl_xattr` makes up for a file without an ACL if it ignores POSIX ACLs; null if it does not. */
export function defaultAclStyle(parameters: Parameters): string | null {
  if (!hasModule(parameters, "acl_xattr") || !isYes(parameters, "acl_xattr:ignore system acls")) return null;
  return optionOf(parameters, "acl_xattr:default acl style")?.toLowerCase() ?? "posix";
}

/** Null: Samba ignores the attribute, since the file's owner, mode or POSIX ACL has changed. Throws as `decodeNtacl` does. */
export function storedAcl(value: Buffer, file: Ownership, parameters: Parameters): Descriptor | null {
  const hash = defaultAclStyle(parameters) === null ? posixHashOf(value) : null;
  if (hash === null) return decodeNtacl(value);
  for (const each of equivalents(file)) if (hashOf(each).equals(hash)) return decodeNtacl(value);
  return null;
}

/** What the file may have been when Samba hashed it. A second hash lets Samba accept changes that alter no permission. */
function* equivalents(file: Ownership): Generator<Ownership> {
  const isDirectory = (file.mode & FILE_TYPE) === DIRECTORY;
  for (const acl of [file.acl, unmasked(file.acl)])
    for (let special = 0; special <= 0o7000; special += 0o1000) {
      const mode = (file.mode & FILE_TYPE) | special | modeOf(acl);
      yield { ...file, mode, acl };
      if (!isDirectory) continue;
      // The modules for CephFS and GlusterFS make up a default ACL where there is none.
      yield {
        ...file,
        mode,
        acl,
        defaultAcl: file.defaultAcl.length === 0 ? aclOfMode(mode) : unmasked(file.defaultAcl),
      };
    }
}

const SAMBA_TAGS = new Map<number, number>([
  [Tag.USER, 1],
  [Tag.OWNER, 2],
  [Tag.GROUP, 3],
  [Tag.OWNING_GROUP, 4],
  [Tag.OTHER, 5],
  [Tag.MASK, 6],
]);

/** SHA-256 of Samba's `smb_acl_wrapper` in NDR, where each number is aligned to its size and each structure to 8 bytes. */
function hashOf({ uid, gid, mode, acl, defaultAcl }: Ownership): Buffer {
  const bytes: number[] = [];
  const align = (size: number) => {
    while (bytes.length % size !== 0) bytes.push(0);
  };
  const push = (size: number, value: number) => {
    align(size);
    for (let i = 0; i < size; i++) bytes.push(i < 4 ? (value >>> (8 * i)) & 0xff : 0);
  };
  const pushAcl = (entries: PosixAcl) => {
    push(4, entries.length);
    align(8);
    push(4, entries.length);
    push(4, 0);
    for (const { tag, id, bits } of entries) {
      align(8);
      // The type, and again as the level of a union.
      push(2, SAMBA_TAGS.get(tag) ?? 0);
      push(2, SAMBA_TAGS.get(tag) ?? 0);
      if (tag === Tag.USER || tag === Tag.GROUP) push(8, id);
      push(4, bits);
    }
  };
  const isDirectory = (mode & FILE_TYPE) === DIRECTORY;
  // Two pointers.
  push(4, 0x20000);
  push(4, isDirectory ? 0x20004 : 0);
  push(8, uid);
  push(8, gid);
  push(4, mode);
  pushAcl(acl);
  if (isDirectory) pushAcl(defaultAcl);
  return createHash("sha256").update(Buffer.from(bytes)).digest();
}
