import { closing } from "../../runtime/closing.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { etagOf } from "./conditions.js";
import { DavError, isDenied } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info, OpenFile } from "./files.js";
import { type Lock, locksAt } from "./locks.js";
import type { Place } from "./places.js";
import { inPieces, Upload } from "./upload.js";
import { readerOf } from "./version.js";

/** PUT: a whole file, which takes its place at once when all of it is here; with `Content-Range` a part, in place. */
export async function put(exchange: Exchange): Promise<void> {
  const { files } = exchange;
  const found = await files.find(exchange.place);
  const { info } = found;
  const place = await exchange.targetOf(found);
  if (place.path === "" || info?.directory)
    throw new DavError(405, "the target is a directory", null, { allow: "OPTIONS, PROPFIND, DELETE" });
  if (!/^(identity)?$/i.test(exchange.header("content-encoding") ?? ""))
    throw new DavError(415, "Content-Encoding is not supported");
  if (info === null) await files.checkParent(place);
  const range = exchange.header("content-range");
  try {
    // A part is written through a handle, also to a file that is created for it.
    const wanted = access.writeData | (range === undefined ? 0 : access.readData);
    const accessToNew = range === undefined ? 0 : wanted;
    const check = {
      ...found.place,
      leadsTo: place.path,
      access: wanted,
      creates: "file",
      accessToNew,
    } as const;
    await exchange.admit(info, [check], [{ place, name: info === null }]);
  } catch (error) {
    if (error instanceof DavError && error.status === 412 && info !== null && range === undefined)
      return repeated(exchange, place, info, error);
    throw error;
  }
  await checkSpace(exchange, place);
  exchange.goOn();
  if (range !== undefined) return putPart(exchange, place, info, range);
  const upload = new Upload(exchange, place);
  try {
    await upload.take(exchange.pieces());
    await upload.finish(info);
  } catch (error) {
    upload.discard();
    throw error;
  }
  await stored(
    exchange,
    place,
    info === null ? 201 : 204,
    upload.modifiedMs === null ? {} : { "x-oc-mtime": "accepted" },
  );
}

/** Where the size is known it is rejected before it is sent. */
async function checkSpace(exchange: Exchange, { share }: Place): Promise<void> {
  const length = Number(
    exchange.header("content-length") ?? exchange.header("x-expected-entity-length") ?? 0,
  );
  if (!(length > limits.chunkBytesMax)) return;
  const { totalBytes, availableBytes } = await exchange.files.space(share);
  // Storage that reports no size, as CephFS does without a manager, is not full.
  if (totalBytes && length > (availableBytes ?? Infinity)) throw new DavError(507, "not enough free space");
}

async function stored(
  exchange: Exchange,
  place: Place,
  status: number,
  headers: Readonly<Record<string, string>> = {},
): Promise<void> {
  // A user may be allowed to add a file, and not to look at it.
  const now = await exchange.files.stat(place).catch((error: unknown) => {
    if (isDenied(error)) return null;
    throw error;
  });
  exchange.answer(status, now === null ? headers : { ...headers, etag: etagOf(now) });
}

/**
 * A client whose response was lost with a node comes again with the conditions of before, and gives its file up at 412. Where the
 * very content that it brings stands there already, what it asks for has happened (RFC 9110, 13.1.1). That holds only under the
 * client's own lock. Otherwise the content may be a rival's, as when two clients claim one name or increment one counter.
 */
async function repeated(exchange: Exchange, place: Place, info: Info, rejection: DavError): Promise<void> {
  const length = exchange.header("content-length");
  if (length !== undefined && Number(length) !== (info.size ?? 0)) throw rejection;
  // Without If-Match or If-None-Match it is no repeat, but something else that does not hold.
  if (exchange.header("if-match") === undefined && exchange.header("if-none-match") === undefined)
    throw rejection;
  const isOwn = ({ exclusive, token, principal }: Lock) =>
    exclusive && principal === exchange.user.principal && exchange.tokens.has(token);
  if (!locksAt(exchange.server.view, place).some(isOwn)) throw rejection;
  exchange.goOn();
  const file = await exchange.files.open(place, "read");
  try {
    let at = 0;
    for await (const piece of exchange.pieces()) {
      for (let from = 0; from < piece.length; ) {
        const part = piece.subarray(from, from + limits.chunkBytesMax);
        if (!part.equals(await file.read(at, part.length))) throw rejection;
        from += part.length;
        at += part.length;
      }
    }
    if (at !== (info.size ?? 0)) throw rejection;
  } finally {
    await file.close().catch(() => undefined);
  }
  exchange.answer(204, { etag: etagOf(info) });
}

