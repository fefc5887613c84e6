/** The server's side of NTLMv2 (MS-NLMP). Local users are verified here, users of a domain by its controller. */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { Runtime } from "../runtime/api.js";
import {
  AuthenticationError,
  type Continued,
  type DomainLogin,
  type Established,
  type Login,
  type Mechanism,
  NO_BYTES,
  type SecurityContext,
} from "./mechanism.js";
import { rc4 } from "./rc4.js";
import type { GuessGuard } from "./users/guess-guard.js";
import { byNtlm } from "./users/logins.js";
import type { Users } from "./users/users.js";

export const NTLM_OID = "2b06010401823702020a";

const SIGNATURE = Buffer.from("NTLMSSP\0", "latin1");
const MessageType = { CHALLENGE: 2, AUTHENTICATE: 3 } as const;

/** Offsets in a CHALLENGE_MESSAGE (2.2.1.2) and an AUTHENTICATE_MESSAGE (2.2.1.3). */
const Challenge = {
  TARGET_NAME: 12,
  FLAGS: 20,
  SERVER_CHALLENGE: 24,
  TARGET_INFO: 40,
  VERSION: 48,
  PAYLOAD: 56,
} as const;
const Authenticate = {
  NT_RESPONSE: 20,
  DOMAIN: 28,
  USER: 36,
  WORKSTATION: 44,
  SESSION_KEY: 52,
  FLAGS: 60,
  MIC: 72,
} as const;
const SERVER_CHALLENGE_BYTES = 8;
const MIC_BYTES = 16;
/** NTProofStr and the fixed part of NTLMv2_CLIENT_CHALLENGE. A shorter response is NTLMv1. */
const RESPONSE_MIN = 44;
/** Windows 6.1, NTLM revision 15: some clients require a version. */
const VERSION = Buffer.from("060100000000000f", "hex");
/** From 1601 to 1970. */
const FILETIME_EPOCH_MS = 11_644_473_600_000n;

/** 2.2.2.5 */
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

/** 2.2.2.1 */
const AvId = {
  EOL: 0,
  NB_COMPUTER_NAME: 1,
  NB_DOMAIN_NAME: 2,
  DNS_COMPUTER_NAME: 3,
  DNS_DOMAIN_NAME: 4,
  FLAGS: 6,
  TIMESTAMP: 7,
} as const;
const AV_FLAG_MIC = 2;

/** What the server calls itself in a challenge. A domain controller rejects responses to any names but those of its member. */
export interface TargetNames {
  readonly computer: string;
  readonly domain: string;
  readonly dnsComputer: string;
  readonly dnsDomain: string;
}

/** A client's response to a challenge. */
export interface NtlmResponse {
  readonly user: string;
  readonly domain: string;
  readonly workstation: string;
  readonly serverChallenge: Buffer;
  readonly ntResponse: Buffer;
}

/** Pass-through authentication (MS-APDS 3.1.5): the domain verifies the response. */
export interface PassThrough {
  /** Null while they are not known. */
  targetNames(): TargetNames | null;
  /** True if the client has named this domain. */
  isNamedBy(response: NtlmResponse): boolean;
  /** Rejects with AuthenticationError. */
  verify(response: NtlmResponse): Promise<{ readonly login: DomainLogin; readonly sessionBaseKey: Buffer }>;
}

/** What NTLM depends on. */
export interface NtlmParts {
  /** Of the node. */
  readonly name: string;
  readonly runtime: Pick<Runtime, "clock" | "random">;
  readonly users: Pick<Users, "find">;
  readonly guard: GuessGuard;
  readonly passThrough?: PassThrough | null | undefined;
}

export function ntlm(parts: NtlmParts): Mechanism {
  return { oids: [NTLM_OID], begin: (address) => new NtlmContext(parts, address) };
}

export function isNtlmMessage(token: Buffer): boolean {
  return token.subarray(0, SIGNATURE.length).equals(SIGNATURE);
}

/** The three messages of an exchange. */
export interface NtlmMessages {
  readonly negotiate: Buffer;
  readonly challenge: Buffer;
  readonly authenticate: Buffer;
}

class NtlmContext implements SecurityContext {
  private sent: Omit<NtlmMessages, "authenticate"> | null = null;

  constructor(
    private readonly parts: NtlmParts,
    private readonly address: string,
  ) {}

