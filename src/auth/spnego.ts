/** SPNEGO (RFC 4178, MS-SPNG): agrees on a mechanism with the client, and carries its tokens. */
import {
  AuthenticationError,
  type Continued,
  type Established,
  type Mechanism,
  NO_BYTES,
  type SecurityContext,
} from "./mechanism.js";
import { isNtlmMessage, NTLM_OID } from "./ntlm.js";

/** Windows sends tickets of up to 48,000 bytes. SMB cannot carry more than this. */
export const TOKEN_BYTES_MAX = 65_535;
const MECHANISMS_MAX = 32;

const SPNEGO_OID = "2b0601050502";
/** Clients look for this very text (MS-SPNG 3.2.5.2). */
const HINT = Buffer.from("not_defined_in_RFC4178@please_ignore");

const Tag = {
  OCTET_STRING: 0x04,
  OID: 0x06,
  ENUMERATED: 0x0a,
  GENERAL_STRING: 0x1b,
  SEQUENCE: 0x30,
  APPLICATION: 0x60,
} as const;
const field = (index: number) => 0xa0 + index;
const NegState = { ACCEPT_COMPLETED: 0, ACCEPT_INCOMPLETE: 1, REQUEST_MIC: 3 } as const;

/** The NegTokenInit2 by which a server announces its mechanisms. */
export function spnegoOffer(mechanisms: readonly Mechanism[]): Buffer {
  const mechTypes = der(Tag.SEQUENCE, ...mechanisms.flatMap(({ oids }) => oids.map(derOid)));
  const negHints = der(Tag.SEQUENCE, der(field(0), der(Tag.GENERAL_STRING, HINT)));
  const init = der(Tag.SEQUENCE, der(field(0), mechTypes), der(field(3), negHints));
  return der(Tag.APPLICATION, derOid(SPNEGO_OID), der(field(0), init));
}

/** Negotiates one of the mechanisms. A token of one of them that comes without SPNEGO gets a response without. */
export function spnego(mechanisms: readonly Mechanism[]): Mechanism {
  return { oids: [], begin: (address) => new Negotiation(mechanisms, address) };
}

type ClientToken =
  | { readonly kind: "bare"; readonly oid: string }
  | {
      readonly kind: "init";
      readonly oids: readonly string[];
      /** The encoded list, which the mechListMIC is over. */
      readonly mechTypes: Buffer;
      readonly mechToken: Buffer | null;
    }
  | { readonly kind: "response"; readonly mechToken: Buffer | null; readonly mechListMic: Buffer | null };

interface Chosen {
  readonly oid: string;
  readonly context: SecurityContext;
}

class Negotiation implements SecurityContext {
  private chosen: Chosen | null = null;
  private mechTypes: Buffer | null = null;
  private requiresMic = false;
  /** The mechanism is done and the server has sent its mechListMIC. The client's is still to come. */
  private unconfirmed: Established | null = null;
  private wasRejected = false;

  constructor(
    private readonly mechanisms: readonly Mechanism[],
    private readonly address: string,
  ) {}

  async step(bytes: Buffer): Promise<Continued | Established> {
    if (bytes.length > TOKEN_BYTES_MAX)
      throw new AuthenticationError("malformed", `the security token has more than ${TOKEN_BYTES_MAX} bytes`);
    const token = readToken(bytes);
    if (token === null)
      throw new AuthenticationError("malformed", "the security token is neither SPNEGO nor NTLM");
    if (token.kind === "bare") {
      return this.choose(token.oid).context.step(bytes).catch(withoutToken);
    }
    if (token.kind === "response") {
      const mechListMic = token.mechListMic && Buffer.from(token.mechListMic);
      if (this.unconfirmed !== null) return this.confirm(this.unconfirmed, mechListMic);
      if (token.mechToken === null)
        throw new AuthenticationError("malformed", "the SPNEGO response has no token");
      // HTTP keeps no exchange, so a corrected ticket comes as its first token.
      const chosen = this.chosen ?? this.choose(oidOf(token.mechToken));
      return this.forward(chosen, token.mechToken, mechListMic, false);
    }
    // A client that puts NTLM before Kerberos has no ticket, so the search ends there.
    const [preferred = ""] = token.oids;
    const chosen = this.choose(
      token.oids.find((oid) => oid === NTLM_OID || this.mechanismOf(oid)) ?? preferred,
    );
    const isPreferred = chosen.oid === preferred;
    this.unconfirmed = null;
    this.mechTypes = Buffer.from(token.mechTypes);
    this.requiresMic = !isPreferred && this.mechanisms.length > 1;
    if (!isPreferred) return continued(NegState.REQUEST_MIC, chosen.oid, NO_BYTES);
    if (token.mechToken === null) return continued(NegState.ACCEPT_INCOMPLETE, chosen.oid, NO_BYTES);
    return this.forward(chosen, token.mechToken, null, true);
  }

