import { createHash, createHmac } from "node:crypto";

const COUNTER = Buffer.from([0, 0, 0, 1]);

/** The preauthentication integrity hash of SMB 3.1.1 covers the messages of NEGOTIATE and SESSION_SETUP. */
export function updatePreauthHash(hash: Buffer, message: readonly Uint8Array[]): Buffer {
  const sum = createHash("sha512").update(hash);
  for (const piece of message) sum.update(piece);
  return sum.digest();
}

export const NO_HASH = Buffer.alloc(64);

/** MS-SMB2 3.1.4.2: SP 800-108 in counter mode. */
function derive(key: Buffer, label: string, context: Buffer, bytes: number): Buffer {
  const bits = Buffer.alloc(4);
  bits.writeUInt32BE(bytes * 8);
  return createHmac("sha256", key)
    .update(COUNTER)
    .update(`${label}\0\0`, "latin1")
    .update(context)
    .update(bits)
    .digest()
    .subarray(0, bytes);
}

export interface SessionKeys {
  readonly signing: Buffer;
  readonly encryption: Buffer;
  readonly decryption: Buffer;
}

/** Session.SessionKey: 16 bytes of the mechanism's key, which has 32 with Kerberos and AES-256. */
export function shortSessionKey(fullKey: Buffer): Buffer {
  return Buffer.concat([fullKey], 16);
}

/** MS-SMB2 3.3.5.5.3. `hash` is the preauthentication integrity hash, or null before SMB 3.1.1. */
export function sessionKeys(fullKey: Buffer, hash: Buffer | null, cipherBytes: number): SessionKeys {
  const key = shortSessionKey(fullKey);
  const cipherKey = cipherBytes === 32 ? fullKey : key;
  if (hash !== null)
    return {
      signing: derive(key, "SMBSigningKey", hash, 16),
      encryption: derive(cipherKey, "SMBS2CCipherKey", hash, cipherBytes),
      decryption: derive(cipherKey, "SMBC2SCipherKey", hash, cipherBytes),
    };
  const named = (label: string, use: string) => derive(key, label, Buffer.from(`${use}\0`), 16);
  return {
    signing: named("SMB2AESCMAC", "SmbSign"),
    encryption: named("SMB2AESCCM", "ServerOut"),
    decryption: named("SMB2AESCCM", "ServerIn "),
  };
}
