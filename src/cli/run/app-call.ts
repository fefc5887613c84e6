/** A request to the app whose whole response the command reads itself: a release call, or one whose response is stored. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { connect, type IncomingHttpHeaders, type OutgoingHttpHeaders } from "node:http2";
import type { Readable } from "node:stream";
import { APP_HOST } from "./ports.js";

/** Of a request or a response that is held in memory. */
export const BODY_BYTES_MAX = 8 * 1024 * 1024;
/** They describe one connection, or how a body is framed on it. */
const OF_THE_HOP =
  /^(connection|keep-alive|proxy-connection|transfer-encoding|upgrade|expect|content-length|trailer)$/i;

export interface Call {
  readonly port: number;
  readonly isHttp2: boolean;
  readonly method: string;
  readonly url: string;
  /** Names and values take turns, here and below. */
  readonly rawHeaders: readonly string[];
  readonly body: Buffer;
  readonly signal?: AbortSignal;
}

export interface WholeResponse {
  readonly status: number;
  readonly rawHeaders: readonly string[];
  readonly rawTrailers: readonly string[];
  readonly body: Buffer;
}

/** Headers as Node sends them, without those of the hop. Repeats stay. */
export function headersOf(raw: readonly string[]): Record<string, string | string[]> {
  const headers = Object.create(null) as Record<string, string | string[]>;
  for (let i = 0; i < raw.length; i += 2) {
    const [name, value] = [(raw[i] as string).toLowerCase(), raw[i + 1] as string];
    if (OF_THE_HOP.test(name) || name === ":status") continue;
    headers[name] = name in headers ? [headers[name] ?? [], value].flat() : value;
  }
  return headers;
}

/** Null: it has more than `BODY_BYTES_MAX`. The stream stays open then, so that its sender can be told. */
export async function bodyOf(stream: Readable): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    if ((length += chunk.length) > BODY_BYTES_MAX) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

async function wholeBodyOf(response: Readable): Promise<Buffer> {
  const body = await bodyOf(response);
  if (body === null) throw new Error(`the response has more than ${BODY_BYTES_MAX} bytes`);
  return body;
}

/** Each call has a connection of its own, so ECONNREFUSED proves that the app has not got it. */
export function callApp(call: Call): Promise<WholeResponse> {
  const headers = { ...headersOf(call.rawHeaders), "content-length": call.body.length };
  return call.isHttp2 ? overHttp2(call, headers) : overHttp1(call, headers);
}

async function overHttp1({ port, method, url, body, signal }: Call, headers: OutgoingHttpHeaders) {
  const sent = request({ host: APP_HOST, port, method, path: url, headers, signal, agent: false });
  try {
    const [response] = (await once(sent.on("error", () => {}).end(body), "response")) as [IncomingMessage];
    const received = await wholeBodyOf(response);
    const { statusCode: status = 0, rawHeaders, rawTrailers } = response;
    return { status, rawHeaders, rawTrailers, body: received };
  } finally {
    sent.destroy();
  }
}

async function overHttp2({ port, method, url, body, signal }: Call, headers: OutgoingHttpHeaders) {
  const session = connect(`http://${APP_HOST}:${port}`).on("error", () => {});
  try {
    await once(session, "connect", { signal });
    const stream = session.request(
      { ...headers, ":method": method, ":path": url },
      { ...(signal && { signal }), endStream: false },
    );
    let [status, rawHeaders, rawTrailers] = [0, [] as string[], [] as string[]];
    stream.on("response", (all: IncomingHttpHeaders, _flags: number, raw: string[] = []) => {
      [status, rawHeaders] = [Number(all[":status"]), raw];
    });
    stream.on("trailers", (_all: unknown, _flags: number, raw: string[]) => (rawTrailers = raw));
    const received = await wholeBodyOf(stream.on("error", () => {}).end(body));
    // Node ends the body in order also when the stream is reset, or the connection lost.
    if (status === 0 || stream.rstCode) throw new Error("the app has not finished its response");
    return { status, rawHeaders, rawTrailers, body: received };
  } finally {
    session.destroy();
  }
}
