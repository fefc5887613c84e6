/** Who may send a request, and what the audit log is told of it. */
import type { ServerResponse } from "node:http";
import { WEBDAV_METHODS, whoMay } from "../../access/table.js";
import type { FileNode, ShareRight } from "../../filenode/api.js";
import type { Audit, AuditEntry } from "../../runtime/audit.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";

export function needsNoLogin(method: string): boolean {
  return whoMay(WEBDAV_METHODS, method) === "anybody";
}

/** Throws 403 unless the method's row in the authorization table admits a user with this right to the share. */
export function authorize({ method, place }: Exchange, right: ShareRight): void {
  const who = whoMay(WEBDAV_METHODS, method);
  if (who === "reader" ? right !== "none" : who === "writer" && right === "write") return;
  throw new DavError(403, `you may ${right === "read" ? "only read" : "not use"} share ${place.share}`);
}

/**
 * Throws 403 unless the `networks` and `encrypt` of every share that the request names allow the way by which it has come. A
 * session serves all clients of a user, so the file node cannot tell.
 */
export function checkIngress(exchange: Exchange, node: Pick<FileNode, "exposureOf">): void {
  const { urls, place, ifLists } = exchange;
  const others = [exchange.header("destination"), ...ifLists.map(({ url }) => url)].flatMap((url) => {
    try {
      return (url === undefined ? null : urls.placeOf(url)) ?? [];
    } catch {
      // What uses that URL rejects it.
      return [];
    }
  });
  for (const { share } of [place, ...others]) {
    const rejection = node.exposureOf(share).rejection(urls.origin.ingress);
    if (rejection !== "") throw new DavError(403, rejection);
  }
}

/** Other methods are noted only when they are refused. */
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

/** One line for a request that has ended. A session serves all clients of a user, so the file node cannot tell the address. */
export function auditRequest(audit: Audit, { method, place, user, urls, request, response }: Exchange): void {
  const result = resultOf(response);
  const action = ACTIONS[method] ?? (result === "refused" ? method.toLowerCase() : null);
  if (action === null || result === "failed") return;
  let to: string | undefined;
  try {
    const { destination } = request.headers;
    const there = typeof destination === "string" ? urls.placeOf(destination) : null;
    if (there !== null) to = `${there.share}:/${there.path}`;
  } catch {
    // No URL: the request was refused, or has not used it.
  }
  const client = { protocol: "webdav", user: user.principal, address: urls.origin.address };
  audit.note({ ...client, action, share: place.share, path: `/${place.path}`, to, result });
}

function resultOf({ headersSent, statusCode, req }: ServerResponse): AuditEntry["result"] {
  // 207: of a tree, a part was done.
  if (!headersSent || statusCode >= 500 || (statusCode === 207 && req.method !== "PROPPATCH"))
    return "unknown";
  if (statusCode === 403) return "refused";
  return statusCode < 300 ? "ok" : "failed";
}
