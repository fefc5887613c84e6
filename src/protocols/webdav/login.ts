import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { utf8OrLatin1 } from "../../wire/legacy-text.js";
import { GuessGuard } from "../../auth/users/guess-guard.js";
import type { LoggedIn, User, Users } from "../../auth/users/users.js";
import { DavError } from "./errors.js";

/** Finds out who a request is from. */
export class Login {
  /** By connection: what was right stays right until it is revoked, and is not held up by guesses from this address. */
  private readonly known = new WeakMap<Socket, { readonly header: string; readonly user: LoggedIn }>();

  /** `protocol` names the listener in the log. */
  constructor(
    private readonly users: Users,
    private readonly guard: GuessGuard,
    private readonly protocol: string,
  ) {}

  /** Throws 401 with what to send. `address` is the client's, where that is not the connection's peer. */
  async of(request: IncomingMessage, address = request.socket.remoteAddress ?? ""): Promise<LoggedIn> {
    const header = request.headers.authorization;
    if (header === undefined) throw refusal("log in with a name and a password");
    const { socket } = request;
    const known = this.known.get(socket);
    if (known?.header === header && this.users.honours(known.user)) return known.user;
    const user = await this.guard.judge(address, () => this.judge(header, address));
    if (user === null) throw refusal("name or password is wrong");
    this.known.set(socket, { header, user });
    return user;
  }

  private async judge(header: string, address: string): Promise<LoggedIn | null> {
    const { users, protocol } = this;
    const refused = (reason: string, user = ""): null => {
      users.refusals.note({ protocol, address, user, reason });
      return null;
    };
    const [, kind = "", text = ""] = /^(\w+) +(\S+)\s*$/.exec(header) ?? [];
    if (kind.toLowerCase() === "bearer") return users.byToken(text) ?? refused("unknown token");
    if (kind.toLowerCase() !== "basic") return refused("the scheme is neither Basic nor Bearer");
    // Older clients write Latin-1, whatever they are asked for.
    const pair = utf8OrLatin1(Buffer.from(text, "base64"));
    const colon = pair.indexOf(":");
    if (colon < 1) return refused("no user name");
    const name = pair.slice(0, colon);
    return (await users.login(name, pair.slice(colon + 1))) ?? refused(reasonFor(users.find(name)), name);
  }
}

/** For the log alone: a client is not told whether a user exists. */
function reasonFor(user: User | null): string {
  if (user === null) return "unknown user";
  if (user.password !== null) return "wrong password";
  return user.ntHash === null ? "the user has no password" : "the user has a password for SMB only";
}

function refusal(why: string): DavError {
  return new DavError(401, why, null, { "www-authenticate": 'Basic realm="holdfast", charset="UTF-8"' });
}
