import { readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Metadata } from "@grpc/grpc-js";
import { setTimeout as sleep } from "node:timers/promises";
import { packagePath } from "../runtime/package-path.js";
import { CONSOLE_ROUTES, type Credential } from "../access/table.js";
import type { Audit } from "../runtime/audit.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { AskedCluster } from "../admin/ask.js";
import type { Session } from "../client/index.js";
import { auditRequest, type Served } from "./audit.js";
import { carryOut, plan } from "./changes.js";
import { Collector, consolesOf } from "./collect.js";
import { requireConfirmed, shown, Unconfirmed } from "./confirmation.js";
import { type Entry, reject, setPolicy, type Visitor } from "./entry.js";
import { aclOf, versionsOf } from "./file-details.js";
import { deletePlan, replacePlan } from "./file-plans.js";
import { failed, fieldsOf, json, serveWalk } from "./http.js";
import { findLocksAndKeys } from "./locks-and-keys.js";
import { OpenFiles } from "./open-files.js";
import { OperatorFiles } from "./operator-files.js";
import type { Change, Picture, ShareChange, UserChange } from "./picture.js";
import { recentAudit } from "./recent-audit.js";
import { type OpenSession, ShareFiles } from "./share-files.js";
import { changeShare, checkRemoval, listDirectories, listShares, listSpace } from "./shares.js";
import { changeUser, listUsers, userPlan } from "./users.js";

/** From one look at the cluster to the next while a page is open. */
const LOOK_EVERY_MS = 1_000;
/** A connection that brings nothing is given up by proxies; the page takes silence for a loss. */
const SIGN_OF_LIFE_MS = 5_000;
/** Between two looks whether the visitor of a running request is still admitted. */
const RECHECK_EVERY_MS = 1_000;
const WATCHERS_MAX = 100;
const PERMISSIONS = ["owner", "group", "mode"] as const;

const SCRIPTS = [
  "main",
  "live",
  "cluster",
  "open",
  "locks",
  "shares",
  "share-form",
  "servers",
  "share-lists",
  "share-directory",
  "mount-commands",
  "files",
  "file-details",
  "file-forms",
  "users",
  "domain",
  "audit",
  "dom",
  "question",
  "requests",
  "stale",
  "uploads",
  "words",
];

/** What a console is made of. */
export interface ConsoleParts {
  /** With the right to change the cluster. */
  readonly context: AskedCluster;
  readonly entry: Entry;
  /** Opens a session for the files of a person. */
  readonly openSession: OpenSession;
  readonly audit?: Audit | undefined;
  /** Shows the nodes that a call is this console's, which notes the action under its user. They then add no line. */
  readonly proofFor?: ((person: string) => Metadata) | undefined;
}

type Route = keyof typeof CONSOLE_ROUTES;

/** These read one node's local state. */
const WITHOUT_QUORUM: readonly Route[] = [
  "GET /",
  "GET /live",
  "GET /pass",
  "GET /open-files",
  "GET /locks-and-keys",
  "GET /space",
  "GET /audit",
];

/** The console: a page, what it shows, and what it may change. All of it is asked of the cluster as any client would. */
export class ConsoleServer {
  private readonly page = readPage();
  private readonly watchers = new Set<ServerResponse>();
  private readonly collector: Collector;
  private readonly open: OpenFiles;
  /** By address and person: a share may be served to some networks only. */
  private readonly files = new Map<string, ShareFiles>();
  private latest: Picture | null = null;
  private looking = false;
  private closed = false;
  private spokenMs = 0;

  constructor(private readonly parts: ConsoleParts) {
    this.collector = new Collector(parts.context);
    this.open = new OpenFiles(parts.context);
  }

  /** Answers a request that came to whatever HTTP server. */
  readonly serve = (request: IncomingMessage, response: ServerResponse): void => {
    this.respond(request, response).catch((error: unknown) => failed(response, error));
  };

