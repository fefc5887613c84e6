import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { bytes, part, struct, u16, u32, utf16 } from "../protocols/smb/layout.js";
import { rc4 } from "./rc4.js";

const SIGNATURE = Buffer.from("NTLMSSP\0", "latin1");
const MIC_AT = 72;
/** Proof and the fixed part of what it is over: a shorter response is one of NTLM 1, which is not taken. */
const RESPONSE_MIN = 44;

/** A field of a message points to its text or bytes. */
const pointer = struct(8, { length: u16(0), room: u16(2), offset: u32(4) });
const field = (at: number) => bytes(at, 8);

const challengeLayout = struct(56, {
  signature: bytes(0, 8),
  type: u32(8),
  target: field(12),
  flags: u32(20),
  challenge: bytes(24, 8),
  info: field(40),
  version: bytes(48, 8),
});
const authenticateLayout = struct(64, {
  signature: bytes(0, 8),
  type: u32(8),
  response: field(20),
  domain: field(28),
  user: field(36),
  workstation: field(44),
  key: field(52),
  flags: u32(60),
});

const Negotiate = {
  UNICODE: 0x1,
  REQUEST_TARGET: 0x4,
  SIGN: 0x10,
  SEAL: 0x20,
  NTLM: 0x200,
  ALWAYS_SIGN: 0x8000,
  TARGET_SERVER: 0x20000,
  EXTENDED_SECURITY: 0x80000,
  TARGET_INFO: 0x800000,
  VERSION: 0x2000000,
  KEY_128: 0x20000000,
  KEY_EXCHANGE: 0x40000000,
  KEY_56: 0x80000000,
} as const;
const ALWAYS =
  Negotiate.REQUEST_TARGET |
  Negotiate.NTLM |
  Negotiate.ALWAYS_SIGN |
  Negotiate.TARGET_SERVER |
  Negotiate.TARGET_INFO;
const IF_ASKED =
  Negotiate.UNICODE |
  Negotiate.SIGN |
  Negotiate.SEAL |
  Negotiate.EXTENDED_SECURITY |
  Negotiate.VERSION |
  Negotiate.KEY_128 |
  Negotiate.KEY_EXCHANGE |
  Negotiate.KEY_56;

/** Kinds of facts about the server in a challenge, and about the client in its answer. */
const Info = { END: 0, COMPUTER: 1, DOMAIN: 2, DNS_COMPUTER: 3, DNS_DOMAIN: 4, FLAGS: 6, TIME: 7 } as const;
const HAS_MIC = 2;

export function messageType(message: Buffer): number {
  return message.length >= 12 && message.subarray(0, 8).equals(SIGNATURE) ? message.readUInt32LE(8) : 0;
}

/** The server's answer to the first message. `now`: Windows time; clients take no challenge without one. */
export function challengeMessage(first: Buffer, name: string, random: Uint8Array, now: bigint): Buffer {
  const asked = first.length >= 16 ? first.readUInt32LE(12) : 0;
  const target = utf16(name.toUpperCase());
  const time = Buffer.alloc(8);
  time.writeBigUInt64LE(now);
  const info = Buffer.concat([
    fact(Info.DOMAIN, target),
    fact(Info.COMPUTER, target),
    fact(Info.DNS_DOMAIN, utf16(name)),
    fact(Info.DNS_COMPUTER, utf16(name)),
    fact(Info.TIME, time),
    fact(Info.END, Buffer.alloc(0)),
  ]);
  const head = challengeLayout.write({
    signature: SIGNATURE,
    type: 2,
    target: pointer.write({ length: target.length, room: target.length, offset: 56 }),
    flags: (ALWAYS | (asked & IF_ASKED)) >>> 0,
    challenge: Buffer.from(random),
    info: pointer.write({ length: info.length, room: info.length, offset: 56 + target.length }),
    // Windows 6.1, revision 15: some clients want a number here.
    version: Buffer.from("060100000000000f", "hex"),
  });
  return Buffer.concat([head, target, info]);
}

const factHead = struct(4, { kind: u16(0), length: u16(2) });

function fact(kind: number, value: Buffer): Buffer {
  return Buffer.concat([factHead.write({ kind, length: value.length }), value]);
}

/** Who wants to log on, and how that is proved. */
export interface Authentication {
  readonly user: string;
  readonly domain: string;
  readonly workstation: string;
  /** Null when the NT hash is not the one by which the client has made its answer. */
  keyOf(ntHash: Buffer): Buffer | null;
}

/** The three messages of a logon. */
export interface Exchange {
  readonly first: Buffer;
  readonly challenge: Buffer;
  readonly last: Buffer;
}

