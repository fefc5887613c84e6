import { type CipherCCMTypes, createCipheriv, createDecipheriv } from "node:crypto";
import { doneWith } from "../../../wire/piece.js";
import { MalformedMessage } from "../wire/errors.js";
import { ProtocolId } from "../wire/header.js";
import { lengthOf } from "../wire/layout.js";
import { SMB2_TRANSFORM_HEADER } from "../wire/messages.js";
import type { SessionKeys } from "./keys.js";

const TAG = 16;
const ENCRYPTED = 1;
/** The transform header is authenticated from its Nonce on. */
const PROTECTED_AT = 20;
/** Up to here, copying the pieces together costs less than encrypting each. */
const JOINED_MAX = 16 * 1024;

export const AES_128_CCM = 0x1;
const AES_128_GCM = 0x2;
const AES_256_CCM = 0x3;
const AES_256_GCM = 0x4;

export interface Cipher {
  readonly name: string;
  readonly keyBytes: number;
  readonly nonceBytes: number;
}

/** By cipher id (MS-SMB2 2.2.3.1.2), the fastest first. */
export const CIPHERS = new Map<number, Cipher>([
  [AES_128_GCM, { name: "aes-128-gcm", keyBytes: 16, nonceBytes: 12 }],
  [AES_256_GCM, { name: "aes-256-gcm", keyBytes: 32, nonceBytes: 12 }],
  [AES_128_CCM, { name: "aes-128-ccm", keyBytes: 16, nonceBytes: 11 }],
  [AES_256_CCM, { name: "aes-256-ccm", keyBytes: 32, nonceBytes: 11 }],
]);

export function transformSessionId(message: Buffer): bigint {
  if (message.length < SMB2_TRANSFORM_HEADER.length)
    throw new MalformedMessage("an encrypted message is too short");
  return SMB2_TRANSFORM_HEADER.fields.SessionId.read(message);
}

/** Encrypts (MS-SMB2 3.1.4.3) and decrypts the messages of a session. */
export class Encryption {
  /** The nonce is a counter: it must never repeat under a key. */
  private sent = 0n;

  constructor(
    private readonly cipher: Cipher,
    private readonly keys: Pick<SessionKeys, "encryption" | "decryption">,
    private readonly sessionId: bigint,
  ) {}

  /** The buffer of a large piece is reused afterwards. */
  encrypt(pieces: readonly Uint8Array[]): Buffer[] {
    const length = lengthOf(pieces);
    const nonce = Buffer.allocUnsafe(16).fill(0);
    nonce.writeBigUInt64LE(++this.sent);
    const head = SMB2_TRANSFORM_HEADER.write({
      ProtocolId: ProtocolId.TRANSFORM,
      Nonce: nonce,
      OriginalMessageSize: length,
      Flags: ENCRYPTED,
      SessionId: this.sessionId,
    });
    // The types know each mode by its name only; GCM takes the options of CCM.
    const { name, nonceBytes } = this.cipher;
    const cipher = createCipheriv(
      name as CipherCCMTypes,
      this.keys.encryption,
      nonce.subarray(0, nonceBytes),
      {
        authTagLength: TAG,
      },
    );
    cipher.setAAD(head.subarray(PROTECTED_AT), { plaintextLength: length });
    // CCM takes its input in one call.
    const inputs = length > JOINED_MAX && name.endsWith("gcm") ? pieces : [Buffer.concat(pieces)];
    const ciphertext = inputs.map((input) => cipher.update(input));
    for (const piece of pieces) doneWith(piece);
    cipher.final();
    cipher.getAuthTag().copy(head, 4);
    return [head, ...ciphertext];
  }

  /** Throws MalformedMessage unless it was encrypted with this session's key. The buffer of a large message is reused afterwards. */
  decrypt(message: Buffer): Buffer {
    const { Signature, Nonce, OriginalMessageSize, Flags } = SMB2_TRANSFORM_HEADER.read(message);
    const ciphertext = message.subarray(SMB2_TRANSFORM_HEADER.length);
    if (OriginalMessageSize !== ciphertext.length || Flags !== ENCRYPTED)
      throw new MalformedMessage("the transform header is wrong");
    const { name, nonceBytes } = this.cipher;
    const cipher = createDecipheriv(
      name as CipherCCMTypes,
      this.keys.decryption,
      Nonce.subarray(0, nonceBytes),
      { authTagLength: TAG },
    );
    cipher.setAuthTag(Signature);
    cipher.setAAD(message.subarray(PROTECTED_AT, SMB2_TRANSFORM_HEADER.length), {
      plaintextLength: ciphertext.length,
    });
    try {
      const plaintext = cipher.update(ciphertext);
      cipher.final();
      doneWith(message);
      return plaintext;
    } catch {
      throw new MalformedMessage("a message cannot be decrypted");
    }
  }
}
