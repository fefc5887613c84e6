import { Attribute } from "../../wire/attributes.js";
import type { v1 } from "../../wire/index.js";
import { etagOf, modifiedOf } from "./conditions.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import { activeLock, type Lock } from "./locks.js";
import { nameOf, type Place } from "./places.js";
import type { DeadProperty } from "./property-store.js";
import { typeOf } from "./read.js";
import { DAV, escaped, fitsXml } from "./xml.js";

/** A file or directory whose properties are asked for. */
export interface Item {
  readonly place: Place;
  readonly info: Info;
  readonly dead: readonly DeadProperty[];
  readonly locks: readonly Lock[];
  /** Of its share; looked up when a request asks for it. */
  readonly space: v1.ISpaceReply | null;
}

/** The name of a property. */
export interface PropertyName {
  readonly space: string;
  readonly name: string;
}

/** In one request. A PROPFIND answers each for every file; clients ask for a few dozen. */
export const PROPERTIES_MAX = 256;

/** Throws 413 for a request that names too many. */
export function checkCount(properties: readonly unknown[]): void {
  if (properties.length > PROPERTIES_MAX)
    throw new DavError(413, `a request names at most ${PROPERTIES_MAX} properties`);
}

/** What its element holds, or null where the thing has no such property. */
type Live = (item: Item, exchange: Exchange) => string | null;

const forFiles =
  (value: Live): Live =>
  (item, exchange) =>
    item.info.directory ? null : value(item, exchange);
const forDirectories =
  (value: Live): Live =>
  (item, exchange) =>
    item.info.directory ? value(item, exchange) : null;

const ENTRY =
  "<D:lockentry><D:lockscope><D:SCOPE/></D:lockscope><D:locktype><D:write/></D:locktype></D:lockentry>";
const SUPPORTED = ENTRY.replace("SCOPE", "exclusive") + ENTRY.replace("SCOPE", "shared");

/** Properties of WebDAV itself that are in every answer to `allprop`. */
const USUAL: Readonly<Record<string, Live>> = {
  resourcetype: ({ info }) => (info.directory ? "<D:collection/>" : ""),
  getcontentlength: forFiles(({ info }) => String(info.size ?? 0)),
  getlastmodified: ({ info }) => new Date(modifiedOf(info)).toUTCString(),
  creationdate: ({ info }) => (info.createdMs ? new Date(info.createdMs).toISOString() : null),
  getetag: ({ info }) => (info.fileId ? escaped(etagOf(info)) : null),
  getcontenttype: ({ info, place }) =>
    info.directory ? "httpd/unix-directory" : escaped(typeOf(nameOf(place))),
  // Without it clients use the href, which can carry any name.
  displayname: ({ place }) => (fitsXml(nameOf(place)) ? escaped(nameOf(place)) : null),
  supportedlock: ({ place }) => (place.share === "" ? "" : SUPPORTED),
  lockdiscovery: ({ locks }, { server, user, urls }) =>
    locks.map((lock) => activeLock(lock, user.principal, urls, server.locks.secondsLeft(lock))).join(""),
};

/** Those that have to be asked for by name (RFC 4331). */
const SPECIAL: Readonly<Record<string, Live>> = {
  "quota-available-bytes": forDirectories(({ space }) =>
    space === null ? null : String(space.availableBytes ?? 0),
  ),
  "quota-used-bytes": forDirectories(({ space }) =>
    space === null ? null : String((space.totalBytes ?? 0) - (space.freeBytes ?? 0)),
  ),
};

export const WINDOWS = "urn:schemas-microsoft-com:";

/** What Explorer writes after each copy and reads for its columns. */
const OF_WINDOWS: Readonly<Record<string, Live>> = {
  Win32CreationTime: ({ info }) => new Date(info.createdMs || modifiedOf(info)).toUTCString(),
  Win32LastAccessTime: ({ info }) => new Date(modifiedOf(info)).toUTCString(),
  Win32LastModifiedTime: ({ info }) => new Date(modifiedOf(info)).toUTCString(),
  Win32FileAttributes: ({ info }) =>
    ((info.attributes ?? 0) & (Attribute.READ_ONLY | Attribute.DIRECTORY) || Attribute.NORMAL)
      .toString(16)
      .padStart(8, "0"),
};

const LIVE: ReadonlyMap<string, ReadonlyMap<string, Live>> = new Map([
  [DAV, new Map(Object.entries({ ...USUAL, ...SPECIAL }))],
  [WINDOWS, new Map(Object.entries(OF_WINDOWS))],
]);

/** The live property of a name; undefined: it is none. */
export function liveProperty({ space, name }: PropertyName): Live | undefined {
  return LIVE.get(space)?.get(name);
}

export const USUAL_NAMES: readonly PropertyName[] = Object.keys(USUAL).map((name) => ({ space: DAV, name }));

/** True for those for which free space has to be looked up. */
export function needsSpace({ space, name }: PropertyName): boolean {
  return space === DAV && Object.hasOwn(SPECIAL, name);
}

/** A whole property as it stands in a response, or null where the thing does not have it. What a client has set comes first. */
export function propertyXml(name: PropertyName, item: Item, exchange: Exchange): string | null {
  const dead = item.dead.find((each) => each.space === name.space && each.name === name.name);
  if (dead !== undefined) return dead.xml;
  const value = liveProperty(name)?.(item, exchange) ?? null;
  return value === null ? null : element(name, value);
}

/** An element with a property's name; what is of WebDAV takes the prefix that the response declares once. */
export function element({ space, name }: PropertyName, inner = ""): string {
  const [tag, declared] = space === DAV ? [`D:${name}`, ""] : [name, ` xmlns="${escaped(space)}"`];
  return inner === "" ? `<${tag}${declared}/>` : `<${tag}${declared}>${inner}</${tag}>`;
}
