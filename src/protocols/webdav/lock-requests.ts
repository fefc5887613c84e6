import { access } from "../../wire/access.js";
import { limits } from "../../wire/limits.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import {
  activeLock,
  checkNewLock,
  type Lock,
  type LockNote,
  locksAt,
  SECONDS_MAX,
  SECONDS_MIN,
} from "./locks.js";
import type { Place } from "./places.js";
import { childNamed, DAV, type Element, elementsOf, writeXml } from "./xml.js";

/** The node that takes a lock over parses its owner again. Clients send a text or one href. */
export const OWNER_ELEMENTS_MAX = 16;

/** LOCK: a new lock, also on a name that nothing stands under yet; without a body an older one goes on. */
export async function lock(exchange: Exchange): Promise<void> {
  const body = await exchange.body();
  const seconds = secondsOf(exchange.header("timeout"));
  if (body.length === 0) return refresh(exchange, seconds);
  const { files, server } = exchange;
  const requested = lockInfoOf(exchange.xml(body));
  const found = await files.find(exchange.place);
  const { info } = found;
  const place = await exchange.targetOf(found);
  const deep = exchange.depth(info, [0, Infinity]) === Infinity;
  if (place.share === "") throw new DavError(403, "the list of shares cannot be locked");
  if (info === null) await files.checkParent(place);
  // A deep lock keeps others from writing below, so it is for those who may write all of that.
  const below = deep ? "all" : undefined;
  await exchange.admit(
    info,
    [
      {
        ...found.place,
        leadsTo: place.path,
        access: access.readData | access.writeData,
        below,
        creates: "file",
      },
    ],
    info === null ? [{ place, name: true }] : [],
  );
  const directory = info?.directory ?? false;
  const note: LockNote = { ...requested, deep, seconds, token: newToken(exchange) };
  checkNewLock(server.view, place, note);
  const made = await server.locks.take(
    files,
    place,
    note,
    info === null ? "new" : directory ? "folder" : "file",
  );
  const taken = lockWith(exchange, place, note.token);
  await undoUnlessAlone(exchange, taken, made);
  exchange.respondWithXml(made ? 201 : 200, discovery(exchange, taken, seconds), {
    "lock-token": `<${note.token}>`,
  });
}

/** Of two users who lock a directory and something in it at the same time, the log lets both: each looks again, and gives way. */
async function undoUnlessAlone(exchange: Exchange, taken: Lock, made: boolean): Promise<void> {
  const { files, server } = exchange;
  try {
    checkNewLock(server.view, taken.place, taken, taken.token);
  } catch (error) {
    await server.locks.release(taken, files);
    if (made) await files.change({ remove: taken.place }).catch(() => undefined);
    throw error;
  }
}

function lockWith(exchange: Exchange, place: Place, token: string): Lock {
  const found = locksAt(exchange.server.view, place).find((each) => each.token === token);
  if (found === undefined) throw new DavError(423, "the lock was immediately released by another client");
  return found;
}

/** The token handed in names it: what covers the URL, with the depth that it has. */
async function refresh(exchange: Exchange, seconds: number): Promise<void> {
  const { files, server, user } = exchange;
  const named = await files.find(exchange.place);
  await exchange.checkIf(named.info);
  const found = (await exchange.locksOver(named)).find(
    (each) => exchange.tokens.has(each.token) && each.principal === user.principal,
  );
  if (found === undefined)
    throw new DavError(412, "no token of a lock of yours that covers it was submitted");
  await server.locks.sessionOf(found, files);
  server.locks.refresh(found, seconds);
  exchange.respondWithXml(200, discovery(exchange, found, seconds));
}

/** UNLOCK: by its token, at any URL that the lock covers. */
export async function unlock(exchange: Exchange): Promise<void> {
  const { files, server, user } = exchange;
  const token = lockTokenOf(exchange.header("lock-token"));
  if (token === undefined) throw new DavError(400, "UNLOCK requires a Lock-Token");
  const locks = await exchange.locksOver(await files.find(exchange.place));
  const found = locks.find((each) => each.token === token);
  if (found === undefined)
    throw new DavError(409, "no such lock covers it", { element: "lock-token-matches-request-uri" });
  if (found.principal !== user.principal) throw new DavError(403, "the lock belongs to another user");
  await server.locks.release(found, files);
  exchange.answer(204);
}

/** The token of a `Lock-Token` header; some programs leave out the angle brackets. */
export function lockTokenOf(header: string | undefined): string | undefined {
  return /^\s*<?([^<>\s]+)>?\s*$/.exec(header ?? "")?.[1];
}

function newToken(exchange: Exchange): string {
  const bytes = Buffer.from(exchange.server.runtime.random.bytes(limits.guidBytes));
  // Version 4 of RFC 9562: all of it is random.
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  return `urn:uuid:${bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")}`;
}

function lockInfoOf(root: Element): { exclusive: boolean; owner: string } {
  if (root.space !== DAV || root.name !== "lockinfo") throw new DavError(400, "the body is not a lockinfo");
  const [scope, type] = ["lockscope", "locktype"].map((name) => {
    const found = childNamed(root, name);
    return found === undefined ? undefined : elementsOf(found)[0]?.name;
  });
  if (type !== "write" || (scope !== "exclusive" && scope !== "shared"))
    throw new DavError(400, "only exclusive and shared write locks are supported");
  const owner = childNamed(root, "owner");
  const text = owner === undefined ? "" : writeXml(owner);
  if (Buffer.byteLength(text) > limits.davOwnerBytesMax)
    throw new DavError(400, `the owner has more than ${limits.davOwnerBytesMax} bytes`);
  if ((text.match(/<(?!\/)/g)?.length ?? 0) > OWNER_ELEMENTS_MAX)
    throw new DavError(400, `the owner has more than ${OWNER_ELEMENTS_MAX} elements`);
  return { exclusive: scope === "exclusive", owner: text };
}

/** The first value that can be read, within what is granted. */
function secondsOf(header: string | undefined): number {
  for (const requested of (header ?? "").split(",")) {
    const seconds = /^\s*Second-(\d+)\s*$/i.exec(requested)?.[1];
    if (seconds !== undefined) return Math.min(SECONDS_MAX, Math.max(SECONDS_MIN, Number(seconds)));
  }
  return SECONDS_MAX;
}

function discovery({ user, urls }: Exchange, found: Lock, seconds: number): string {
  return `<D:prop xmlns:D="DAV:"><D:lockdiscovery>${activeLock(found, user.principal, urls, seconds)}</D:lockdiscovery></D:prop>`;
}
