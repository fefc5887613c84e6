import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { changedWhileRead, GROWING_MS, rangeOf, versionOf, VersionReader } from "../wire/file-version.js";
import { num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import type { ReopenedFile } from "./reopened-file.js";

/** Sends one version of a file, or the rest of one; where it is changed meanwhile the response breaks off before its end. */
export async function download(
  file: ReopenedFile,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const info = await file.stat();
  const size = num(info.size);
  const head = headOf(file.path, info);
  const expected = request.headers["if-match"] ?? "*";
  if (expected !== "*" && !expected.includes(head.etag)) return void response.writeHead(412).end();
  const reader = new VersionReader(
    { info, read: (offset, length) => file.read(offset, length), stat: () => file.stat() },
    { chunkBytes: file.chunkBytes, changed: () => changedWhileRead(file.path) },
  );
  const isSame = (request.headers["if-range"] ?? head.etag) === head.etag;
  const range = isSame ? rangeOf(request.headers.range, size) : null;
  if (range === "unsatisfiable")
    return void response.writeHead(416, { "content-range": `bytes */${size}` }).end();
  if (range !== null) {
    const { from, to } = range;
    const part = { "content-length": to - from, "content-range": `bytes ${from}-${to - 1}/${size}` };
    return send(response, 206, { ...head, ...part }, reader.range({ info }, from, to));
  }
  // No length is promised for what may grow: the last chunk says that it is whole. HTTP/1.0 has no chunks.
  if (Date.now() - num(info.modifiedMs) < GROWING_MS && request.httpVersion !== "1.0")
    return send(response, 200, head, reader.whole());
  await send(response, 200, { ...head, "content-length": size }, reader.range({ info }));
}

/** Always as a download: what people have put there is never run as a part of this page. */
function headOf(path: string, info: v1.IFileInfo) {
  const name = encodeURIComponent(path.slice(path.lastIndexOf("/") + 1)).replaceAll("'", "%27");
  return {
    "content-type": "application/octet-stream",
    "content-disposition": `attachment; filename*=UTF-8''${name}`,
    "content-security-policy": "sandbox",
    "accept-ranges": "bytes",
    etag: `"${info.fileId}-${versionOf(info)}"`,
  };
}

async function send(
  response: ServerResponse,
  status: number,
  head: Readonly<Record<string, string | number>>,
  content: AsyncGenerator<Uint8Array>,
): Promise<void> {
  // What cannot be read is rejected in words, as long as nothing is on its way.
  const first = await content.next();
  response.writeHead(status, head);
  if (!first.done) response.write(first.value);
  await pipeline(content, response);
}
