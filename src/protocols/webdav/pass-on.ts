import {
  type ClientRequest,
  type IncomingMessage,
  request as httpRequest,
  type ServerResponse,
} from "node:http";
import { request as httpsRequest } from "node:https";
import { pipeline } from "node:stream/promises";
import { rootCertificates } from "node:tls";
import { NoAnswer } from "./errors.js";
import type { Origin } from "./origin.js";

/** Marks a request that another node has passed on: it is answered, never passed on again. */
export const PASSED_ON = "holdfast-passed-on";

/** What belongs to one connection and not to the request. */
const OF_CONNECTION = [
  "connection",
  "keep-alive",
  "transfer-encoding",
  "te",
  "upgrade",
  "expect",
  "proxy-connection",
];

/** Where to, and how its certificate is judged. */
export interface Target {
  readonly address: string;
  /** Null: it listens without TLS. `name`: the one that clients know all nodes by; `certificate`: this node's own. */
  readonly tls: { readonly name: string; readonly certificate: Buffer } | null;
  /** Aborted when the node is declared down. */
  readonly signal: AbortSignal;
}

/** No connection was made: nothing of the request was sent. */
export class NotReached extends NoAnswer {}

function connected(passed: ClientRequest, address: string): Promise<void> {
  return new Promise((resolve, reject) => {
    passed.once("socket", (socket) => socket.once("connect", resolve));
    passed.once("error", (error) => reject(new NotReached(`${address}: ${error.message}`)));
  });
}

/**
 * Has another node answer a request, body and all. The user's own login goes along, so that node trusts the user alone.
 * Throws NotReached when no connection is made, and NoAnswer when it breaks off.
 */
export async function passOn(
  request: IncomingMessage,
  response: ServerResponse,
  { address, tls, signal }: Target,
  from: string,
  origin: Origin,
): Promise<void> {
  const headers: Record<string, string | string[]> = { [PASSED_ON]: from };
  for (const [name, value] of Object.entries(request.headers))
    if (value !== undefined && !OF_CONNECTION.includes(name)) headers[name] = value;
  // The other node does not take this one for a trusted proxy.
  if (origin.host !== undefined) headers["host"] = origin.host;
  delete headers["x-forwarded-host"];
  if (request.headers["transfer-encoding"] !== undefined) headers["transfer-encoding"] = "chunked";
  const [, host = "", port = ""] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  const to = { host, port, method: request.method, path: request.url, headers, agent: false, signal };
  const passed =
    tls === null
      ? httpRequest(to)
      : httpsRequest({ ...to, servername: tls.name, ca: [tls.certificate, ...rootCertificates] });
  await connected(passed, address);
  if (request.headers.expect !== undefined) response.writeContinue();
  const answered = new Promise<IncomingMessage>((resolve, reject) => {
    passed.once("response", resolve);
    passed.once("error", reject);
  });
  const sent = pipeline(request, passed);
  sent.catch(() => undefined);
  try {
    const answer = await answered;
    const kept = Object.entries(answer.headers).filter(([name]) => !OF_CONNECTION.includes(name));
    response.writeHead(answer.statusCode ?? 502, Object.fromEntries(kept));
    await pipeline(answer, response);
  } catch (error) {
    passed.destroy();
    throw new NoAnswer(`${address} did not respond: ${String(error)}`);
  }
}
