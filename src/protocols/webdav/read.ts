import mime from "mime-types";
import { access } from "../../wire/access.js";
import { rangeOf } from "../../wire/file-version.js";
import { currentOf, etagOf, modifiedOf, notModified, rangeStillFits } from "./conditions.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import { childOf, nameOf, type Place } from "./places.js";
import { stream } from "./streaming.js";
import { readerOf, reading, versionToSend } from "./version.js";
import { escaped } from "./xml.js";

/**
 * An uploaded page must not run with the login of its reader. Audio and video hold no scripts, and the page that a browser makes
 * to play them cannot load them from within a sandbox.
 */
function harmless(type: string): Record<string, string> {
  const plays = /^(audio|video)\/(?!.*xml)/.test(type);
  return {
    "content-type": type,
    "x-content-type-options": "nosniff",
    "content-security-policy": plays ? "default-src 'none'; media-src 'self'" : "sandbox; default-src 'none'",
  };
}

/** GET and HEAD: a file or a part of it; a directory as a list for people. */
export async function get(exchange: Exchange): Promise<void> {
  const { files, response } = exchange;
  if (exchange.place.share === "") return directoryPage(exchange, exchange.place);
  const { place, info } = await files.find(exchange.place);
  if (info === null) throw new DavError(404, "not found");
  // HEAD, a condition or a range may be answered without an open.
  await exchange.check({ ...place, access: access.readData });
  if (info.directory) return directoryPage(exchange, place);
  if ((await responseFor(exchange, place, info)) === null) return;
  await reading(exchange, place, async (file) => {
    const version =
      exchange.header("range") === undefined ? await versionToSend(exchange, file) : { info: file.info };
    // It may be another content by now.
    const result = await responseFor(exchange, place, version.info);
    if (result === null) return;
    await stream(response, result.status, result.head, readerOf(file).range(version, result.from, result.to));
  });
}

/** Judges conditions and range. Null: no bytes are wanted, and the request is answered. */
async function responseFor(exchange: Exchange, place: Place, info: Info) {
  const { request, response } = exchange;
  await exchange.checkIf(info);
  const current = currentOf(info);
  const headers = {
    etag: etagOf(info),
    "last-modified": new Date(modifiedOf(info)).toUTCString(),
    "accept-ranges": "bytes",
    ...harmless(typeOf(nameOf(place))),
  };
  if (notModified(request.headers, current)) {
    exchange.answer(304, headers);
    return null;
  }
  const size = info.size ?? 0;
  const range = rangeStillFits(request.headers["if-range"], current)
    ? rangeOf(exchange.header("range"), size)
    : null;
  if (range === "unsatisfiable")
    throw new DavError(416, `the file has ${size} bytes`, null, { "content-range": `bytes */${size}` });
  const { from, to } = range ?? { from: 0, to: size };
  const partial = range === null ? {} : { "content-range": `bytes ${from}-${to - 1}/${size}` };
  const status = range === null ? 200 : 206;
  const head = { ...headers, ...partial, "content-length": to - from };
  if (exchange.method !== "HEAD" && from < to) return { status, head, from, to };
  response.writeHead(status, head).end();
  return null;
}

/** By its name: nothing else is known of a file. */
export function typeOf(name: string): string {
  return (
    mime.contentType(name.slice(name.lastIndexOf("/") + 1).replace(/^.*(?=\.)/, "")) ||
    "application/octet-stream"
  );
}

const PAGE_TYPE = "text/html; charset=utf-8";

async function directoryPage(exchange: Exchange, place: Place): Promise<void> {
  const { files, response, urls } = exchange;
  const headers = {
    "content-type": PAGE_TYPE,
    "x-content-type-options": "nosniff",
    "content-security-policy": "default-src 'none'; style-src 'unsafe-inline'",
  };
  if (exchange.method === "HEAD") return void response.writeHead(200, headers).end();
  const title = escaped(decodeURIComponent(urls.href(place, true)));
  const row = (info: Info, at: Place) => {
    const directory = info.directory ?? false;
    const size = directory ? "" : (info.size ?? 0).toLocaleString("en");
    const time = info.modifiedMs
      ? new Date(info.modifiedMs).toISOString().slice(0, 16).replace("T", " ")
      : "";
    const name = `${escaped(nameOf(at))}${directory ? "/" : ""}`;
    return `<tr><td><a href="${escaped(urls.href(at, directory))}">${name}</a><td>${size}<td>${time}\n`;
  };
  const lines = async function* () {
    let unsent = `<!doctype html><meta charset="utf-8"><title>${title}</title>
<style>body{font:14px system-ui;margin:2em}td{padding:.2em 2em .2em 0}td:nth-child(2){text-align:right}</style>
<h1>${title}</h1><table>\n`;
    if (place.share === "")
      for (const share of exchange.server.sharesOf(exchange.user, exchange.urls.origin.ingress))
        unsent += row({ directory: true }, { share, path: "" });
    else {
      unsent += `<tr><td><a href="../">../</a>\n`;
      for await (const page of files.list(place)) {
        yield unsent + page.map((info) => row(info, childOf(place, info.name ?? ""))).join("");
        unsent = "";
      }
    }
    yield `${unsent}</table>\n`;
  };
  await stream(response, 200, headers, lines());
}