  async close(): Promise<void> {
    this.closed = true;
    for (const watcher of this.watchers) watcher.destroy();
    await Promise.all([...this.files.values()].map((files) => files.close()));
  }

  private filesOf({ person, address }: Served): ShareFiles {
    const key = `${address} ${person}`;
    const known = this.files.get(key);
    if (known !== undefined) return known;
    const files = new ShareFiles(
      () => this.parts.openSession(person, address),
      (pause) => this.send("pause", pause),
    );
    this.files.set(key, files);
    return files;
  }

  private async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "/", "http://console");
    setPolicy(response);
    const visitor = await this.parts.entry.admit(request, response, url);
    if (visitor === null) return;
    const isPart = this.page.has(url.pathname) && (request.method === "GET" || request.method === "HEAD");
    const route = isPart ? "GET /" : `${request.method} ${url.pathname}`;
    if (request.method !== "GET" && request.method !== "HEAD" && !visitor.fromOwnPage)
      return reject(response, "changes are made from the console's own page");
    if (!isRoute(route))
      return void response.writeHead(404, { "content-type": "text/plain" }).end("Not found.\n");
    const served: Served = {
      person: visitor.person,
      address: request.socket.remoteAddress ?? "",
      route,
      url,
    };
    const { audit } = this.parts;
    try {
      authorize(route, visitor);
      if (!WITHOUT_QUORUM.includes(route)) requireMajority(this.latest);
      endWithLogin(response, visitor, route);
      await this.run(route, visitor, served, request, response);
      if (audit !== undefined) auditRequest(audit, served);
    } catch (error) {
      // A request that ends in a question has done nothing.
      if (audit !== undefined && !(error instanceof Unconfirmed))
        auditRequest(audit, served, HoldfastError.from(error));
      throw error;
    }
  }

  private async run(
    route: Route,
    visitor: Visitor,
    served: Served,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { person, url } = served;
    const context = { ...this.collector.leaderFirst(), metadata: this.parts.proofFor?.(person) };
    const files = this.filesOf(served);
    const asOperator = new OperatorFiles(context, () => this.parts.openSession(person, served.address, true));
    const path = url.searchParams.get("path") ?? "";
    // With modes, an operator's own account could not even remove a home that she has just made.
    const withRights = async <T>(use: (session: Session) => Promise<T>, at = path) => {
      if (!(await asOperator.settingsAt(at)).modes) return use(await files.connected());
      if (visitor.credential === "password") return asOperator.withTree(({ session }) => use(session));
      return use(await files.connected()).catch((error: unknown) => {
        throw HoldfastError.from(error).code === ErrorCode.ACCESS_DENIED ? needsPassword() : error;
      });
    };
    // As at the command, a request that comes from no dialog is not asked.
    const confirmFile = async (planOf: typeof deletePlan, session: Session) => {
      const hash = url.searchParams.get("hash");
      if (hash !== null) requireConfirmed(hash, await planOf(session, path));
    };
    switch (route) {
      case "GET /": {
        const part = this.page.get(url.pathname);
        if (url.pathname === "/" && visitor.pass() !== "") setPolicy(response, await consolesOf(context));
        return void response.writeHead(200, { "content-type": part?.type }).end(part?.content);
      }
      case "GET /live":
        return this.watch(response);
      case "GET /pass":
        return json(response, { pass: visitor.pass() });
      case "GET /download-pass":
        // A browser does not show why a download has failed, so the page asks here first.
        await files.checkDownload(path);
        return json(response, { pass: visitor.pass(path) });
      case "GET /open-files": {
        const word = url.searchParams.get("word") ?? "";
        const number = (name: string) => Number.parseInt(url.searchParams.get(name) ?? "", 10) || 0;
        const wanted = { word, from: number("from"), upTo: number("upTo") };
        return json(response, await this.open.page(wanted, this.latest?.waits ?? [], files.names));
      }
      case "GET /locks-and-keys":
        return json(response, await findLocksAndKeys(context, url.searchParams.get("word") ?? ""));
      case "GET /folder": {
        const { modes, snapshots } = await asOperator.settingsAt(path);
        return json(response, {
          ...(await (modes ? asOperator : files).list(path)),
          hasSnapshots: !!snapshots,
        });
      }
      case "GET /acl":
        return json(response, await aclOf(await files.connected(), path, files.names));
      case "GET /versions":
        return json(response, { versions: await withRights((session) => versionsOf(session, path)) });
      case "POST /owned-directory": {
        const typed = await fieldsOf(request, PERMISSIONS);
        served.details = typed;
        await asOperator.mkdir(path, typed);
        return json(response, {});
      }
      case "POST /permissions": {
        const typed = await fieldsOf(request, [...PERMISSIONS, "recursive"]);
        served.details = typed;
        return serveWalk(request, response, (watcher) =>
          asOperator.change(path, typed, typed.recursive === "1", watcher),
        );
      }
      case "POST /restore": {
        const typed = await fieldsOf(request, ["as", "replace"]);
        served.details = typed;
        return serveWalk(request, response, (watcher) =>
          asOperator.restore(path, typed.as, typed.replace === "1", watcher),
        );
      }
      case "GET /file":
        return files.download(path, request, response);
      case "PUT /file": {
        const replace = url.searchParams.get("replace") === "1";
        const confirm = async () => confirmFile(replacePlan, await files.connected());
        await files.upload(path, replace ? confirm : null, Number(url.searchParams.get("changed")), request);
        return json(response, {});
      }
      case "POST /folder":
        await (await files.connected()).mkdir(path);
        return json(response, {});
      case "DELETE /file":
        await withRights(async (session) => {
          await confirmFile(deletePlan, session);
          await session.remove(path, { directory: url.searchParams.get("folder") === "1" });
        });
        return json(response, {});
      case "POST /rename":
        await withRights((session) => session.rename(path, url.searchParams.get("to") ?? ""));
        return json(response, {});
      case "POST /plan": {
        const { kind, target }: { kind: string; target: string } = await changeOf(request);
        const draft =
          kind === "delete-file"
            ? withRights((session) => deletePlan(session, target), target)
            : kind === "replace-file"
              ? replacePlan(await files.connected(), target)
              : kind === "remove-user" || kind === "disable-user"
                ? userPlan(context, kind === "remove-user" ? "remove" : "disable", target)
                : plan(context, kind, target);
        return json(response, shown(await draft));
      }
      case "POST /change": {
        const change = await changeOf(request);
        served.details = { kind: change.kind, target: change.target, reason: change.reason };
        served.details = { ...served.details, ...(await carryOut(context, change, person)) };
        this.open.outdated();
        this.collector.outdated();
        return json(response, {});
      }
      case "GET /users":
        return json(response, await listUsers(context));
      case "POST /user": {
        const change = (await fieldsOf(request, ["action", "name", "value", "hash"])) as UserChange;
        // The value may be a password.
        served.details = { kind: `user ${change.action}`, target: change.name };
        return json(response, await changeUser(context, change, person));
      }
      case "GET /shares":
        return json(response, await listShares(context, files.names));
      case "GET /share-removal":
        await checkRemoval(context, url.searchParams.get("name") ?? "");
        return json(response, {});
      case "GET /directories":
        return json(response, await listDirectories(context, url.searchParams.get("in") ?? ""));
      case "GET /space":
        return json(response, await listSpace(context));
      case "POST /share": {
        // A list of users that is cut short would be another list.
        const change = (await fieldsOf(
          request,
          ["action", "name", "settings", "ifMissing", "version", "hash", ...PERMISSIONS],
          Infinity,
        )) as ShareChange;
        served.details = { kind: `share ${change.action}`, target: change.name, settings: change.settings };
        return json(response, await changeShare(context, change, asOperator));
      }
      case "GET /audit":
        return json(response, await recentAudit(context, files.names, url.searchParams.get("word") ?? ""));
    }
  }

  private watch(response: ServerResponse): void {
    if (this.watchers.size >= WATCHERS_MAX) {
      response.writeHead(503, { "content-type": "text/plain" }).end("Too many pages are open.\n");
      return;
    }
    response.writeHead(200, { "content-type": "text/event-stream" });
    this.watchers.add(response);
    response.on("close", () => this.watchers.delete(response));
    response.write(this.latest === null ? eventOf("here", {}) : eventOf("picture", this.latest));
    if (!this.looking) void this.look();
  }

  /** Looks as long as a page is open, and says what is new. */
  private async look(): Promise<void> {
    this.looking = true;
    while (this.watchers.size > 0 && !this.closed) {
      const next = sleep(LOOK_EVERY_MS);
      const picture = await this.collector.picture().catch(() => null);
      if (picture !== null) {
        this.latest = picture;
        this.send("picture", picture);
      } else if (Date.now() - this.spokenMs > SIGN_OF_LIFE_MS) this.send("here", {});
      await next;
    }
    this.looking = false;
    // The next page must not take it for the present.
    this.latest = null;
  }

  private send(kind: string, value: object): void {
    this.spokenMs = Date.now();
    // A browser that does not read is left out: the next picture has everything.
    for (const each of this.watchers) if (!each.writableNeedDrain) each.write(eventOf(kind, value));
  }
}

