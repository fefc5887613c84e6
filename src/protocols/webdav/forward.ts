import { once } from "node:events";
import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as httpRequest,
  type ServerResponse,
} from "node:http";
import { connect, type Socket } from "node:net";
import { Transform } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Ingress } from "../../access/exposure.js";
import type { Certificate } from "./certificate.js";
import { NoResponse } from "./errors.js";

/** Marks a request that another node has passed on: it is answered, never passed on again. */
export const PASSED_ON = "holdfast-passed-on";

/** How the client of a passed on request has come: `SECRET https ADDRESS`. */
const FORWARDED_FOR = "holdfast-forwarded-for";

/** How nodes recognize each other. A peer's address proves nothing: a reverse proxy may run on a node's host. */
export interface Forwarding {
  /** This node's. */
  readonly secret: string;
  isSecretOf(node: string, secret: string): boolean;
}

/** Null: the request was not passed on. Without proof, as from a node of an older release, nothing is known of its client. */
export function forwardedIngress(
  headers: IncomingHttpHeaders,
  forwarding: Forwarding | undefined,
): Ingress | null {
  const node = headers[PASSED_ON];
  if (node === undefined) return null;
  const [secret = "", scheme, address = ""] = String(headers[FORWARDED_FOR]).split(" ");
  if (!forwarding?.isSecretOf(String(node), secret)) return { address: "", encrypted: false };
  return { address, encrypted: scheme === "https" };
}

/** What belongs to one connection and not to the request. */
const OF_CONNECTION = [
  "connection",
  "keep-alive",
  "transfer-encoding",
  "te",
  // Node.js throws if a message has it without being chunked.
  "trailer",
  "upgrade",
  "expect",
  "proxy-connection",
];

/** Where to, and how its certificate is judged. */
export interface Target {
  readonly address: string;
  /** This node's. Null: the nodes listen without TLS. */
  readonly certificate: Certificate | null;
  /** Aborted when the node is declared down. */
  readonly signal: AbortSignal;
}

/** The node that forwards a request. */
interface Forwarder {
  readonly node: string;
  readonly secret: string;
  untilLeaseHeld(): Promise<void>;
}

/** No connection was made: nothing of the request was sent. */
export class NotReached extends NoResponse {}

async function connectTo({ address, certificate, signal }: Target): Promise<Socket> {
  const [, host = "", port = ""] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  const socket = connect({ host, port: Number(port), noDelay: true });
  try {
    await once(socket, "connect", { signal });
    return (await certificate?.secure(socket, host, signal)) ?? socket;
  } catch (error) {
    socket.destroy();
    throw new NotReached(`${address}: ${(error as Error).message}`);
  }
}

/** The node may be paused at any point of a request. Node.js sends the headers with the first chunk, or at the end. */
function leaseGate(from: Forwarder): Transform {
  return new Transform({
    transform: (chunk, _, done) => void from.untilLeaseHeld().then(() => done(null, chunk), done),
    flush: (done) => void from.untilLeaseHeld().then(() => done(), done),
  });
}

/**
 * Has another node answer a request, body and all. The user's own login goes along, so that node takes this one's word
 * only for how the client has come.
 * Throws NotReached when no connection is made, and NoResponse when it breaks off.
 */
export async function forward(
  request: IncomingMessage,
  response: ServerResponse,
  target: Target,
  from: Forwarder,
  origin: { readonly host: string | undefined; readonly ingress: Ingress },
): Promise<void> {
  const headers: Record<string, string | string[]> = { [PASSED_ON]: from.node };
  for (const [name, value] of Object.entries(request.headers))
    if (value !== undefined && !OF_CONNECTION.includes(name)) headers[name] = value;
  const { encrypted, address: client } = origin.ingress;
  headers[FORWARDED_FOR] = `${from.secret} ${encrypted ? "https" : "http"} ${client}`;
  // The other node does not take this one for a trusted proxy.
  if (origin.host !== undefined) headers["host"] = origin.host;
  delete headers["x-forwarded-host"];
  if (request.headers["transfer-encoding"] !== undefined) headers["transfer-encoding"] = "chunked";
  const { address, signal } = target;
  const socket = await connectTo(target);
  const { method, url: path } = request;
  const passed = httpRequest({ createConnection: () => socket, method, path, headers, signal });
  if (request.headers.expect !== undefined) response.writeContinue();
  const responded = new Promise<IncomingMessage>((resolve, reject) => {
    passed.once("response", resolve);
    passed.on("error", reject);
  });
  const sent = pipeline(request, leaseGate(from), passed);
  sent.catch(() => undefined);
  try {
    const result = await responded;
    const kept = Object.entries(result.headers).filter(([name]) => !OF_CONNECTION.includes(name));
    response.writeHead(result.statusCode ?? 502, Object.fromEntries(kept));
    await pipeline(result, response);
  } catch (error) {
    passed.destroy();
    throw new NoResponse(`${address} did not respond: ${String(error)}`);
  }
}
