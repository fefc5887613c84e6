import { createHash } from "node:crypto";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { access } from "../../wire/access.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { ClusterView } from "./cluster-view.js";
import { DavError, type LockRoot } from "./errors.js";
import { parentOf, type Place, samePlace } from "./places.js";
import { CLIENT_NAME } from "./sessions.js";
import type { Urls } from "./urls.js";
import { DAV, escaped, parseXml, writeXml } from "./xml.js";

/** What a lock's handle carries along for this adapter at its next owner. */
export interface LockNote {
  readonly token: string;
  /** What the client says of its owner: XML. Often the same text for all clients of a kind, so it does not tell them apart. */
  readonly owner: string;
  readonly exclusive: boolean;
  /** It covers everything below a directory too. */
  readonly deep: boolean;
  readonly seconds: number;
}

/**
 * A WebDAV lock: a persistent handle that lets others read. So it holds against clients of all protocols, at all nodes, and
 * goes on when its node dies.
 */
export interface Lock extends LockNote {
  readonly place: Place;
  readonly handle: v1.IHandleRecord;
  readonly principal: string;
}

/** The timeouts that are granted. */
export const SECONDS_MIN = 60;
export const SECONDS_MAX = 3600;

/** On one file or directory. Each is told in every entry of a listing below it. */
export const SHARED_LOCKS_MAX = 64;

const MARK = "webdav-lock ";

/** The note alone, without where the lock is and whose. */
export function noteOf({ token, owner, exclusive, deep, seconds }: LockNote): LockNote {
  return { token, owner, exclusive, deep, seconds };
}

/** The note as the opaque bytes of a handle. */
export function lockBlob(note: LockNote): Uint8Array {
  return Buffer.from(MARK + JSON.stringify(note));
}

/**
 * The lock that a handle is; null for those of other protocols and for closed ones. Any client may give its handle any blob, so
 * that counts only on a handle and in a session such as this adapter opens. Such a handle needs the permission to write.
 */
export function lockOf(view: ClusterView, handle: v1.IHandleRecord): Lock | null {
  const isOwn =
    handle.state === v1.HandleState.HANDLE_OPEN &&
    handle.putsOnly &&
    ((handle.grantedAccess ?? 0) & access.writeData) !== 0 &&
    view.session(handle.sessionId ?? 0)?.clientName?.startsWith(CLIENT_NAME);
  const note = isOwn ? knownNote(Buffer.from(handle.blob ?? [])) : null;
  if (note === null) return null;
  const place = { share: handle.share ?? "", path: handle.path ?? "" };
  return { ...note, place, handle, principal: handle.principal ?? "" };
}

const NOTES_KEPT = 4_096;
const notes = new BoundedMap<string, LockNote | null>(NOTES_KEPT);

/** Each request looks at the locks near it several times, and an owner is XML. */
function knownNote(blob: Buffer): LockNote | null {
  const key = createHash("sha256").update(blob).digest("base64");
  const known = notes.get(key);
  if (known !== undefined) return known;
  const note = parseNote(blob);
  notes.set(key, note);
  return note;
}

/** Null for anything that `lockBlob` would not have written. */
export function parseNote(blob: Buffer): LockNote | null {
  if (blob.toString("latin1", 0, MARK.length) !== MARK) return null;
  try {
    const fields = JSON.parse(blob.toString("utf8", MARK.length)) as Record<keyof LockNote, unknown>;
    const { token, owner, exclusive, deep, seconds } = fields;
    if (typeof token !== "string" || !/^urn:uuid:[0-9a-f-]{36}$/.test(token)) return null;
    if (typeof exclusive !== "boolean" || typeof deep !== "boolean") return null;
    if (typeof seconds !== "number" || !Number.isInteger(seconds) || seconds < 1 || seconds > SECONDS_MAX)
      return null;
    if (typeof owner !== "string" || Buffer.byteLength(owner) > limits.davOwnerBytesMax) return null;
    if (owner === "") return { token, owner, exclusive, deep, seconds };
    // It goes into other users' responses: written again, it is one well-formed element.
    const element = parseXml(Buffer.from(owner));
    if (element.space !== DAV || element.name !== "owner") return null;
    return { token, owner: writeXml(element), exclusive, deep, seconds };
  } catch {
    return null;
  }
}

