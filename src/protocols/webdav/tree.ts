import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { modifiedOf } from "./conditions.js";
import { DavError, PASSING, statusOf } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import { type Lock, lockedBy, locksAt, locksBelow, noteOf } from "./locks.js";
import { type Failure, failuresXml } from "./multistatus.js";
import { childOf, isBelow, nameOf, parentOf, type Place, samePlace } from "./places.js";
import { Upload } from "./upload.js";
import { Changed, readerOf, reading, versionToSend } from "./version.js";
import type { DavSession } from "./sessions.js";

/** Files of a folder that are worked on at a time. */
const AT_ONCE = 16;

/** MKCOL: one folder. */
export async function makeFolder(exchange: Exchange): Promise<void> {
  const { files } = exchange;
  if ((await exchange.body()).length > 0) throw new DavError(415, "MKCOL takes no body");
  const { place, info } = await files.find(exchange.place);
  if (place.path === "" || info !== null) throw new DavError(405, "the target already exists");
  await files.checkParent(place);
  await exchange.admit(null, [{ place, name: true }]);
  await files.change({ makeDirectory: place });
  exchange.answer(201);
}

/** DELETE: a file, or a folder with all that is in it. */
export async function remove(exchange: Exchange): Promise<void> {
  const { place, info } = await exchange.files.find(exchange.place);
  if (place.path === "") throw new DavError(403, "a share cannot be removed over WebDAV");
  if (info === null) throw new DavError(404, "not found");
  exchange.depth(info, [Infinity]);
  await exchange.admit(info, [{ place, name: true, below: true }]);
  const failures = await withoutLocks(exchange, [place], () => removeTree(exchange, place, info));
  if (failures.length > 0) return exchange.answerXml(207, failuresXml(failures));
  exchange.answer(204);
}

/** What COPY and MOVE are about. */
interface Transfer {
  readonly from: Place;
  readonly info: Info;
  readonly to: Place;
  /** What is to be replaced. */
  readonly there: Info | null;
  readonly depth: number;
}

/** COPY and MOVE. What stands at the destination is replaced, never merged with. */
export async function copyOrMove(exchange: Exchange): Promise<void> {
  const move = exchange.method === "MOVE";
  const transfer = await transferOf(exchange, move);
  const { from, info, to, there } = transfer;
  await exchange.admit(info, [
    ...(move ? [{ place: from, name: true, below: true }] : []),
    { place: to, name: there === null, below: there?.directory ?? false },
  ]);
  const failures = await (move ? moveTo(exchange, transfer) : copyTo(exchange, transfer));
  if (failures.length > 0) return exchange.answerXml(207, failuresXml(failures));
  exchange.answer(there === null ? 201 : 204);
}

async function transferOf(exchange: Exchange, move: boolean): Promise<Transfer> {
  const { files } = exchange;
  const { place: from, info } = await files.find(exchange.place);
  const destination = exchange.destination();
  const found = await files.find(destination);
  // A move to the other Unicode form of its own name is a rename like any other.
  const respells =
    move &&
    samePlace(from, found.place) &&
    from.path !== "" &&
    nameOf(destination) !== nameOf(exchange.place);
  const to = respells ? childOf(parentOf(from), nameOf(destination)) : found.place;
  const there = respells ? null : found.info;
  const depth = exchange.depth(info, move ? [Infinity] : [0, Infinity]);
  const overwrite = exchange.header("overwrite")?.trim().toUpperCase() ?? "T";
  if (!/^[TF]$/.test(overwrite)) throw new DavError(400, `Overwrite: ${overwrite} is neither T nor F`);
  if (info === null) throw new DavError(404, "not found");
  if (to.path === "" || (move && from.path === ""))
    throw new DavError(403, "a share cannot be replaced or moved over WebDAV");
  if (samePlace(from, to)) throw new DavError(403, "source and destination are the same");
  if ((isBelow(to, from) && depth > 0) || isBelow(from, to))
    throw new DavError(409, "source and destination contain one another");
  if (!respells) await rejectAliases(exchange, { from, info, to, there, depth });
  await files.checkParent(to);
  if (there !== null && overwrite === "F") throw new DavError(412, "the destination already exists");
  return { from, info, to, there, depth };
}