  async step(token: Buffer): Promise<Continued | Established> {
    const message = Buffer.from(token);
    if (
      !isNtlmMessage(message) ||
      message.length < 12 ||
      message.readUInt32LE(8) !== MessageType.AUTHENTICATE
    ) {
      this.sent = { negotiate: message, challenge: challengeMessage(this.parts, message) };
      return { login: null, token: this.sent.challenge };
    }
    if (this.sent === null) throw malformed("an AUTHENTICATE_MESSAGE came before the challenge");
    const response = readAuthenticateMessage({ ...this.sent, authenticate: message });
    this.sent = null;
    const { login, sessionKey, verified } = await this.parts.guard.attempt(this.address, async () => {
      if (response === null)
        throw new AuthenticationError("rejected", "anonymous or NTLMv1: a user name and NTLMv2 are required");
      return { ...(await this.verify(response)), verified: response };
    });
    const code = (data: Buffer, sender: "client" | "server") =>
      firstSignature(sessionKey, data, sender, verified.exchangesKey);
    const mic: Established["mic"] = {
      sign: async (data) => code(data, "server"),
      verify: async (data, given) => code(data, "client").equals(given),
    };
    return { login, token: NO_BYTES, sessionKey, workstation: verified.workstation, mic };
  }

  /** `OFFICE\anna` is the domain's user even if there is a local anna. Any other name is the domain's only if it is not local. */
  private async verify(response: AuthenticateMessage): Promise<{ login: Login; sessionKey: Buffer }> {
    const { users, passThrough } = this.parts;
    const rejected = (reason: string) => new AuthenticationError("rejected", reason, response.user);
    const user = users.find(response.user);
    if (passThrough && (!user || passThrough.isNamedBy(response))) {
      const { login, sessionBaseKey } = await passThrough.verify(response);
      const sessionKey = response.sessionKeyFromBase(sessionBaseKey);
      if (sessionKey === null) throw rejected("the NTLM MIC is wrong");
      return { login, sessionKey };
    }
    if (!user) throw rejected("unknown user");
    if (!user.ntHash)
      throw rejected("the user has no NT hash: set the password with `holdfast users passwd`");
    const sessionKey = response.sessionKeyFromHash(user.ntHash);
    if (sessionKey === null) throw rejected("wrong password");
    return { login: byNtlm(user, user.ntHash), sessionKey };
  }
}

/** 3.2.5.1.1 */
function challengeMessage({ name, runtime, passThrough }: NtlmParts, negotiate: Buffer): Buffer {
  const requested = negotiate.length >= 16 ? negotiate.readUInt32LE(12) : 0;
  const own = {
    computer: name.toUpperCase(),
    domain: name.toUpperCase(),
    dnsComputer: name,
    dnsDomain: name,
  };
  const names = passThrough?.targetNames() ?? own;
  const timestamp = Buffer.alloc(8);
  timestamp.writeBigUInt64LE((BigInt(Math.floor(runtime.clock.wallMs())) + FILETIME_EPOCH_MS) * 10_000n);
  const targetName = utf16(names.domain);
  const targetInfo = Buffer.concat([
    avPair(AvId.NB_DOMAIN_NAME, targetName),
    avPair(AvId.NB_COMPUTER_NAME, utf16(names.computer)),
    avPair(AvId.DNS_DOMAIN_NAME, utf16(names.dnsDomain)),
    avPair(AvId.DNS_COMPUTER_NAME, utf16(names.dnsComputer)),
    avPair(AvId.TIMESTAMP, timestamp),
    avPair(AvId.EOL, NO_BYTES),
  ]);
  const header = Buffer.alloc(Challenge.PAYLOAD);
  const point = (at: number, { length }: Buffer, offset: number) => {
    header.writeUInt16LE(length, at);
    header.writeUInt16LE(length, at + 2);
    header.writeUInt32LE(offset, at + 4);
  };
  header.set(SIGNATURE);
  header.writeUInt32LE(MessageType.CHALLENGE, SIGNATURE.length);
  point(Challenge.TARGET_NAME, targetName, Challenge.PAYLOAD);
  header.writeUInt32LE((ALWAYS | (requested & IF_ASKED)) >>> 0, Challenge.FLAGS);
  header.set(runtime.random.bytes(SERVER_CHALLENGE_BYTES), Challenge.SERVER_CHALLENGE);
  point(Challenge.TARGET_INFO, targetInfo, Challenge.PAYLOAD + targetName.length);
  header.set(VERSION, Challenge.VERSION);
  return Buffer.concat([header, targetName, targetInfo]);
}

function avPair(id: number, value: Buffer): Buffer {
  const header = Buffer.alloc(4);
  header.writeUInt16LE(id);
  header.writeUInt16LE(value.length, 2);
  return Buffer.concat([header, value]);
}

/** The last message of an exchange. */
export interface AuthenticateMessage extends NtlmResponse {
  /** NTLMSSP_NEGOTIATE_KEY_EXCH. */
  readonly exchangesKey: boolean;
  /** Null if the client has used another password, or the MIC is wrong. */
  sessionKeyFromHash(ntHash: Buffer): Buffer | null;
  /** Null if the MIC is wrong. */
  sessionKeyFromBase(sessionBaseKey: Buffer): Buffer | null;
}

