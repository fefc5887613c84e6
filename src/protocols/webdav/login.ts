import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { AuthenticationError, type Established, type Login, type Mechanism } from "../../auth/mechanism.js";
import { basic, bearer, type DomainMechanisms, negotiate } from "../../auth/mechanisms.js";
import type { GuessGuard } from "../../auth/users/guess-guard.js";
import type { Users } from "../../auth/users/users.js";
import type { Clock } from "../../runtime/api.js";
import { DavError } from "./errors.js";

/** What HTTP authentication depends on. */
export interface AuthenticatorParts {
  readonly users: Users;
  readonly guard: GuessGuard;
  readonly clock: Clock;
  /** Names the listener in the log. */
  readonly protocol: string;
  readonly domain?: DomainMechanisms | undefined;
}

const BASIC_CHALLENGE = 'Basic realm="holdfast", charset="UTF-8"';

/** Authenticates each request by its `Authorization` header. */
export class HttpAuthenticator {
  /** By connection: a valid header stays valid until it is revoked or expires, and is not held up by guesses from its address. */
  private readonly known = new WeakMap<Socket, { readonly header: string; readonly result: Established }>();

  constructor(private readonly parts: AuthenticatorParts) {}

  /** Throws 401 with the challenges. `address` is the client's, where that is not the connection's peer. */
  async of(
    request: IncomingMessage,
    response: ServerResponse,
    address = request.socket.remoteAddress ?? "",
  ): Promise<Login> {
    const header = request.headers.authorization;
    if (header === undefined) {
      const challenges =
        negotiate(this.parts.domain) === null ? BASIC_CHALLENGE : ["Negotiate", BASIC_CHALLENGE];
      throw unauthorized("log in with a name and a password", challenges);
    }
    const known = this.known.get(request.socket);
    const result =
      known?.header === header && this.isValid(known.result.login)
        ? known.result
        : await this.verify(header, address);
    this.known.set(request.socket, { header, result });
    if (result.token.length > 0)
      response.setHeader("www-authenticate", `Negotiate ${result.token.toString("base64")}`);
    // Otherwise clients take the connection for authenticated.
    if (result.login.by === "domain") response.setHeader("persistent-auth", "false");
    return result.login;
  }

  private isValid(login: Login): boolean {
    const { users, clock } = this.parts;
    return login.by === "domain" ? clock.monotonicMs() < login.expiresMs : users.honours(login);
  }

  private async verify(header: string, address: string): Promise<Established> {
    const { users, protocol } = this.parts;
    const [, name = "", text = ""] = /^(\w+) +(\S+)\s*$/.exec(header) ?? [];
    const scheme = name.toLowerCase();
    try {
      const token = Buffer.from(text, scheme === "bearer" ? "utf8" : "base64");
      const step = await this.mechanismOf(scheme).begin(address).step(token);
      if (step.login === null)
        throw new AuthenticationError("rejected", "the Negotiate token has no Kerberos ticket");
      return step;
    } catch (error) {
      if (!(error instanceof AuthenticationError)) throw error;
      users.rejections.note({ protocol, address, user: error.user, reason: error.message });
      // Negotiate only with a KRB-ERROR this time, so that a client outside the domain goes on with a password.
      throw unauthorized(
        scheme === "negotiate" ? "the Kerberos ticket is not accepted" : "name or password is wrong",
        error.token.length === 0
          ? BASIC_CHALLENGE
          : [`Negotiate ${error.token.toString("base64")}`, BASIC_CHALLENGE],
      );
    }
  }

  private mechanismOf(scheme: string): Mechanism {
    const { users, guard, domain } = this.parts;
    if (scheme === "basic") return basic(users, guard);
    if (scheme === "bearer") return bearer(users, guard);
    if (scheme !== "negotiate")
      throw new AuthenticationError("rejected", "the scheme is not Basic, Bearer or Negotiate");
    const mechanism = negotiate(domain);
    if (mechanism !== null) return mechanism;
    throw new AuthenticationError("rejected", "Negotiate requires a key for HTTP/NAME in domain.keytab");
  }
}

function unauthorized(why: string, challenges: string | string[]): DavError {
  return new DavError(401, why, null, { "www-authenticate": challenges });
}