/** Through symbolic links, source and destination may be the same or contain one another although their URLs do not. */
async function rejectAliases(
  { files, server }: Exchange,
  { from, info, to, there, depth }: Transfer,
): Promise<void> {
  if (from.share !== to.share || !server.node.featuresOf(from.share).followSymlinks) return;
  const real = (found: Info | null): Place => ({
    share: from.share,
    path: found?.realPath || found?.path || "",
  });
  const source = real(info);
  const target =
    there === null ? childOf(real((await files.find(parentOf(to))).info), nameOf(to)) : real(there);
  if (samePlace(source, target) || (isBelow(target, source) && depth > 0) || isBelow(source, target))
    throw new DavError(409, "through a symbolic link, source and destination contain one another");
}

async function moveTo(exchange: Exchange, transfer: Transfer): Promise<readonly Failure[]> {
  const { from, info, to, there } = transfer;
  const { files, server } = exchange;
  // Shares may lie on different storage: there is nothing but a copy then.
  if (from.share !== to.share) {
    const failures = await copyTo(exchange, transfer);
    return failures.length > 0
      ? failures
      : withoutLocks(exchange, [from], () => removeCopied(exchange, transfer));
  }
  return withoutLocks(exchange, [from, to], async () => {
    const folder = info.directory || there?.directory;
    const failures = there !== null && folder ? await removeTree(exchange, to, there) : [];
    if (failures.length > 0) return failures;
    const replaced = folder ? null : there;
    const replace = replaced !== null || (!folder && exchange.overwrites);
    try {
      await files.change({ rename: { ...from, targetPath: to.path, replace } });
    } catch (error) {
      // As between two directories with a quota on CephFS. Nothing was renamed.
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.NOT_SAME_DEVICE) throw error;
      const notCopied = await copyTree(exchange, { ...transfer, there: replaced });
      return notCopied.length > 0 ? notCopied : removeCopied(exchange, transfer);
    }
    await server.properties.move(from, to);
    return [];
  });
}

async function copyTo(exchange: Exchange, transfer: Transfer): Promise<readonly Failure[]> {
  const { info, to, there } = transfer;
  if (there === null || !(info.directory || there.directory)) return copyTree(exchange, transfer);
  const failures = await withoutLocks(exchange, [to], () => removeTree(exchange, to, there));
  return failures.length > 0 ? failures : copyTree(exchange, { ...transfer, there: null });
}