/** Reads the last message of a logon. Throws SmbError where it is not well formed; null: not NTLM 2, or without a name. */
export function readAuthentication(exchange: Exchange): Authentication | null {
  const { last } = exchange;
  const { response, domain, user, workstation, key, flags } = authenticateLayout.read(last);
  const at = (field: Buffer) => {
    const { offset, length } = pointer.read(field);
    return part(last, offset, length);
  };
  const text = (field: Buffer) => at(field).toString(flags & Negotiate.UNICODE ? "utf16le" : "latin1");
  const answer = at(response);
  const name = text(user);
  if (answer.length < RESPONSE_MIN || name === "") return null;
  const wrapped = at(key);
  return {
    user: name,
    domain: text(domain),
    workstation: text(workstation),
    keyOf(ntHash) {
      // Some clients leave the domain out of the sum.
      const identities = uppercaseForms(name).flatMap((upper) => [upper + text(domain), upper]);
      for (const identity of new Set(identities)) {
        const owner = hmac(ntHash, utf16(identity));
        const base = baseKey(owner, exchange.challenge, answer);
        if (base === null) continue;
        const exchanged = (flags & Negotiate.KEY_EXCHANGE) !== 0 && wrapped.length === 16;
        const sessionKey = exchanged ? rc4(base, wrapped) : base;
        return isWhole(exchange, answer, sessionKey) ? sessionKey : null;
      }
      return null;
    },
  };
}

/** Letters that got their uppercase after Unicode 2, or share it with another letter: Samba's table leaves them as they are. */
const NEWER_LETTERS = new RegExp(
  "[\u00b5\u0131\u017f\u0180\u0195\u019a-\u019e\u01bf-\u01c5\u01c8\u01cb\u01f2\u01f9\u0219-\u0252\u025c\u0261\u0265\u0266" +
    "\u026a-\u026c\u0271\u027d-\u0282\u0287\u0289\u028c\u029d-\u037d\u03d0-\u03e1\u03f0-\u03fb\u0450\u045d\u048b-\u048f" +
    "\u04c6\u04ca\u04ce\u04cf\u04ed\u04f7\u04fb-\u052f\u10d0-\u1d8e\u1e9b\u1efb-\u1eff\u2c30-\uabbf]",
);

/** The simple uppercase mapping: no letter becomes two. */
function upcase(letter: string): string {
  const upper = letter.toUpperCase();
  return upper.length === letter.length ? upper : letter;
}

/** NTOWFv2 is over the user name in uppercase (MS-NLMP 3.3.2), and clients differ in what that is. */
function uppercaseForms(name: string): string[] {
  const upcaseIf = (applies: (letter: string) => boolean) =>
    Array.from(name, (letter) => (applies(letter) ? upcase(letter) : letter)).join("");
  return [
    // Go: the simple mapping.
    upcaseIf(() => true),
    // Java and Python: ß becomes SS.
    name.toUpperCase(),
    upcaseIf((letter) => !NEWER_LETTERS.test(letter)),
    // Only pairs of letters, without ı and µ.
    upcaseIf((letter) => upcase(letter).toLowerCase() === letter),
    upcaseIf((letter) => letter <= "z"),
  ];
}

function baseKey(owner: Buffer, challenge: Buffer, answer: Buffer): Buffer | null {
  const proof = answer.subarray(0, 16);
  const right = hmac(owner, challenge.subarray(24, 32), answer.subarray(16));
  return timingSafeEqual(right, proof) ? hmac(owner, proof) : null;
}

/** Where the client says that it has made a sum over all three messages, none may have been changed. */
function isWhole({ first, challenge, last }: Exchange, answer: Buffer, key: Buffer): boolean {
  if ((clientFlags(answer.subarray(RESPONSE_MIN)) & HAS_MIC) === 0) return true;
  if (last.length < MIC_AT + 16) return false;
  const without = Buffer.from(last).fill(0, MIC_AT, MIC_AT + 16);
  return timingSafeEqual(hmac(key, first, challenge, without), last.subarray(MIC_AT, MIC_AT + 16));
}

/** Throws INVALID_PARAMETER where the list of facts does not end as it has to. */
function clientFlags(facts: Buffer): number {
  let flags = 0;
  for (let at = 0; ; ) {
    const { kind, length } = factHead.read(part(facts, at, 4));
    const value = part(facts, at + 4, length);
    if (kind === Info.END) return flags;
    if (kind === Info.FLAGS && length === 4) flags = value.readUInt32LE(0);
    at += 4 + length;
  }
}

/** The sum over the ways to log on that SPNEGO carries, made under the key of an NTLM logon. */
export function mechanismChecksum(
  key: Buffer,
  mechanisms: Buffer,
  from: "client-to-server" | "server-to-client",
  exchanged: boolean,
): Buffer {
  const under = (use: string) =>
    createHash("md5").update(key).update(`session key to ${from} ${use} key magic constant\0`).digest();
  const zero = Buffer.alloc(4);
  const sum = hmac(under("signing"), zero, mechanisms).subarray(0, 8);
  return Buffer.concat([Buffer.from([1, 0, 0, 0]), exchanged ? rc4(under("sealing"), sum) : sum, zero]);
}

/** Whether the client has sent a session key of its own. */
export function exchangesKey(last: Buffer): boolean {
  return (authenticateLayout.read(last).flags & Negotiate.KEY_EXCHANGE) !== 0;
}

function hmac(key: Buffer, ...data: readonly Uint8Array[]): Buffer {
  const sum = createHmac("md5", key);
  for (const piece of data) sum.update(piece);
  return sum.digest();
}
