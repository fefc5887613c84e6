/** What a keytab holds. The Kerberos library reads the file itself; this is to say what is wrong with one before a client fails. */
import { createHash } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { OPEN_TO_OTHERS } from "../users/read-file.js";
import { quoted } from "../../wire/shell.js";

/** One key. */
export interface KeytabEntry {
  /** With its realm. */
  readonly principal: string;
  /** The first component of a service's name, such as `cifs`; empty for an account's own name. */
  readonly service: string;
  readonly version: number;
  readonly isAes: boolean;
  /** Equal for equal keys. */
  readonly keyDigest: string;
}

export const KEYTAB_BYTES_MAX = 1024 * 1024;
const FORMAT = 0x0502;
const AES_ENCTYPES = [17, 18, 19, 20];

/** Rejects with an Error whose message says what is wrong and what to do. */
export async function readKeytab(file: string): Promise<KeytabEntry[]> {
  const unreadable = (error: NodeJS.ErrnoException): never => {
    const why =
      error.code === "ENOENT"
        ? "does not exist: copy it to this host"
        : `cannot be read (${error.code}): let the node's user own it`;
    throw new Error(`keytab ${file} ${why}`);
  };
  const found = await stat(file).catch(unreadable);
  if ((found.mode & OPEN_TO_OTHERS) !== 0 && found.isFile())
    throw new Error(
      `keytab ${file} is open to other users, who could log in as anybody: chmod 600 ${quoted(file)}`,
    );
  const fits = found.isFile() && found.size <= KEYTAB_BYTES_MAX;
  const entries = fits ? parseKeytab(await readFile(file).catch(unreadable)) : null;
  if (entries === null) throw new Error(`keytab ${file} is corrupt or not a keytab: export it again`);
  return entries;
}

/** The format of MIT and Heimdal, version 2. Null if the bytes are not that. */
export function parseKeytab(bytes: Buffer): KeytabEntry[] | null {
  if (bytes.length < 2 || bytes.readUInt16BE() !== FORMAT) return null;
  const entries: KeytabEntry[] = [];
  try {
    for (let at = 2; at < bytes.length; ) {
      // A negative size marks a deleted entry, zero the end.
      const size = bytes.readInt32BE(at);
      if (size === 0) break;
      const end = at + 4 + Math.abs(size);
      if (end > bytes.length) return null;
      if (size > 0) entries.push(parseEntry(bytes.subarray(at + 4, end)));
      at = end;
    }
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
  return entries;
}

function parseEntry(bytes: Buffer): KeytabEntry {
  let at = 0;
  const take = (length: number) => {
    if (at + length > bytes.length) throw new RangeError("truncated");
    return bytes.subarray(at, (at += length));
  };
  const counted = () => take(take(2).readUInt16BE());
  const count = take(2).readUInt16BE();
  const realm = counted().toString();
  const components = Array.from({ length: count }, () => counted().toString());
  // The name type and a timestamp.
  take(8);
  const shortVersion = take(1).readUInt8();
  const enctype = take(2).readUInt16BE();
  const key = counted();
  return {
    principal: `${components.join("/")}@${realm}`,
    service: count > 1 ? (components[0] ?? "") : "",
    version: (at + 4 <= bytes.length ? take(4).readUInt32BE() : 0) || shortVersion,
    isAes: AES_ENCTYPES.includes(enctype),
    keyDigest: createHash("sha256").update(key).digest("hex"),
  };
}