/** 3.2.5.1.2. Null for an anonymous client and for NTLMv1. Throws AuthenticationError if the message is malformed. */
export function readAuthenticateMessage(messages: NtlmMessages): AuthenticateMessage | null {
  const { authenticate, challenge } = messages;
  const flags = slice(authenticate, Authenticate.FLAGS, 4).readUInt32LE();
  const payload = (at: number) =>
    slice(authenticate, authenticate.readUInt32LE(at + 4), authenticate.readUInt16LE(at));
  const text = (at: number) => payload(at).toString(flags & Negotiate.UNICODE ? "utf16le" : "latin1");
  const ntResponse = payload(Authenticate.NT_RESPONSE);
  const user = text(Authenticate.USER);
  if (ntResponse.length < RESPONSE_MIN || user === "") return null;
  const domain = text(Authenticate.DOMAIN);
  const encryptedKey = payload(Authenticate.SESSION_KEY);
  const serverChallenge = slice(challenge, Challenge.SERVER_CHALLENGE, SERVER_CHALLENGE_BYTES);
  const exchangesKey = (flags & Negotiate.KEY_EXCHANGE) !== 0;
  const sessionKeyFromBase = (base: Buffer) => {
    const key = exchangesKey && encryptedKey.length === 16 ? rc4(base, encryptedKey) : base;
    return isMicValid(messages, ntResponse, key) ? key : null;
  };
  const sessionKeyFromHash = (ntHash: Buffer) => {
    const proof = ntResponse.subarray(0, 16);
    // Some clients leave the domain out of NTOWFv2.
    for (const name of new Set(uppercaseForms(user).flatMap((upper) => [upper + domain, upper]))) {
      const responseKey = hmac(ntHash, utf16(name));
      if (timingSafeEqual(hmac(responseKey, serverChallenge, ntResponse.subarray(16)), proof))
        return sessionKeyFromBase(hmac(responseKey, proof));
    }
    return null;
  };
  const workstation = text(Authenticate.WORKSTATION);
  return {
    user,
    domain,
    workstation,
    serverChallenge,
    ntResponse,
    exchangesKey,
    sessionKeyFromHash,
    sessionKeyFromBase,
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

/** The MIC covers all three messages. The client announces it inside its response, where that cannot be removed. */
function isMicValid(
  { negotiate, challenge, authenticate }: NtlmMessages,
  ntResponse: Buffer,
  key: Buffer,
): boolean {
  if ((avFlags(ntResponse.subarray(RESPONSE_MIN)) & AV_FLAG_MIC) === 0) return true;
  const end = Authenticate.MIC + MIC_BYTES;
  if (authenticate.length < end) return false;
  const zeroed = Buffer.from(authenticate).fill(0, Authenticate.MIC, end);
  return timingSafeEqual(
    hmac(key, negotiate, challenge, zeroed),
    authenticate.subarray(Authenticate.MIC, end),
  );
}

function avFlags(pairs: Buffer): number {
  let flags = 0;
  for (let at = 0; ; ) {
    const header = slice(pairs, at, 4);
    const [id, value] = [header.readUInt16LE(), slice(pairs, at + 4, header.readUInt16LE(2))];
    if (id === AvId.EOL) return flags;
    if (id === AvId.FLAGS && value.length === 4) flags = value.readUInt32LE();
    at += 4 + value.length;
  }
}

/** The signature of a side's first message (3.4.4.2). SPNEGO needs no further one. */
function firstSignature(
  key: Buffer,
  data: Buffer,
  sender: "client" | "server",
  exchangesKey: boolean,
): Buffer {
  const direction = sender === "client" ? "client-to-server" : "server-to-client";
  const derive = (use: string) =>
    createHash("md5").update(key).update(`session key to ${direction} ${use} key magic constant\0`).digest();
  const sequence = Buffer.alloc(4);
  const checksum = hmac(derive("signing"), sequence, data).subarray(0, 8);
  return Buffer.concat([
    Buffer.of(1, 0, 0, 0),
    exchangesKey ? rc4(derive("sealing"), checksum) : checksum,
    sequence,
  ]);
}

function slice(bytes: Buffer, offset: number, length: number): Buffer {
  if (length > 0 && offset + length > bytes.length) throw malformed("an NTLM message is truncated");
  return bytes.subarray(offset, offset + length);
}

function malformed(reason: string): AuthenticationError {
  return new AuthenticationError("malformed", reason);
}

function utf16(text: string): Buffer {
  return Buffer.from(text, "utf16le");
}

function hmac(key: Buffer, ...data: readonly Uint8Array[]): Buffer {
  const sum = createHmac("md5", key);
  for (const piece of data) sum.update(piece);
  return sum.digest();
}
