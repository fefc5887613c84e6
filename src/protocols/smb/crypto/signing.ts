import { type CipherGCM, createCipheriv, createHmac, createSecretKey, timingSafeEqual } from "node:crypto";
import { afterThis } from "../../../runtime/wait.js";
import {
  type Header,
  type Packet,
  SIGNATURE_AT,
  SMB2_CANCEL,
  SMB2_FLAGS_SERVER_TO_REDIR,
} from "../wire/header.js";
import { cmacUnder } from "./cmac.js";

const SIGNATURE = 16;

/** Computes the signature of a message (MS-SMB2 3.1.4.1). Only AES-GMAC needs the header, for its nonce. */
export type Signer = (
  pieces: readonly Uint8Array[],
  head: Pick<Header, "MessageId" | "Command" | "Flags">,
) => Buffer;

export const HMAC_SHA256 = 0;
export const AES_CMAC = 1;
export const AES_GMAC = 2;
/** By SigningAlgorithmId (MS-SMB2 2.2.3.1.7), the fastest first. */
export const SIGNING_ALGORITHMS = new Map<number, (key: Buffer) => Signer>([
  [AES_GMAC, gmacUnder],
  [AES_CMAC, cmacUnder],
  [HMAC_SHA256, hmacUnder],
]);

function gmacUnder(secret: Buffer): Signer {
  const key = createSecretKey(secret);
  const nonce = Buffer.alloc(12);
  const cipherOf = (messageId: bigint, kind: number) => {
    nonce.writeBigUInt64LE(messageId);
    nonce.writeUInt32LE(kind, 8);
    return createCipheriv("aes-128-gcm", key, nonce);
  };
  let ready: { messageId: bigint; byKind: (CipherGCM | undefined)[] } | null = null;
  const prepare = (messageId: bigint) => {
    ready = { messageId, byKind: [cipherOf(messageId, 0), cipherOf(messageId, SMB2_FLAGS_SERVER_TO_REDIR)] };
  };
  return (pieces, { MessageId: messageId, Command: command, Flags: flags }) => {
    // A request, its response and its SMB2_CANCEL have one MessageId, and differ in these bits of the nonce.
    const kind = (flags & SMB2_FLAGS_SERVER_TO_REDIR) | (command === SMB2_CANCEL ? 2 : 0);
    const prepared = ready?.messageId === messageId ? ready.byKind : [];
    const cipher = prepared[kind] ?? cipherOf(messageId, kind);
    prepared[kind] = undefined;
    // Creating a cipher costs more than signing a small message, so those for the next request are prepared now.
    if (kind === SMB2_FLAGS_SERVER_TO_REDIR) afterThis(() => prepare(BigInt.asUintN(64, messageId + 1n)));
    for (const piece of pieces) cipher.setAAD(piece);
    cipher.final();
    return cipher.getAuthTag();
  };
}

function hmacUnder(key: Buffer): Signer {
  return (pieces) => {
    const sum = createHmac("sha256", key);
    for (const piece of pieces) sum.update(piece);
    return sum.digest().subarray(0, SIGNATURE);
  };
}

/** Writes the signature into the first piece, which begins with the header. */
export function signMessage(
  pieces: readonly [Buffer, ...Uint8Array[]],
  sign: Signer,
  head: Parameters<Signer>[1],
): void {
  pieces[0].set(sign(pieces, head), SIGNATURE_AT);
}

/** MS-SMB2 3.1.5.1 */
export function verifySignature({ bytes, header }: Packet, sign: Signer): boolean {
  const field = bytes.subarray(SIGNATURE_AT, SIGNATURE_AT + SIGNATURE);
  const given = Buffer.from(field);
  field.fill(0);
  const right = sign([bytes], header);
  // The preauthentication integrity hash covers the signature.
  field.set(given);
  return timingSafeEqual(right, given);
}
