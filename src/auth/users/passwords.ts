import { createHash, scrypt, timingSafeEqual } from "node:crypto";
import { md4 } from "./md4.js";

/** An scrypt hash with its parameters. */
export interface PasswordHash {
  /** log2 of the cost parameter N. */
  readonly logN: number;
  readonly r: number;
  readonly p: number;
  readonly salt: Buffer;
  readonly hash: Buffer;
}

/** 16 MiB for each hash. Results are cached, and tokens need none. */
const COST = { logN: 14, r: 8, p: 1 };
const HASH_BYTES = 32;
/** No line of a users file may cost more: each login makes the node pay it. */
const MEMORY_MAX = 64 * 1024 * 1024;

/** The NT hash (MS-NLMP 3.3.1). For NTLM it is equivalent to the password. */
export function ntHash(password: string): Buffer {
  return md4(Buffer.from(password.normalize("NFC"), "utf16le"));
}

/** The hash for the file; `salt`: 16 random bytes. */
export async function hashPassword(password: string, salt: Uint8Array): Promise<PasswordHash> {
  const kept = { ...COST, salt: Buffer.from(salt), hash: Buffer.alloc(HASH_BYTES) };
  return { ...kept, hash: await derive(password, kept) };
}

export async function isPassword(password: string, kept: PasswordHash): Promise<boolean> {
  return timingSafeEqual(await derive(password, kept), kept.hash);
}

/** A token is long and random, so a fast hash suffices. */
export function tokenDigest(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

/** The text form: `$scrypt$ln=14,r=8,p=1$salt$hash`. */
export function formatHash({ logN, r, p, salt, hash }: PasswordHash): string {
  return `$scrypt$ln=${logN},r=${r},p=${p}$${salt.toString("base64url")}$${hash.toString("base64url")}`;
}

/** Null if the text is malformed, or its parameters cost too much. */
export function parseHash(text: string): PasswordHash | null {
  const match = /^\$scrypt\$ln=(\d{1,2}),r=(\d{1,2}),p=(\d{1,2})\$([\w-]{11,86})\$([\w-]{43})$/.exec(text);
  if (match === null) return null;
  const [logN = 0, r = 0, p = 0] = match.slice(1, 4).map(Number);
  if (logN < 10 || r < 1 || p < 1 || p > 16 || 128 * r * 2 ** logN > MEMORY_MAX) return null;
  const [salt, hash] = match.slice(4).map((each) => Buffer.from(each, "base64url"));
  return salt && hash ? { logN, r, p, salt, hash } : null;
}

function derive(password: string, { logN, r, p, salt, hash }: PasswordHash): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const options = { N: 2 ** logN, r, p, maxmem: 2 * MEMORY_MAX };
    scrypt(password.normalize("NFC"), salt, hash.length, options, (error, key) =>
      error === null ? resolve(key) : reject(error),
    );
  });
}
