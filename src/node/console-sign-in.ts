import type { IncomingMessage, ServerResponse } from "node:http";
import type { Credential } from "../access/table.js";
import { type Entry, isOwnPage, reject, type Visitor } from "../console/entry.js";
import { plainName } from "../auth/users/users-file.js";
import type { LoggedIn, Users } from "../auth/users/users.js";
import { DavError } from "../protocols/webdav/errors.js";
import { HttpAuthenticator } from "../protocols/webdav/login.js";
import type { Clock } from "../runtime/index.js";
import { GOOD_FOR_MS, holderOf, passFor } from "./console-pass.js";

/** Admits operators: by their password, or by a pass that a node has given for it. */
export class SignIn implements Entry {
  private readonly authenticator: HttpAuthenticator;
  /** By principal. */
  private readonly admitted = new Map<string, LoggedIn>();

  constructor(
    private readonly users: Users,
    private readonly operators: () => readonly string[],
    private readonly clock: Clock,
  ) {
    this.authenticator = new HttpAuthenticator({ users, guard: users.guard, clock, protocol: "console" });
  }

  async admit(request: IncomingMessage, response: ServerResponse, url: URL): Promise<Visitor | null> {
    const pass = url.searchParams.get("pass");
    if (pass !== null) return this.byPass(pass, request, response, url);
    try {
      const user = await this.authenticator.of(request, response);
      if (user.by !== "password") {
        this.noteRejection(request, user.name, "a token is for WebDAV only");
        throw new DavError(401, "a token is for WebDAV only: sign in with the password", null, CHALLENGE);
      }
      if (this.isOperator(user)) return this.visitor(user, "password", isOwnPage(request), Infinity);
      this.noteRejection(request, user.name, "not in console.operators");
      reject(response, `ask an administrator to add ${user.name} to console.operators of every node`);
    } catch (error) {
      if (!(error instanceof DavError)) throw error;
      // With a challenge, a browser would hold the request of an open page for its own prompt, and the page would learn nothing.
      const isOfOpenPage =
        error.status === 401 && url.pathname !== "/" && request.headers.authorization !== undefined;
      response.writeHead(error.status, {
        ...(!isOfOpenPage && error.headers),
        "content-type": "text/plain; charset=utf-8",
      });
      response.end(`${error.message}\n`);
    }
    return null;
  }

  /** For the session of a person who has been admitted. */
  sessionPass(person: string): string {
    const user = this.admitted.get(person);
    return user === undefined ? "" : passFor(user, "session", this.clock.wallMs() + GOOD_FOR_MS);
  }

  /** Browsers add nothing by themselves to such a request, and pages of other sites have no pass: so any page with one is ours. */
  private byPass(pass: string, request: IncomingMessage, response: ServerResponse, url: URL): Visitor | null {
    const isDownload = request.method === "GET" && url.pathname === "/file";
    const purpose = isDownload ? (`file ${url.searchParams.get("path") ?? ""}` as const) : "page";
    const holder = holderOf(pass, purpose, this.users, this.clock.wallMs());
    if (holder === null || !this.isOperator(holder.user)) {
      // So that the page can tell the end of its login from an outage.
      if (request.method !== "OPTIONS") response.setHeader("access-control-allow-origin", "*");
      this.noteRejection(
        request,
        holder?.user.name ?? "",
        "the access token has expired, or is not valid for this request",
      );
      reject(response, "open this node's own console");
      return null;
    }
    response.setHeader("access-control-allow-origin", "*");
    if (request.method !== "OPTIONS")
      return this.visitor(holder.user, isDownload ? "file" : "page", true, holder.untilMs);
    response.setHeader("access-control-allow-methods", "GET, PUT, POST, DELETE");
    response.setHeader("access-control-allow-headers", "content-type, x-holdfast-console");
    response.writeHead(204).end();
    return null;
  }

  /** A pass that is given for a pass ends no later than that. */
  private visitor(user: LoggedIn, credential: Credential, fromOwnPage: boolean, untilMs: number): Visitor {
    const { clock } = this;
    this.admitted.set(user.principal, user);
    return {
      person: user.principal,
      credential,
      fromOwnPage,
      pass: (file) =>
        passFor(
          user,
          file === undefined ? "page" : `file ${file}`,
          Math.min(untilMs, clock.wallMs() + GOOD_FOR_MS),
        ),
      isRevoked: () => !this.users.honours(user) || !this.isOperator(user),
      hasExpired: () => clock.wallMs() >= untilMs,
    };
  }

  private isOperator({ name }: LoggedIn): boolean {
    return this.operators().some((operator) => plainName(operator) === plainName(name));
  }

  private noteRejection({ socket }: IncomingMessage, user: string, reason: string): void {
    this.users.rejections.note({ protocol: "console", address: socket.remoteAddress ?? "", user, reason });
  }
}

const CHALLENGE = { "www-authenticate": 'Basic realm="holdfast", charset="UTF-8"' };
