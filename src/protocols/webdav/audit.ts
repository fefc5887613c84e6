/** What the audit log is told of WebDAV. A session serves all clients of a user, so the file node cannot tell the address. */
import type { ServerResponse } from "node:http";
import { type AuditEntry, auditedUser, noteBelow } from "../../runtime/audit.js";
import type { Exchange } from "./exchange.js";
import type { Place } from "./places.js";

type Done = Pick<AuditEntry, "action" | "result">;

/** Other methods are noted only when they are rejected. */
const ACTIONS: Readonly<Record<string, string>> = {
  GET: "open-read",
  PUT: "write",
  DELETE: "delete",
  MKCOL: "mkdir",
  COPY: "copy",
  MOVE: "rename",
  PROPPATCH: "set-attributes",
  // It makes the file where there is none.
  LOCK: "open-write",
};

/** The line for the URL of a request that has ended. */
export function auditRequest(exchange: Exchange): void {
  const { method, place, urls, request, response, outcome, server } = exchange;
  if (server.runtime.audit === undefined) return;
  const result = outcome.result ?? resultOf(response);
  const action = outcome.action ?? ACTIONS[method] ?? (result === "refused" ? method.toLowerCase() : null);
  if (action === null || result === "failed") return;
  let to: Place | null = null;
  try {
    const { destination } = request.headers;
    if (typeof destination === "string" && /^(COPY|MOVE)$/.test(method)) to = urls.placeOf(destination);
  } catch {
    // No URL: the request was rejected.
  }
  auditFile(exchange, { action, result }, place, to);
}

/** A line for one file, such as a member of a tree. */
export function auditFile(exchange: Exchange, done: Done, place: Place, to: Place | null = null): void {
  exchange.server.runtime.audit?.note(entryOf(exchange, done, place, to));
}

/** A line for each of these paths in a directory. */
export function auditBelow(
  exchange: Exchange,
  action: string,
  directory: Place,
  paths: readonly string[],
): void {
  const { audit } = exchange.server.runtime;
  if (audit !== undefined)
    noteBelow(audit, entryOf(exchange, { action, result: "ok" }, directory, null), paths);
}

function entryOf(
  { user, urls, files }: Exchange,
  { action, result }: Done,
  place: Place,
  to: Place | null,
): AuditEntry {
  const fileAt = ({ share, path }: Place) => files.trail?.fileAt(share, path);
  return {
    protocol: "webdav",
    ...auditedUser(user.principal, user.name),
    address: urls.origin.address,
    action,
    share: place.share,
    ...fileAt(place),
    to: to === null ? undefined : `${to.share}:${fileAt(to)?.path}`,
    result,
  };
}

function resultOf({ headersSent, statusCode }: ServerResponse): AuditEntry["result"] {
  if (!headersSent || (statusCode >= 500 && statusCode !== 502)) return "unknown";
  if (statusCode === 403) return "refused";
  return statusCode < 300 ? "ok" : "failed";
}