  private mechanismOf(oid: string): Mechanism | undefined {
    return this.mechanisms.find(({ oids }) => oids.includes(oid));
  }

  private choose(oid: string): Chosen {
    if (this.chosen?.oid === oid) return this.chosen;
    const mechanism = this.mechanismOf(oid);
    if (mechanism !== undefined) return (this.chosen = { oid, context: mechanism.begin(this.address) });
    throw new AuthenticationError(
      "rejected",
      oid === NTLM_OID
        ? "the client offers NTLM, which is accepted only over SMB"
        : "the client offers no mechanism that is available here; Kerberos requires a working domain.keytab",
    );
  }

  /** Gives a token to the mechanism, and wraps its response. */
  private async forward(
    { oid, context }: Chosen,
    mechToken: Buffer,
    clientMic: Buffer | null,
    isFirst: boolean,
  ): Promise<Continued | Established> {
    const step = await context.step(mechToken).catch((error: unknown) => this.reject(error, oid));
    if (step.login === null) return continued(NegState.ACCEPT_INCOMPLETE, oid, step.token);
    const { mechTypes } = this;
    const response = (state: number, mic: Buffer) =>
      negTokenResp(state, isFirst ? oid : null, step.token, mic);
    if (mechTypes === null || (!this.requiresMic && (clientMic === null || step.mic === undefined)))
      return { ...step, token: response(NegState.ACCEPT_COMPLETED, NO_BYTES) };
    const serverMic = (await step.mic?.sign(mechTypes)) ?? NO_BYTES;
    // With mutual authentication the client can sign only when it has the server's last token (RFC 4178 5).
    if (clientMic === null && step.token.length > 0) {
      this.unconfirmed = step;
      return { login: null, token: response(NegState.ACCEPT_INCOMPLETE, serverMic) };
    }
    await this.verifyMic(step, clientMic);
    return { ...step, token: response(NegState.ACCEPT_COMPLETED, serverMic) };
  }

  private async confirm(step: Established, clientMic: Buffer | null): Promise<Established> {
    await this.verifyMic(step, clientMic);
    return { ...step, token: negTokenResp(NegState.ACCEPT_COMPLETED, null, NO_BYTES, NO_BYTES) };
  }

  private async verifyMic({ mic, login }: Established, clientMic: Buffer | null): Promise<void> {
    if (clientMic !== null && (await mic?.verify(this.mechTypes ?? NO_BYTES, clientMic))) return;
    const how = clientMic === null ? "missing" : "wrong";
    throw new AuthenticationError("malformed", `the SPNEGO mechListMIC is ${how}`, login.name);
  }

  /** A client gets one error token, and so one more try: Windows corrects its clock or fetches a new ticket (MS-KILE 3.4.5). */
  private reject(error: unknown, oid: string): never {
    if (!(error instanceof AuthenticationError) || error.token.length === 0) throw error;
    const token = this.wasRejected ? NO_BYTES : continued(NegState.ACCEPT_INCOMPLETE, oid, error.token).token;
    this.wasRejected = true;
    // Samba's client expects the mechListMIC in an exchange of more than one round.
    this.requiresMic = true;
    throw new AuthenticationError(error.kind, error.message, error.user, token);
  }
}