function isRoute(route: string): route is Route {
  return Object.hasOwn(CONSOLE_ROUTES, route);
}

function authorize(route: Route, { credential }: Visitor): void {
  const admitted: readonly Credential[] = CONSOLE_ROUTES[route];
  if (admitted.includes(credential)) return;
  throw needsPassword();
}

function needsPassword(): HoldfastError {
  const text = "this needs your password, which the browser gives only to the node at which you signed in";
  return new HoldfastError(ErrorCode.PERMISSION_DENIED, text, {
    next: "follow the link Sign in at the top of the page",
  });
}

/** A request outlasts an election, but it would wait in vain while the majority is down. */
function requireMajority(picture: Picture | null): void {
  if (picture === null || picture.quorum) return;
  const down = picture.nodes.filter(({ state }) => state === "down");
  if (2 * down.length >= picture.nodes.length)
    throw new HoldfastError(ErrorCode.NO_QUORUM, `${picture.headline} ${picture.lead}`);
}

/** A transfer that has begun may outlast its pass; the live picture, which has no end, may not. */
function endWithLogin(response: ServerResponse, visitor: Visitor, route: Route): void {
  if (response.closed) return;
  const timer = setInterval(() => {
    if (visitor.isRevoked() || (route === "GET /live" && visitor.hasExpired())) response.destroy();
  }, RECHECK_EVERY_MS).unref();
  response.on("close", () => clearInterval(timer));
}

/** Read once: a node must not wait for the disk of its program later. */
function readPage(): ReadonlyMap<string, { readonly type: string; readonly content: Buffer }> {
  const part = (path: string, file: string, type: string) =>
    [
      path,
      {
        type: `text/${type}; charset=utf-8`,
        content: readFileSync(packagePath(`dist/src/console/page/${file}`)),
      },
    ] as const;
  return new Map([
    part("/", "index.html", "html"),
    part("/style.css", "style.css", "css"),
    part("/pages.css", "pages.css", "css"),
    ...SCRIPTS.map((name) => part(`/${name}.js`, `${name}.js`, "javascript")),
  ]);
}

function eventOf(kind: string, value: object): string {
  return `event: ${kind}\ndata: ${JSON.stringify(value)}\n\n`;
}

async function changeOf(request: IncomingMessage): Promise<Change> {
  // A path that is cut short would be another file.
  return (await fieldsOf(request, ["kind", "target", "reason", "hash", "id"], Infinity)) as Change;
}