async function copyTree(
  exchange: Exchange,
  { from, info, to, there, depth }: Transfer,
): Promise<readonly Failure[]> {
  const { files, server } = exchange;
  const directory = info.directory ?? false;
  if (directory) await files.change({ makeDirectory: to });
  else await copyFile(exchange, from, to, there);
  await server.properties.copy(from, to, directory);
  if (!directory || depth === 0) return [];
  return eachIn(exchange, from, async (name, child) => {
    // It may lead to the destination, or to one of its own ancestors.
    if (child.link && child.directory)
      throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${name} is a symbolic link to a directory`);
    const inside = { from: childOf(from, name), to: childOf(to, name), there: null, info: child, depth };
    return copyTree(exchange, inside);
  });
}

async function copyFile(exchange: Exchange, from: Place, to: Place, there: Info | null): Promise<void> {
  await reading(exchange, from, async (source, again) => {
    const upload = new Upload(exchange, to);
    try {
      // The quick way bears no change at all, not even that the file grows.
      const version = again ? await versionToSend(exchange, source) : null;
      await (version === null ? upload.copy(source, from) : upload.take(readerOf(source).range(version)));
      await upload.finish(there, modifiedOf((version ?? source).info));
    } catch (error) {
      upload.discard();
      throw error;
    }
  }).catch((error: unknown) => {
    // As any file that is in use: the rest of its folder is copied.
    throw error instanceof Changed ? new HoldfastError(ErrorCode.SHARING_VIOLATION, error.message) : error;
  });
}

/** What access-based enumeration hides was not copied, and has to stay. */
function removeCopied(exchange: Exchange, { from, info }: Transfer): Promise<readonly Failure[]> {
  return removeTree(exchange, from, info, exchange.server.node.aclMode(from.share) === "access-based");
}

/** Removes a file, or a directory from below; answers what stays. Throws where that is the thing itself. */
async function removeTree(
  exchange: Exchange,
  place: Place,
  info: Info,
  listedOnly = false,
): Promise<readonly Failure[]> {
  const { files, server } = exchange;
  const directory = info.directory ?? false;
  const descends = directory && !info.link;
  if (descends && !listedOnly && (await removeWhole(exchange, place))) return [];
  const failures = descends
    ? await eachIn(exchange, place, (name, child) =>
        removeTree(exchange, childOf(place, name), child, listedOnly),
      )
    : [];
  if (failures.length > 0) return failures;
  await files.change({ remove: { ...place, directory } });
  await server.properties.forget(place);
  return [];
}

/** False: something in the folder stays, so all else goes piece by piece. */
async function removeWhole(exchange: Exchange, place: Place): Promise<boolean> {
  try {
    await exchange.files.change({ remove: { ...place, directory: true, tree: true } });
  } catch (error) {
    if (error instanceof HoldfastError && SOMETHING_STAYS.has(error.code)) return false;
    throw error;
  }
  await exchange.server.properties.forget(place);
  return true;
}

const SOMETHING_STAYS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.ACCESS_DENIED,
  ErrorCode.CANNOT_DELETE,
  ErrorCode.DIRECTORY_NOT_EMPTY,
  // Under an exhausted quota, files can still be removed one by one.
  ErrorCode.DISK_FULL,
  ErrorCode.SHARING_VIOLATION,
]);

/** Does something to everything in a folder: to files several at a time, to folders one by one. Answers what failed. */
async function eachIn(
  exchange: Exchange,
  folder: Place,
  run: (name: string, info: Info) => Promise<readonly Failure[]>,
): Promise<readonly Failure[]> {
  const failures: Failure[] = [];
  const tried = async (info: Info) => {
    const name = info.name ?? "";
    try {
      failures.push(...(await run(name, info)));
    } catch (thrown) {
      if (!(thrown instanceof HoldfastError) || PASSING.has(thrown.code)) throw thrown;
      // It was removed meanwhile.
      if (thrown.code === ErrorCode.OBJECT_NAME_NOT_FOUND) return;
      failures.push({
        href: exchange.urls.href(childOf(folder, name), info.directory ?? false),
        status: statusOf(thrown),
      });
    }
  };
  for await (const page of exchange.files.list(folder)) {
    const plain = page.filter((info) => !info.directory);
    for (let i = 0; i < plain.length; i += AT_ONCE) await Promise.all(plain.slice(i, i + AT_ONCE).map(tried));
    for (const info of page) if (info.directory) await tried(info);
  }
  return failures;
}

/**
 * Ends the locks on what goes away, which would stand in the way: the user's own, and others' shared locks beside them. Where
 * something stays, its locks are taken again, each in its owner's name.
 */
async function withoutLocks(
  exchange: Exchange,
  places: readonly Place[],
  run: () => Promise<readonly Failure[]>,
): Promise<readonly Failure[]> {
  const { files, server, user } = exchange;
  const { view } = server;
  const locks = places.flatMap((place) => [...locksAt(view, place), ...locksBelow(view, place)]);
  const elsewhere = (lock: Lock) => view.session(lock.handle.sessionId ?? 0)?.owner !== view.node;
  // Only the node that holds a lock can end it.
  const foreign = locks.find((lock) => lock.principal !== user.principal && elsewhere(lock));
  if (foreign !== undefined) throw lockedBy([foreign], "no-conflicting-lock");
  const released: (Lock & { readonly session: DavSession })[] = [];
  let done = false;
  try {
    for (const lock of locks) {
      const seconds = Math.max(lock.seconds, server.locks.secondsLeft(lock));
      released.push({ ...lock, seconds, session: await server.locks.release(lock, files) });
    }
    const failures = await run();
    done = failures.length === 0;
    return failures;
  } finally {
    for (const lock of done ? [] : released) {
      const what = lock.handle.directory ? "folder" : "file";
      await server.locks.take(files, lock.place, noteOf(lock), what, lock.session).catch(() => undefined);
    }
  }
}
