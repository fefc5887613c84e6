import type { IncomingMessage, ServerResponse } from "node:http";
import type { Ingress } from "../../access/exposure.js";
import type { Check, FileNode } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import type { AuditEntry } from "../../runtime/audit.js";
import { limits } from "../../wire/limits.js";
import type { Login } from "../../auth/mechanism.js";
import type { ClusterView, VirtualIpSessions } from "./cluster-view.js";
import { checkConditions, currentOf, etagOf } from "./conditions.js";
import { DavError } from "./errors.js";
import type { Files, Found, Info } from "./files.js";
import { type ConditionList, ifHolds, parseIf, tokensIn } from "./if-header.js";
import type { LockKeeper } from "./lock-keeper.js";
import { type Change, checkLocks, type Lock, locksCovering } from "./locks.js";
import { childOf, nameOf, parentOf, type Place } from "./places.js";
import type { PropertyStore } from "./property-store.js";
import type { Sessions } from "./sessions.js";
import type { Urls } from "./urls.js";
import { type Element, escaped, parseXml } from "./xml.js";

const DEPTHS = new Map(Object.entries({ 0: 0, 1: 1, infinity: Infinity }));

/** What all requests share. */
export interface Server {
  readonly runtime: Runtime;
  readonly node: Pick<FileNode, "aclMode" | "featuresOf" | "identityOf">;
  readonly view: ClusterView;
  readonly virtualIps?: VirtualIpSessions | undefined;
  readonly sessions: Sessions;
  readonly locks: LockKeeper;
  readonly properties: PropertyStore;
  /** The file node holds its calls to it by itself; properties are kept past it. */
  readonly mayWrite: (user: Login, share: string) => boolean;
  /** The shares that a client is shown now. */
  readonly sharesOf: (user: Login, ingress: Ingress) => readonly string[];
}

/** One request of a user who has logged in, and its response. */
export class Exchange {
  readonly ifLists: readonly ConditionList[];
  /** Handed in, wherever they stand in the header. */
  readonly tokens: ReadonlySet<string>;
  /** For the audit log, where method and status do not tell what was done to the file of the URL. */
  outcome: Partial<Pick<AuditEntry, "action" | "result">> = {};

  constructor(
    readonly server: Server,
    readonly request: IncomingMessage,
    readonly response: ServerResponse,
    readonly user: Login,
    readonly urls: Urls,
    readonly files: Files,
  ) {
    const header = this.header("if");
    this.ifLists = header === undefined ? [] : parseIf(header);
    this.tokens = tokensIn(this.ifLists);
  }

  /** What the request line names, in the Unicode form that the client has used. */
  get place(): Place {
    return this.urls.place;
  }

  /** What the request line names, and the destination of a COPY or MOVE. */
  get places(): Place[] {
    return /^(COPY|MOVE)$/.test(this.method) ? [this.place, this.destination()] : [this.place];
  }