/** Without SPNEGO a client cannot try again. */
function withoutToken(error: unknown): never {
  throw error instanceof AuthenticationError
    ? new AuthenticationError(error.kind, error.message, error.user, NO_BYTES, error.ntStatus)
    : error;
}

/** The mechanism that a token names; NTLM if it names none. */
function oidOf(mechToken: Buffer): string {
  const token = readToken(mechToken);
  return token?.kind === "bare" ? token.oid : NTLM_OID;
}

/** The response names the mechanism by the OID that the client used: Windows has its own for Kerberos. */
function continued(state: number, oid: string, token: Buffer): Continued {
  return { login: null, token: negTokenResp(state, oid, token, NO_BYTES) };
}

function negTokenResp(state: number, oid: string | null, token: Buffer, mic: Buffer): Buffer {
  const fields = [
    der(field(0), der(Tag.ENUMERATED, Buffer.of(state))),
    oid === null ? NO_BYTES : der(field(1), derOid(oid)),
    token.length === 0 ? NO_BYTES : der(field(2), der(Tag.OCTET_STRING, token)),
    mic.length === 0 ? NO_BYTES : der(field(3), der(Tag.OCTET_STRING, mic)),
  ];
  return der(field(1), der(Tag.SEQUENCE, ...fields));
}

function readToken(bytes: Buffer): ClientToken | null {
  if (isNtlmMessage(bytes)) return { kind: "bare", oid: NTLM_OID };
  const [outer] = values(bytes);
  if (outer?.tag === field(1)) {
    const response = descend(outer.content, Tag.SEQUENCE);
    return {
      kind: "response",
      mechToken: descend(response, field(2), Tag.OCTET_STRING),
      mechListMic: descend(response, field(3), Tag.OCTET_STRING),
    };
  }
  const oid = outer?.tag === Tag.APPLICATION ? descend(outer.content, Tag.OID)?.toString("hex") : undefined;
  if (outer === undefined || oid === undefined) return null;
  if (oid !== SPNEGO_OID) return { kind: "bare", oid };
  const init = descend(outer.content, field(0), Tag.SEQUENCE);
  const mechTypes = descend(init, field(0));
  const oids: string[] = [];
  for (const { tag, content } of values(descend(mechTypes, Tag.SEQUENCE) ?? NO_BYTES))
    if (tag !== Tag.OID || oids.push(content.toString("hex")) > MECHANISMS_MAX) return null;
  if (mechTypes === null || oids.length === 0) return null;
  return { kind: "init", oids, mechTypes, mechToken: descend(init, field(2), Tag.OCTET_STRING) };
}

/** The DER values that follow each other in `bytes`, up to the first that is malformed or truncated. */
function* values(bytes: Buffer): Generator<{ readonly tag: number; readonly content: Buffer }> {
  for (let at = 0; at + 2 <= bytes.length; ) {
    const [tag, first] = [bytes.readUInt8(at), bytes.readUInt8(at + 1)];
    const lengthBytes = first & 0x80 ? first & 0x7f : 0;
    const begin = at + 2 + lengthBytes;
    if (first === 0x80 || lengthBytes > 4 || begin > bytes.length) return;
    const end = begin + (lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes));
    if (end > bytes.length) return;
    yield { tag, content: bytes.subarray(begin, end) };
    at = end;
  }
}

/** The content at the end of a path of nested tags. */
function descend(bytes: Buffer | null, ...[wanted, ...rest]: number[]): Buffer | null {
  if (bytes === null || wanted === undefined) return bytes;
  for (const { tag, content } of values(bytes)) if (tag === wanted) return descend(content, ...rest);
  return null;
}

/** A DER value of up to 65,535 bytes. */
export function der(tag: number, ...contents: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(contents);
  const { length } = content;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

function derOid(oid: string): Buffer {
  return der(Tag.OID, Buffer.from(oid, "hex"));
}
