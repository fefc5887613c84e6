import { isUtf8 } from "node:buffer";
import * as paths from "../../wire/paths.js";
import { DavError } from "./errors.js";

/** What a URL stands for: the list of shares (no share), a share (no path), or something in it. */
export interface Place {
  readonly share: string;
  readonly path: string;
}

/** The decoded components of a URL's path. Throws 400. */
export function namesOf(urlPath: string): string[] {
  if (urlPath.includes("#")) throw new DavError(400, "a URL has no # in its path: write %23");
  const [path = ""] = urlPath.split("?", 1);
  if (!path.startsWith("/")) throw new DavError(400, "the URL has no path");
  return path
    .split("/")
    .filter((part) => part !== "")
    .map(decoded);
}

/** Node gives each byte of a header as one character, so raw and percent-encoded bytes can be decoded together. */
function decoded(part: string): string {
  if (/%(?![0-9a-f]{2})/i.test(part)) throw new DavError(400, `${part} has a stray %: write %25`);
  const latin1 = part.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
  const bytes = Buffer.from(latin1, "latin1");
  const utf8 = isUtf8(bytes);
  // Older clients send Latin-1, which has no letters there.
  if (!utf8 && /[\x80-\x9f]/.test(latin1)) throw new DavError(400, `${part} is neither UTF-8 nor Latin-1`);
  const name = utf8 ? bytes.toString("utf8") : latin1;
  if (name === "." || name === ".." || /[/\0]/.test(name))
    throw new DavError(400, `${JSON.stringify(name)} is not a valid name`);
  return name;
}

/** True for names or paths that differ at most in their Unicode form. */
export function sameName(a: string, b: string): boolean {
  return a === b || a.normalize("NFC") === b.normalize("NFC");
}

/** Such a name or path has only one Unicode form. */
export function isAscii(name: string): boolean {
  return /^[\0-\x7f]*$/.test(name);
}

export function samePlace(a: Place, b: Place): boolean {
  return a.share === b.share && a.path === b.path;
}

/** True for what lies in the directory, at any depth. */
export function isBelow(place: Place, directory: Place): boolean {
  return place.share === directory.share && paths.isBelow(place.path, directory.path);
}

/** The directory that holds it; a share's root is in no directory that can be changed. */
export function parentOf({ share, path }: Place): Place {
  return { share, path: paths.parentOf(path) };
}

export function childOf({ share, path }: Place, name: string): Place {
  return { share, path: path === "" ? name : `${path}/${name}` };
}

export function nameOf({ share, path }: Place): string {
  return path === "" ? share : paths.baseName(path);
}
