/** The headers that the app can trust. */
import type { IncomingMessage } from "node:http";
import { isOurs } from "./key-source.js";

export const STATE_HEADER = "holdfast-state";
const FORWARDED_FOR = /^x.forwarded.for$/i;

export interface AppKey {
  /** The whole name. */
  readonly key: string;
  readonly epoch: number;
}

export function keyHeadersOf({ key, epoch }: AppKey, group: string): string[] {
  return ["Holdfast-Key", encodeURIComponent(key.slice(group.length + 1)), "Holdfast-Epoch", String(epoch)];
}

/** Replaces all of the command's headers that the client has sent by `ours`, and adds the client's address. */
export function dress(request: IncomingMessage, ours: readonly string[]): void {
  const { rawHeaders } = request;
  // Node parses the raw headers at the first use, and counts on their number then.
  const { headers } = request;
  const client = (request.socket.remoteAddress ?? "").replace(/^::ffff:(?=\d+\.)/, "");
  let proxies = "";
  let kept = 0;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const [name, value] = [rawHeaders[i] as string, rawHeaders[i + 1] as string];
    if (FORWARDED_FOR.test(name)) proxies += `${value}, `;
    else if (!isOurs(name)) [rawHeaders[kept++], rawHeaders[kept++]] = [name, value];
  }
  rawHeaders.length = kept;
  // Many apps believe X-Forwarded-For from loopback, so its last address must be true.
  rawHeaders.push(...ours, "Holdfast-Client", client, "X-Forwarded-For", proxies + client);
  if (request.httpVersionMajor === 2) matchParsed(request, kept);
  // Some servers add trailers to the headers.
  if (request.httpVersionMajor === 2 || "transfer-encoding" in headers)
    for (const [name, none] of Object.entries({ rawTrailers: [], trailers: {} }))
      Object.defineProperty(request, name, { get: () => none, set: () => {} });
}

/** The forwarder falls back on the parsed headers of HTTP/2, if Node rejects the raw ones. */
function matchParsed({ headers, rawHeaders }: IncomingMessage, oursFrom: number): void {
  for (const name of Object.keys(headers))
    if (isOurs(name) || FORWARDED_FOR.test(name)) Reflect.deleteProperty(headers, name);
  for (let i = oursFrom; i < rawHeaders.length; i += 2)
    headers[(rawHeaders[i] as string).toLowerCase()] = rawHeaders[i + 1];
}
