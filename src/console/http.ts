/** How the console reads requests and writes responses. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import type { WalkProgress, Watcher } from "../admin/tree/tree.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { size } from "../wire/format.js";
import { inWords } from "./advice.js";
import { Unconfirmed } from "./confirmation.js";
import type { TreeChanged, WalkLine } from "./picture.js";

const PROGRESS_EVERY_MS = 500;
const LINES = "application/x-ndjson";
const REQUEST_BYTES_MAX = 16_384;

export function json(response: ServerResponse, value: object): void {
  response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(value));
}

/** A walk has root's rights, so it ends with its response: when the page cancels it or is closed, and with the login. */
export async function serveWalk(
  request: IncomingMessage,
  response: ServerResponse,
  walk: (watcher: Watcher) => Promise<TreeChanged>,
): Promise<void> {
  const cancel = new AbortController();
  if (response.closed) cancel.abort();
  response.on("close", () => cancel.abort());
  // It may outlast the silence after which a connection is ended.
  response.setTimeout(0);
  if (request.headers.accept !== LINES) return json(response, await walk({ signal: cancel.signal }));
  let shownMs = -Infinity;
  const line = (value: WalkLine) => {
    if (!response.headersSent) response.writeHead(200, { "content-type": LINES });
    return `${JSON.stringify(value)}\n`;
  };
  const onProgress = ({ files, bytes }: WalkProgress) => {
    if (performance.now() - shownMs < PROGRESS_EVERY_MS || response.writableNeedDrain) return;
    shownMs = performance.now();
    response.write(line({ progress: `${files} files${bytes > 0 ? `, ${size(bytes)}` : ""}` }));
  };
  try {
    response.end(line({ result: await walk({ signal: cancel.signal, onProgress }) }));
  } catch (error) {
    if (response.headersSent) response.end(line({ error: inWords(HoldfastError.from(error)) }));
    throw error;
  }
}

/** The named strings of a JSON body; empty where one is missing. */
export async function fieldsOf<Name extends string>(
  request: IncomingMessage,
  names: readonly Name[],
  lengthMax = 1_000,
): Promise<Record<Name, string>> {
  if (Number(request.headers["content-length"] ?? Infinity) > REQUEST_BYTES_MAX)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the request is too long");
  let body: Partial<Record<Name, unknown>> | null;
  try {
    body = JSON.parse(await text(request)) as typeof body;
  } catch {
    // The parser's message quotes the body, and would put a password into the audit log.
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the request is not JSON");
  }
  const field = (value: unknown) => (typeof value === "string" ? value.slice(0, lengthMax) : "");
  return Object.fromEntries(names.map((name) => [name, field(body?.[name])])) as Record<Name, string>;
}

const STATUS = new Map<ErrorCode, number>([
  [ErrorCode.OBJECT_NAME_COLLISION, 409],
  [ErrorCode.PERMISSION_DENIED, 403],
  [ErrorCode.ACCESS_DENIED, 403],
]);

export function failed(response: ServerResponse, thrown: unknown): void {
  const error = HoldfastError.from(thrown);
  if (response.writableEnded) return;
  if (response.headersSent) return void response.destroy();
  const present = thrown instanceof Unconfirmed ? thrown.present : undefined;
  response.writeHead(present ? 428 : (STATUS.get(error.code) ?? 422), { "content-type": "application/json" });
  response.end(JSON.stringify({ error: inWords(error), present }));
}