/** A part is on stable storage before its response: after a failure the length tells where to go on. */
async function putPart(exchange: Exchange, place: Place, info: Info | null, range: string): Promise<void> {
  const match = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(range);
  const [from, last] = [Number(match?.[1]), Number(match?.[2])];
  const length = exchange.header("content-length");
  if (match === null || last < from || (length !== undefined && Number(length) !== last - from + 1))
    throw new DavError(400, `Content-Range: ${range} is not bytes FIRST-LAST/SIZE, or does not fit the body`);
  const size = info?.size ?? 0;
  if (from > size)
    throw new DavError(416, `the file has ${size} bytes`, null, { "content-range": `bytes */${size}` });
  const body = exchange.pieces();
  if (info !== null && locksAt(exchange.server.view, place).some((lock) => lock.exclusive))
    await putWithin(exchange, place, info, from, last + 1, body);
  else {
    if (info === null) await createEmpty(exchange, place);
    await writePart(exchange, place, from, last + 1, body);
  }
  await stored(exchange, place, info === null ? 201 : 204);
}

/** Another request may have been quicker, as the first attempt of this one at a node that has died. */
async function createEmpty(exchange: Exchange, place: Place): Promise<void> {
  await new Upload(exchange, place).create().catch((error: unknown) => {
    const exists = error instanceof HoldfastError && error.code === ErrorCode.OBJECT_NAME_COLLISION;
    if (!exists || !exchange.overwrites) throw error;
  });
}

async function writePart(
  exchange: Exchange,
  place: Place,
  from: number,
  to: number,
  body: AsyncIterable<Uint8Array>,
): Promise<void> {
  await closing(await exchange.files.open(place, "write"), async (file) => {
    if (to - from > limits.pieceBytesMax) await checkUnlocked(exchange, file, from, to);
    const written = await inPieces(body, async (offset, piece) => {
      if (from + offset + piece.length > to) throw new DavError(400, TOO_LONG);
      await file.write(from + offset, piece);
    });
    if (from + written !== to) throw new DavError(400, TOO_SHORT);
  });
}

/** A byte-range lock that only a later piece meets would reject a part that is half written. */
async function checkUnlocked(
  { files }: Exchange,
  { handle, session }: OpenFile,
  from: number,
  to: number,
): Promise<void> {
  const range = { offset: from, length: to - from };
  await files.change(
    { lock: { handle, elements: [{ ...range, exclusive: true, failImmediately: true }] } },
    session,
  );
  await files.change({ lock: { handle, elements: [{ ...range, unlock: true }] } }, session);
}

const TOO_SHORT = "the body is shorter than its Content-Range";
const TOO_LONG = "the body is longer than its Content-Range";

/** Under a lock files are replaced, never written to: the part comes with the rest of the old content around it. */
async function putWithin(
  exchange: Exchange,
  place: Place,
  info: Info,
  from: number,
  to: number,
  body: AsyncIterable<Uint8Array>,
): Promise<void> {
  const upload = new Upload(exchange, place);
  const old = await exchange.files.open(place, "read");
  const whole = async function* () {
    yield* readerOf(old).chunks(0, from);
    let at = from;
    for await (const piece of body) {
      at += piece.length;
      if (at > to) throw new DavError(400, TOO_LONG);
      yield piece;
    }
    if (at !== to) throw new DavError(400, TOO_SHORT);
    yield* readerOf(old).chunks(to, old.info.size ?? 0);
  };
  try {
    await upload.take(whole());
    await upload.finish(info);
  } catch (error) {
    upload.discard();
    throw error;
  } finally {
    await old.close();
  }
}
