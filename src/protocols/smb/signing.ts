import { type CipherGCM, createCipheriv, createHmac, createSecretKey, timingSafeEqual } from "node:crypto";
import { afterThis } from "../../runtime/wait.js";
import { cmacUnder } from "./cmac.js";
import { Command, Flag, type Header, type Part, SIGNATURE_AT } from "./header.js";

const SIGNATURE = 16;

/** Makes the signature of a message from its pieces. Of the header only the GMAC needs to know something. */
export type Sign = (
  pieces: readonly Uint8Array[],
  head: Pick<Header, "messageId" | "command" | "flags">,
) => Buffer;

export const HMAC = 0;
export const CMAC = 1;
export const GMAC = 2;
/** The ways to sign by the numbers that they have in a negotiation, the quickest first. */
export const signings = new Map<number, (key: Buffer) => Sign>([
  [GMAC, gmacUnder],
  [CMAC, cmacUnder],
  [HMAC, hmacUnder],
]);

function gmacUnder(secret: Buffer): Sign {
  const key = createSecretKey(secret);
  const nonce = Buffer.alloc(12);
  const cipherOf = (messageId: bigint, kind: number) => {
    nonce.writeBigUInt64LE(messageId);
    nonce.writeUInt32LE(kind, 8);
    return createCipheriv("aes-128-gcm", key, nonce);
  };
  let ready: { messageId: bigint; byKind: (CipherGCM | undefined)[] } | null = null;
  const prepare = (messageId: bigint) => {
    ready = { messageId, byKind: [cipherOf(messageId, 0), cipherOf(messageId, Flag.ANSWER)] };
  };
  return (pieces, { messageId, command, flags }) => {
    // The same message id never stands for two signed messages: what else could have it is told apart here.
    const kind = (flags & Flag.ANSWER) | (command === Command.CANCEL ? 2 : 0);
    const prepared = ready?.messageId === messageId ? ready.byKind : [];
    const cipher = prepared[kind] ?? cipherOf(messageId, kind);
    prepared[kind] = undefined;
    // Making a cipher costs more than signing a small message: those for the next request are made while the client reads this answer.
    if (kind === Flag.ANSWER) afterThis(() => prepare(BigInt.asUintN(64, messageId + 1n)));
    for (const piece of pieces) cipher.setAAD(piece);
    cipher.final();
    return cipher.getAuthTag();
  };
}

function hmacUnder(key: Buffer): Sign {
  return (pieces) => {
    const sum = createHmac("sha256", key);
    for (const piece of pieces) sum.update(piece);
    return sum.digest().subarray(0, SIGNATURE);
  };
}

/** Writes the signature into the first piece, which begins with the header. */
export function signed(
  pieces: readonly [Buffer, ...Uint8Array[]],
  sign: Sign,
  head: Parameters<Sign>[1],
): void {
  pieces[0].set(sign(pieces, head), SIGNATURE_AT);
}

/** Whether the signature of a request is right. */
export function isSigned({ bytes, header }: Part, sign: Sign): boolean {
  const field = bytes.subarray(SIGNATURE_AT, SIGNATURE_AT + SIGNATURE);
  const given = Buffer.from(field);
  field.fill(0);
  const right = sign([bytes], header);
  // Hashes over a logon are taken with it.
  field.set(given);
  return timingSafeEqual(right, given);
}
