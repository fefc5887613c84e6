import type { ResponseHead } from "../../client/keys/routing/relay/response-head.js";
import { decoded, PathPattern, readingsOf } from "./path-pattern.js";

/** With the group's name, an id has to fit a key's name. */
export const ID_BYTES_MAX = 256;
const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;

/** What the key of a request is read from. */
export interface RequestHead {
  readonly url?: string | undefined;
  readonly rawHeaders: readonly string[];
}

/** The router responds with its status. */
export class Rejection extends Error {
  constructor(readonly status: number) {
    super(`the request is rejected with ${status}`);
  }
}

/** Where `--key` finds the id of a key. */
export interface KeySource {
  /** The flag's value, in one spelling. */
  readonly text: string;
  /** Undefined: the request has none. Throws a `Rejection` if apps could read different ones, or the id is not valid. */
  idOf(request: RequestHead): string | undefined;
  /** The id that a response gives its client, if any. */
  madeUpIn(response: ResponseHead, request: RequestHead): string | undefined;
}

/** Null: the text names no source. */
export function keySourceOf(text: string): KeySource | null {
  const [, kind, name = ""] = /^(\w+):(.+)$/.exec(text) ?? [];
  if (kind === "path") return PathPattern.isValid(name) && name.includes("{id}") ? inPath(name) : null;
  if (!TOKEN.test(name)) return null;
  if (kind === "header") return isOurs(name) ? null : inHeader(name.toLowerCase());
  return kind === "query" ? inQuery(name) : kind === "cookie" ? inCookie(name) : null;
}

/** Servers in the manner of CGI give an app `Holdfast_Key` and `Holdfast-Key` under one name. */
export const isOurs = (header: string): boolean => /^holdfast[^a-z\d]/i.test(header);

export function valuesOf({ rawHeaders }: RequestHead, name: string): string[] {
  const plain = (each: string) => each.toLowerCase().replace(/[^a-z\d]/g, "-");
  const values: string[] = [];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const given = rawHeaders[i] as string;
    if (given.length === name.length && plain(given) === plain(name))
      values.push(rawHeaders[i + 1] as string);
  }
  return values;
}

/** The one id that all readings agree on. Null stands for one that cannot be decoded. */
function agreed(ids: readonly (string | null)[]): string | undefined {
  const id = ids[0];
  if (id === null || ids.some((each) => each !== id)) throw new Rejection(400);
  if (id === undefined || id === "") return undefined;
  // A release call could not name the dots, and keys that begin with a slash are the command's own.
  if (Buffer.byteLength(id) > ID_BYTES_MAX || /\p{Cc}|\ufffd|^\/|^\.\.?$/u.test(id)) throw new Rejection(400);
  return id;
}

/** An id that no request could name needs no owner. */
function unlessRejected(read: () => string | undefined): string | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function inUrl(text: string, idOf: KeySource["idOf"]): KeySource {
  const madeUpIn: KeySource["madeUpIn"] = (response, { url = "/" }) => {
    const [location] = response.status === 201 ? response.values("location") : [];
    if (location === undefined) return undefined;
    return unlessRejected(() => {
      const base = url.startsWith("/") ? `http://app${url}` : url;
      const { pathname, search } = new URL(Buffer.from(location, "latin1").toString(), base);
      return idOf({ url: pathname + search, rawHeaders: [] });
    });
  };
  return { text, idOf, madeUpIn };
}

function inPath(text: string): KeySource {
  const pattern = new PathPattern(text);
  return inUrl(`path:${text}`, ({ url = "" }) => {
    const readings = readingsOf(url);
    if (readings === null) throw new Rejection(400);
    const ids = readings
      .filter((path) => pattern.begins(path))
      .map((path) => decoded(path[pattern.idIndex] ?? ""));
    return agreed(ids.filter((id) => id !== "." && id !== ".."));
  });
}

function inQuery(name: string): KeySource {
  return inUrl(`query:${name}`, ({ url = "" }) => {
    const query = /\?(.*)/s.exec(url)?.[1] ?? "";
    const plain = (each: string) => decoded(each.replaceAll("+", " "));
    // Older parsers also split at a semicolon.
    const pairs = [query, query.replace(/#.*/s, "")].flatMap((each) => [
      ...each.split("&"),
      ...each.split(/[&;]/),
    ]);
    return agreed(
      pairs
        .map(pairOf)
        .flatMap(([given, value]) =>
          plain(given)?.toLowerCase() === name.toLowerCase() ? [plain(value)] : [],
        ),
    );
  });
}

function pairOf(text: string): [name: string, value: string] {
  const at = text.indexOf("=");
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function inHeader(name: string): KeySource {
  // Some apps take the first of several values, some the last, and some join them.
  const only = (values: readonly string[]) => agreed(values.length > 1 ? [null] : values);
  return {
    text: `header:${name}`,
    idOf: (request) => only(valuesOf(request, name)),
    madeUpIn: (response) => unlessRejected(() => only(response.values(name))),
  };
}

function inCookie(name: string): KeySource {
  const among = (cookies: readonly string[]) =>
    agreed(
      cookies.map(pairOf).flatMap(([given, value]) => {
        const bare = value.trim().replace(/^"(.*)"$/, "$1");
        return given.trim() === name ? [decoded(bare) ?? bare] : [];
      }),
    );
  return {
    text: `cookie:${name}`,
    idOf: (request) => among(valuesOf(request, "cookie").flatMap((line) => line.split(";"))),
    madeUpIn: (response) => {
      const lines = response.values("set-cookie").filter((line) => pairOf(line)[0].trim() === name);
      const last = lines.at(-1) ?? "";
      return isRemoval(last) ? undefined : unlessRejected(() => among(last.split(";", 1)));
    },
  };
}

function isRemoval(setCookie: string): boolean {
  const maxAge = /;\s*max-age=(-?\d+)/i.exec(setCookie)?.[1];
  if (maxAge !== undefined) return Number(maxAge) <= 0;
  return Date.parse(/;\s*expires=([^;]*)/i.exec(setCookie)?.[1] ?? "") < Date.now();
}
