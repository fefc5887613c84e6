import { randomBytes, timingSafeEqual } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Credential } from "../access/table.js";

const COOKIE = "holdfast-console";

/** Somebody who may use a console. */
export interface Visitor {
  /** Stands in the record of what is changed. */
  readonly person: string;
  /** False: a page of another site may have sent the request, with what the browser adds to it by itself. */
  readonly fromOwnPage: boolean;
  readonly credential: Credential;
  /** Lets a page of this person go on at other nodes for some minutes, or download one file there. Empty: it stays here. */
  pass(file?: string): string;
  /** The user, its password or its place among the operators is gone. */
  isRevoked(): boolean;
  /** It came with a pass, whose time is over. */
  hasExpired(): boolean;
}

/** Decides who may use a console. */
export interface Entry {
  /** Null: the request was answered, and goes no further. */
  admit(
    request: IncomingMessage,
    response: ServerResponse,
    url: URL,
  ): Promise<Visitor | null> | Visitor | null;
}

/** Neither this header nor, in today's browsers, that word about itself can come from a page of another site. */
export function isOwnPage({ headers }: IncomingMessage): boolean {
  const site = headers["sec-fetch-site"];
  return headers["x-holdfast-console"] === "1" && (site === undefined || site === "same-origin");
}

/**
 * What a browser may do with whatever a console answers: scripts only from this origin, none inline, and no way for text to become
 * markup. `others` are the origins that the page may ask besides.
 */
export function setPolicy(response: ServerResponse, others: readonly string[] = []): void {
  response.setHeader(
    "content-security-policy",
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
      `connect-src ${["'self'", ...others].join(" ")}; ` +
      "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  );
  response.setHeader("x-content-type-options", "nosniff");
  response.setHeader("referrer-policy", "no-referrer");
  response.setHeader("cache-control", "no-store");
}

/** The printed key is its password, for as long as the command runs. */
const KEY_HOLDER = {
  credential: "password",
  pass: () => "",
  isRevoked: () => false,
  hasExpired: () => false,
} as const;

/**
 * For a console on loopback: lets in browsers with the address that was printed. Its key becomes a cookie at the first visit. A
 * page of another site can neither read answers nor change anything, also when it has its own host's name point here.
 */
export class PrintedAddress implements Entry {
  private readonly key = randomBytes(18).toString("base64url");
  private readonly hosts: readonly string[];

  constructor(
    private readonly port: number,
    private readonly person: string,
  ) {
    this.hosts = [`127.0.0.1:${port}`, `localhost:${port}`];
  }

  get address(): string {
    return `http://127.0.0.1:${this.port}/?key=${this.key}`;
  }

  admit(request: IncomingMessage, response: ServerResponse, url: URL): Visitor | null {
    if (!this.hosts.includes(request.headers.host ?? "")) {
      reject(response, `open http://${this.hosts[0]}`);
      return null;
    }
    const given = url.searchParams.get("key");
    if (given !== null && this.isKey(given)) {
      response.setHeader("set-cookie", `${COOKIE}=${this.key}; HttpOnly; SameSite=Strict; Path=/`);
      response.writeHead(303, { location: "/" }).end();
      return null;
    }
    const cookie = new RegExp(`(?:^|; )${COOKIE}=([^;]*)`).exec(request.headers.cookie ?? "")?.[1] ?? "";
    if (this.isKey(cookie)) return { ...KEY_HOLDER, person: this.person, fromOwnPage: isOwnPage(request) };
    reject(response, "open the address that holdfast console printed");
    return null;
  }

  private isKey(text: string): boolean {
    const given = Buffer.from(text);
    const key = Buffer.from(this.key);
    return given.length === key.length && timingSafeEqual(given, key);
  }
}

export function reject(response: ServerResponse, next: string): void {
  response.writeHead(403, { "content-type": "text/plain; charset=utf-8" }).end(`Forbidden. Next: ${next}\n`);
}
