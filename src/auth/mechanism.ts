/** The interface of every way to authenticate, after GSS-API (RFC 2743): tokens go back and forth until a login results. */
import type { Identity } from "./identity.js";
import type { LoggedIn } from "./users/logins.js";

/** A user whom the domain has authenticated. */
export interface DomainLogin {
  readonly by: "domain";
  /** `DOMAIN\name`, for people. */
  readonly name: string;
  /** `sid:S-1-5-21-...`, which outlasts a change of name. */
  readonly principal: string;
  /** Equal for logins with equal groups. */
  readonly credential: string;
  readonly identity: Identity;
  /** When the Kerberos ticket expires, on the monotonic clock; infinite after NTLM. */
  readonly expiresMs: number;
}

/** The result of authentication. */
export type Login = LoggedIn | DomainLogin;

/** One way to authenticate. */
export interface Mechanism {
  /** Its object identifiers in SPNEGO, in hex, the preferred one first. Empty if SPNEGO does not carry it. */
  readonly oids: readonly string[];
  /** Begins an exchange with the client at this address. */
  begin(address: string): SecurityContext;
}

/** One exchange. It holds nothing that must be released, so it can be dropped at any step. */
export interface SecurityContext {
  /** Takes the client's next token, which it does not keep. Rejects with AuthenticationError, or OVERLOADED. */
  step(token: Buffer): Promise<Continued | Established>;
}

/** The client has to send another token. */
export interface Continued {
  readonly login: null;
  /** For the client. */
  readonly token: Buffer;
}

/** The client is authenticated. */
export interface Established {
  readonly login: Login;
  /** For the client; may be empty. */
  readonly token: Buffer;
  /** Empty if the mechanism agrees on no key. */
  readonly sessionKey: Buffer;
  /** What the client calls its computer, where the mechanism carries that. */
  readonly workstation?: string;
  /** The message integrity code that each side computes over SPNEGO's list of mechanisms. */
  readonly mic?: Mic;
}

/** Each is called at most once. Both reject as `step` does. */
export interface Mic {
  /** The server's code. */
  sign(data: Buffer): Promise<Buffer>;
  /** Whether `code` is the client's. */
  verify(data: Buffer, code: Buffer): Promise<boolean>;
}

/** Why a client was not authenticated. The message is for the log: the client learns only the kind, the token and `ntStatus`. */
export class AuthenticationError extends Error {
  constructor(
    /** `unavailable`: the domain could not be asked. */
    readonly kind: "malformed" | "rejected" | "unavailable",
    message: string,
    /** As the client sent it; empty if it is not known. */
    readonly user = "",
    /** Tells the client why; may be empty. With it the client can correct its ticket, and send the next token of the exchange. */
    readonly token: Buffer = NO_BYTES,
    /** What the domain has against the account, such as STATUS_PASSWORD_MUST_CHANGE; zero: nothing that the client may know. */
    readonly ntStatus = 0,
  ) {
    super(message);
  }
}

export const NO_BYTES = Buffer.alloc(0);

/** The identity that comes with a login. For a local user the node looks it up. */
export function identityOfLogin(login: Login | null | undefined): Identity | undefined {
  return login?.by === "domain" ? login.identity : undefined;
}
