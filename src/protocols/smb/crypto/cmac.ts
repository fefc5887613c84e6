import { createCipheriv } from "node:crypto";

const BLOCK = 16;
const ZERO = Buffer.alloc(BLOCK);

/** Computes AES-CMAC (RFC 4493) under one key. Node offers none; it is CBC whose last block is mixed with a subkey. */
export function cmacUnder(key: Buffer): (pieces: readonly Uint8Array[]) => Buffer {
  const k1 = doubled(encrypter(key).update(ZERO));
  const k2 = doubled(k1);
  return (pieces) => {
    const total = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const lastAt = Math.max(0, Math.ceil(total / BLOCK) - 1) * BLOCK;
    const cipher = encrypter(key);
    const last = Buffer.alloc(BLOCK);
    let at = 0;
    for (const piece of pieces) {
      const before = Math.min(Math.max(0, lastAt - at), piece.length);
      if (before > 0) cipher.update(piece.subarray(0, before));
      last.set(piece.subarray(before), Math.max(0, at - lastAt));
      at += piece.length;
    }
    const rest = total - lastAt;
    if (rest < BLOCK) last[rest] = 0x80;
    const subkey = rest === BLOCK ? k1 : k2;
    for (let i = 0; i < BLOCK; i++) last[i] = (last[i] ?? 0) ^ (subkey[i] ?? 0);
    return cipher.update(last);
  };
}

function encrypter(key: Buffer) {
  return createCipheriv("aes-128-cbc", key, ZERO).setAutoPadding(false);
}

/** Twice the number in the field of 2^128 elements. */
function doubled(block: Buffer): Buffer {
  const result = Buffer.alloc(BLOCK);
  for (let i = 0; i < BLOCK; i++) result[i] = (((block[i] ?? 0) << 1) | ((block[i + 1] ?? 0) >> 7)) & 0xff;
  if ((block[0] ?? 0) & 0x80) result[BLOCK - 1] = (result[BLOCK - 1] ?? 0) ^ 0x87;
  return result;
}