  get method(): string {
    return this.request.method ?? "";
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name];
    return Array.isArray(value) ? value.join(", ") : value;
  }

  /** `Depth` as a number of levels; throws 400 for one that is not `allowed`. Ignored for all but directories (RFC 4918, 10.2). */
  depth(info: Info | null, allowed: readonly number[]): number {
    if (!info?.directory) return 0;
    const text = this.header("depth")?.trim().toLowerCase();
    const depth = text === undefined ? Infinity : (DEPTHS.get(text) ?? -1);
    if (allowed.includes(depth)) return depth;
    throw new DavError(400, `Depth: ${text} is not supported for ${this.method} here`);
  }

  /** True if the request replaces whatever file it finds, also one that was created after it had looked. */
  get overwrites(): boolean {
    if (this.header("if-none-match") !== undefined || this.ifLists.length > 0) return false;
    return this.method === "PUT" || this.header("overwrite")?.trim().toUpperCase() !== "F";
  }

  /** Where COPY and MOVE go to. */
  destination(): Place {
    const text = this.header("destination");
    if (text === undefined) throw new DavError(400, `${this.method} requires a Destination`);
    const place = this.urls.placeOf(text);
    if (place !== null) return place;
    throw new DavError(
      502,
      `the destination ${text} is not below ${this.urls.origin.host ?? ""}${this.urls.root}. Behind a proxy, forward the ` +
        "client's Host header, or set dav.trustedProxies and send X-Forwarded-Host",
    );
  }

  /** Tells a client that waits before it sends its body to go on. */
  goOn(): void {
    if (this.header("expect")?.toLowerCase() === "100-continue") this.response.writeContinue();
  }

  /** The body as it comes. A reader that stops early can still answer: the connection stays. */
  pieces(): AsyncIterable<Buffer> {
    return this.request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
  }

  /** The whole body, for those that are read at once. Throws 413. */
  async body(): Promise<Buffer> {
    this.goOn();
    const pieces: Buffer[] = [];
    let length = 0;
    for await (const piece of this.pieces()) {
      length += piece.length;
      if (length > limits.xmlBytesMax)
        throw new DavError(413, `the body has more than ${limits.xmlBytesMax} bytes`);
      pieces.push(piece);
    }
    return Buffer.concat(pieces);
  }

  /** A body as XML. */
  xml(body: Buffer): Element {
    return parseXml(body, /;\s*charset="?([\w.:-]+)/i.exec(this.header("content-type") ?? "")?.[1]);
  }

  /** Where the lock table has a name: past the symbolic links on the way to it. */
  async entryOf({ place, info }: Found): Promise<Place> {
    if (!this.server.node.featuresOf(place.share).followSymlinks || place.path === "") return place;
    if (info !== null) return { share: place.share, path: info.path ?? "" };
    const parent = parentOf(place);
    return childOf(
      await this.targetOf({ place: parent, info: await this.files.stat(parent) }),
      nameOf(place),
    );
  }

  /** The same for the file that is read or written by a name, which may be a link itself. */
  async targetOf(found: Found): Promise<Place> {
    const { place, info } = found;
    return info?.link ? { share: place.share, path: info.realPath ?? "" } : this.entryOf(found);
  }

  /** The locks that cover a URL, or the file that it leads to. */
  async locksOver(found: Found): Promise<Lock[]> {
    return [found.place, await this.targetOf(found)].flatMap((place) =>
      locksCovering(this.server.view, place),
    );
  }

  hasAcls({ share }: Place): boolean {
    return this.server.node.aclMode(share) !== "off";
  }

  /** Throws unless ACLs and attributes allow all of this. */
  async check(...checks: readonly Check[]): Promise<void> {
    for (const check of checks) if (check.removes || this.hasAcls(check)) await this.files.check(check);
  }

  /**
   * Judges, in this order, rights, the conditions of HTTP, those of `If`, and locks (throws 403, 412, 412, 423). So a user who is
   * denied learns nothing of the others.
   */
  async admit(info: Info | null, checks: readonly Check[], changes: readonly Change[]): Promise<void> {
    const closed = changes.find(({ place }) => !this.server.mayWrite(this.user, place.share));
    if (closed !== undefined) throw new DavError(403, `you may only read share ${closed.place.share}`);
    await this.check(...checks);
    checkConditions(this.request.headers, info === null ? null : currentOf(info));
    await this.checkIf(info);
    checkLocks(this.server.view, changes, this.user.principal, this.tokens);
  }

  async checkIf(info: Info | null): Promise<void> {
    if (this.ifLists.length === 0) return;
    const holds = await ifHolds(this.ifLists, async (url) => {
      const asked = url === undefined ? this.place : this.urls.placeOf(url);
      if (asked === null) return { etag: null, tokens: new Set() };
      const { place, info: found } = await this.files.find(asked);
      const there = url === undefined ? info : found;
      const locks = await this.locksOver({ place, info: found });
      return {
        etag: there === null ? null : etagOf(there),
        tokens: new Set(locks.map((lock) => lock.token)),
      };
    });
    if (!holds) throw new DavError(412, "If: none of its lists holds");
  }

  /** Ends the request with a status and perhaps a text. */
  answer(
    status: number,
    headers: Readonly<Record<string, string | number>> = {},
    body: string | Buffer = "",
  ): void {
    const { response } = this;
    const bytes = Buffer.from(body);
    response.writeHead(status, {
      ...headers,
      ...(status === 204 || status === 304 ? {} : { "content-length": bytes.length }),
    });
    response.end(this.method === "HEAD" ? undefined : bytes);
  }

  respondWithXml(status: number, xml: string, headers: Readonly<Record<string, string>> = {}): void {
    this.answer(status, { ...headers, "content-type": XML_TYPE }, XML_HEAD + xml);
  }
}

export const XML_TYPE = "application/xml; charset=utf-8";
export const XML_HEAD = '<?xml version="1.0" encoding="utf-8"?>\n';

/** The body of an error that has a name (RFC 4918, section 16). */
export function errorXml(error: DavError, urls: Urls | null): string {
  const hrefs = new Set(
    error.reason?.roots?.flatMap(({ place, directory }) => urls?.href(place, directory) ?? []),
  );
  const inner = [...hrefs].map((href) => `<D:href>${escaped(href)}</D:href>`).join("");
  const element = error.reason?.element ?? "";
  const message = `<message xmlns="urn:holdfast">${escaped(error.message)}</message>`;
  return `<D:error xmlns:D="DAV:"><D:${element}>${inner}</D:${element}>${message}</D:error>`;
}
