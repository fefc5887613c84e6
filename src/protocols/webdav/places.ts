import * as paths from "../../wire/paths.js";
import { DavError } from "./errors.js";

/** What a URL stands for: the list of shares (no share), a share (no path), or something in it. */
export interface Place {
  readonly share: string;
  readonly path: string;
}

/** Names that Holdfast keeps for itself, hidden from clients. */
const RESERVED = ".holdfast";

/** Reads the path of a URL, percent signs and all. Throws 400, or 404 for what is hidden. */
export function placeOf(urlPath: string): Place {
  if (urlPath.includes("#")) throw new DavError(400, "a URL has no # in its path: write %23");
  const [path = ""] = urlPath.split("?", 1);
  if (!path.startsWith("/")) throw new DavError(400, "the URL has no path");
  const [share = "", ...parts] = path
    .split("/")
    .filter((part) => part !== "")
    .map(decoded);
  if ([share, ...parts].some((part) => part.startsWith(RESERVED)))
    throw new DavError(404, "nothing is there");
  return { share, path: parts.join("/") };
}

function decoded(part: string): string {
  let name: string;
  try {
    name = decodeURIComponent(part);
  } catch {
    throw new DavError(400, `${part} is no UTF-8 with percent signs`);
  }
  if (name === "." || name === ".." || /[/\0]/.test(name))
    throw new DavError(400, `${JSON.stringify(name)} is no name`);
  return name;
}

/** The place in an answer: always the same spelling, a folder with its last slash. */
export function hrefOf({ share, path }: Place, directory: boolean): string {
  const parts = [share, ...path.split("/")].filter((part) => part !== "").map(encodeURIComponent);
  return `/${parts.join("/")}${directory && parts.length > 0 ? "/" : ""}`;
}

/**
 * A URL in a header, whole or its path alone. Null: of another server. A proxy that ends TLS changes the scheme, so only host
 * and path count.
 */
export function placeOfUrl(text: string, host: string | undefined): Place | null {
  if (text.startsWith("/")) return placeOf(text);
  const match = /^(https?):\/\/([^/?#]+)(.*)$/i.exec(text);
  if (match === null) throw new DavError(400, `${text} is no URL of http or https`);
  const [, , authority = "", rest = ""] = match;
  if (bare(authority) !== bare(host ?? authority)) return null;
  return placeOf(rest === "" ? "/" : rest);
}

function bare(authority: string): string {
  return authority
    .toLowerCase()
    .replace(/^[^@]*@/, "")
    .replace(/:(80|443)$/, "");
}

export function samePlace(a: Place, b: Place): boolean {
  return a.share === b.share && a.path === b.path;
}

/** True for what lies in the folder, at any depth. */
export function isBelow(place: Place, folder: Place): boolean {
  return place.share === folder.share && paths.isBelow(place.path, folder.path);
}

/** The folder that holds it; a share's root is in no folder that can be changed. */
export function parentOf({ share, path }: Place): Place {
  return { share, path: paths.parentOf(path) };
}

export function childOf({ share, path }: Place, name: string): Place {
  return { share, path: path === "" ? name : `${path}/${name}` };
}

export function nameOf({ share, path }: Place): string {
  return path === "" ? share : paths.baseName(path);
}
