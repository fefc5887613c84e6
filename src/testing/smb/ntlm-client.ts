import { createHmac } from "node:crypto";
import { rc4 } from "../../auth/rc4.js";
import { ntHash } from "../../auth/users/passwords.js";

const SIGNATURE = Buffer.from("NTLMSSP\0", "latin1");
/** Unicode, signing, NTLM, extended security, 128 bits, key exchange. */
const FLAGS = 0x60088215;

interface Fields {
  readonly response: Buffer;
  readonly domain: string;
  readonly user: string;
  readonly workstation: string;
  readonly key: Buffer;
  readonly flags: number;
}

/** The last message of a logon. */
export function fieldsOf({ response, domain, user, workstation, key, flags }: Fields): Buffer {
  const text = (value: string) => Buffer.from(value, "utf16le");
  const values = [Buffer.alloc(24), response, text(domain), text(user), text(workstation), key];
  const head = Buffer.alloc(88);
  SIGNATURE.copy(head);
  head.writeUInt32LE(3, 8);
  let at = head.length;
  values.forEach((value, i) => {
    head.writeUInt16LE(value.length, 12 + 8 * i);
    head.writeUInt16LE(value.length, 14 + 8 * i);
    head.writeUInt32LE(at, 16 + 8 * i);
    at += value.length;
  });
  head.writeUInt32LE(flags >>> 0, 60);
  return Buffer.concat([head, ...values]);
}

/** The first message of a logon. */
export function firstMessage(): Buffer {
  const message = Buffer.alloc(32);
  SIGNATURE.copy(message);
  message.writeUInt32LE(1, 8);
  message.writeUInt32LE(FLAGS, 12);
  return message;
}

/** Answers a challenge; also the key that client and server have then. */
export function respondToChallenge(
  challenge: Buffer,
  user: string,
  password: string,
): { readonly message: Buffer; readonly key: Buffer } {
  const hmac = (key: Buffer, ...data: readonly Buffer[]) =>
    createHmac("md5", key).update(Buffer.concat(data)).digest();
  const owner = hmac(ntHash(password), Buffer.from(user.toUpperCase(), "utf16le"));
  const facts = challenge.subarray(
    challenge.readUInt32LE(44),
    challenge.readUInt32LE(44) + challenge.readUInt16LE(40),
  );
  const blob = Buffer.concat([Buffer.from([1, 1]), Buffer.alloc(26, 3), facts, Buffer.alloc(4)]);
  const proof = hmac(owner, challenge.subarray(24, 32), blob);
  const key = Buffer.alloc(16, 5);
  const wrapped = rc4(hmac(owner, proof), key);
  const response = Buffer.concat([proof, blob]);
  return {
    key,
    message: fieldsOf({ response, domain: "", user, workstation: "TEST", key: wrapped, flags: FLAGS }),
  };
}
