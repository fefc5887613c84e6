/** Who may send a request. */
import { WEBDAV_METHODS, whoMay } from "../../access/table.js";
import type { FileNode, ShareRight } from "../../filenode/api.js";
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
