/** The extended attribute in which Samba's acl_xattr keeps a descriptor. The descriptor's offsets count from the attribute's start. */
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type Descriptor, decodeDescriptor, encodeDescriptor } from "./descriptor.js";

/** Version, union level, pointer. Version 1 has no hash of the POSIX permissions, so Samba accepts it whatever they are. */
const VERSION_1 = Buffer.from([1, 0, 1, 0, 0, 0, 2, 0]);

/** Where the descriptor begins behind the hashes. */
const FIXED_STARTS = new Map([
  [1, VERSION_1.length],
  [2, 28],
  [3, 80],
]);
/** Version 4 has a description here; then, aligned to four bytes, a time and a second hash. */
const DESCRIPTION_AT = 78;
const TIME_AND_HASH_BYTES = 8 + 64;

export function encodeNtacl(descriptor: Descriptor): Buffer {
  return Buffer.concat([VERSION_1, encodeDescriptor(descriptor, VERSION_1.length)]);
}

/** Reads versions 1 to 4 without checking their hashes. Throws as `decodeDescriptor` does. */
export function decodeNtacl(value: Uint8Array): Descriptor {
  const version = (value[0] ?? 0) | ((value[1] ?? 0) << 8);
  const start = version === 4 ? startOfVersion4(value) : FIXED_STARTS.get(version);
  if (start === undefined)
    throw new HoldfastError(
      ErrorCode.NOT_SUPPORTED,
      `the NTACL attribute has the unknown version ${version}`,
    );
  return decodeDescriptor(value, start);
}

/** Substitute for a descriptor that cannot be read, or told. */
export const NOBODY: Descriptor = { control: 0, owner: null, group: null, dacl: [] };

/** An attribute that is corrupt grants nothing. */
export function decodeOrDeny(value: Uint8Array): Descriptor {
  try {
    return decodeNtacl(value);
  } catch (error) {
    if (error instanceof HoldfastError) return NOBODY;
    throw error;
  }
}

function startOfVersion4(value: Uint8Array): number {
  const end = value.indexOf(0, DESCRIPTION_AT);
  return end < 0 ? value.length : Math.ceil((end + 1) / 4) * 4 + TIME_AND_HASH_BYTES;
}

/** Version 4 has a SHA-256 of the POSIX permissions that the file had when Samba wrote it. Null for other versions. */
export function posixHashOf(value: Uint8Array): Uint8Array | null {
  const at = startOfVersion4(value) - 64;
  return value[0] === 4 && value[1] === 0 && at + 64 < value.length ? value.subarray(at, at + 32) : null;
}