function locksOf(view: ClusterView, handles: Iterable<v1.IHandleRecord>): Lock[] {
  return [...handles].flatMap((handle) => lockOf(view, handle) ?? []);
}

/** The locks on this very place. */
export function locksAt(view: ClusterView, { share, path }: Place): Lock[] {
  return share === "" ? [] : locksOf(view, view.handlesAt(share, path));
}

/** The locks that cover a place: its own, and those on directories above that reach down to it. */
export function locksCovering(view: ClusterView, place: Place): Lock[] {
  const locks = locksAt(view, place);
  for (let each = place; each.path !== ""; ) {
    each = parentOf(each);
    locks.push(...locksAt(view, each).filter((lock) => lock.deep));
  }
  return locks;
}

export function locksBelow(view: ClusterView, { share, path }: Place): Lock[] {
  return share === "" ? [] : locksOf(view, view.handlesBelow(share, path));
}

/** What a request changes, as far as locks are concerned (RFC 4918, section 7). */
export interface Change {
  readonly place: Place;
  /** A name comes or goes: the directory's own lock counts too. */
  readonly name?: boolean;
  /** Everything below changes with it. */
  readonly below?: boolean;
}

function locksTouched(view: ClusterView, { place, name, below }: Change): Lock[] {
  const touched = locksCovering(view, place);
  if (name === true && place.path !== "")
    touched.push(...locksAt(view, parentOf(place)).filter((lock) => !lock.deep));
  if (below === true) touched.push(...locksBelow(view, place));
  return touched;
}

/** Throws 423 unless the user has handed in a token of each lock that the change touches. */
export function checkLocks(
  view: ClusterView,
  changes: readonly Change[],
  principal: string,
  tokens: ReadonlySet<string>,
): void {
  const touched = changes.flatMap((change) => locksTouched(view, change));
  const mine = (lock: Lock) => tokens.has(lock.token) && lock.principal === principal;
  // Of several shared locks on one thing, one is enough.
  const own = touched.filter(mine);
  const missing = touched.filter(
    (lock) => !mine(lock) && (lock.exclusive || !own.some((other) => samePlace(other.place, lock.place))),
  );
  if (missing.length > 0) throw new Locked(missing, "lock-token-submitted");
}

/** 423 for locks that are in the way. `withHolder` adds what the user may know of them. */
export class Locked extends DavError {
  /** `element` names the condition. */
  constructor(
    readonly locks: readonly Lock[],
    readonly element: string,
  ) {
    super(423, "it is locked", { element });
  }
}

export function rootOf(lock: Lock): LockRoot {
  return { place: lock.place, directory: lock.handle.directory ?? false };
}

/** Throws 423 where a new lock would meet another one that does not go with it. */
export function checkNewLock(
  view: ClusterView,
  place: Place,
  wanted: { readonly exclusive: boolean; readonly deep: boolean },
  except?: string,
): void {
  const near = [...locksCovering(view, place), ...(wanted.deep ? locksBelow(view, place) : [])];
  const others = near.filter((lock) => lock.token !== except && (lock.exclusive || wanted.exclusive));
  if (others.length > 0) throw new Locked(others, "no-conflicting-lock");
  if (near.filter((lock) => lock.token !== except && samePlace(lock.place, place)).length >= SHARED_LOCKS_MAX)
    throw new DavError(507, `it already has ${SHARED_LOCKS_MAX} shared locks, which is the limit`);
}

/** A lock as `lockdiscovery` tells it. Its token is its user's alone: a client that has it may write. */
export function activeLock(lock: Lock, principal: string, urls: Urls, seconds: number): string {
  const { place, directory } = rootOf(lock);
  const token =
    lock.principal === principal ? `<D:locktoken><D:href>${escaped(lock.token)}</D:href></D:locktoken>` : "";
  return (
    `<D:activelock><D:locktype><D:write/></D:locktype><D:lockscope><D:${lock.exclusive ? "exclusive" : "shared"}/></D:lockscope>` +
    `<D:depth>${lock.deep ? "infinity" : "0"}</D:depth>${lock.owner}<D:timeout>Second-${seconds}</D:timeout>${token}` +
    `<D:lockroot><D:href>${escaped(urls.href(place, directory))}</D:href></D:lockroot></D:activelock>`
  );
}
