import { createHmac, timingSafeEqual } from "node:crypto";
import { SIGNATURE_AT } from "../wire/header.js";
import { cmacUnder } from "./cmac.js";

const SIGNATURE = 16;

/** Computes the signature of a message (MS-SMB2 3.1.4.1). */
export type Signer = (pieces: readonly Uint8Array[]) => Buffer;

export const HMAC_SHA256 = 0;
export const AES_CMAC = 1;
/**
 * By SigningAlgorithmId (MS-SMB2 2.2.3.1.7), the preferred one first. AES-GMAC is left out. Its nonce is the MessageId, and a session
 * binding is signed with the first channel's key under the MessageIds of another connection. A repeated nonce allows forgery.
 */
export const SIGNING_ALGORITHMS = new Map<number, (key: Buffer) => Signer>([
  [AES_CMAC, cmacUnder],
  [HMAC_SHA256, hmacUnder],
]);

function hmacUnder(key: Buffer): Signer {
  return (pieces) => {
    const sum = createHmac("sha256", key);
    for (const piece of pieces) sum.update(piece);
    return sum.digest().subarray(0, SIGNATURE);
  };
}

/** Writes the signature into the first piece, which begins with the header. */
export function signMessage(pieces: readonly [Buffer, ...Uint8Array[]], sign: Signer): void {
  pieces[0].set(sign(pieces), SIGNATURE_AT);
}

const given = Buffer.allocUnsafeSlow(SIGNATURE);

/** MS-SMB2 3.1.5.1 */
export function verifySignature(bytes: Buffer, sign: Signer): boolean {
  const field = bytes.subarray(SIGNATURE_AT, SIGNATURE_AT + SIGNATURE);
  given.set(field);
  field.fill(0);
  const right = sign([bytes]);
  // The preauthentication integrity hash covers the signature.
  field.set(given);
  return timingSafeEqual(right, given);
}
