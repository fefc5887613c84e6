/** MKCOL and DELETE, and the steps on trees that COPY and MOVE share with them. */
import { Trail } from "../../runtime/audit.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { auditBelow, auditFile } from "./audit.js";
import { etagOf } from "./conditions.js";
import { DavError, NOTHING_THERE, isTransient, statusOf } from "./errors.js";
import type { Exchange } from "./exchange.js";
import { EVERYBODY, type Info } from "./files.js";
import { type Lock, Locked, lockOf, locksAt, locksBelow, noteOf } from "./locks.js";
import { type Failure, failuresXml } from "./multistatus.js";
import { childOf, isBelow, type Place, sameName, samePlace } from "./places.js";
import type { DavSession } from "./sessions.js";

/** Files of a directory that are worked on at a time. */
const AT_ONCE = 16;

/** MKCOL: one directory. */
export async function makeDirectory(exchange: Exchange): Promise<void> {
  const { files } = exchange;
  if ((await exchange.body()).length > 0) throw new DavError(415, "MKCOL takes no body");
  const { place, info } = await files.find(exchange.place);
  if (place.path === "" || info !== null) throw new DavError(405, "the target already exists");
  await files.checkParent(place);
  await exchange.admit(
    null,
    [{ ...place, access: 0, creates: "directory" }],
    [{ place: await exchange.entryOf({ place, info }), name: true }],
  );
  await files.change({ makeDirectory: place });
  exchange.answer(201);
}

/** DELETE: a file, or a directory with all that is in it, or nothing of it. */
export async function remove(exchange: Exchange): Promise<void> {
  const { place, info } = await exchange.files.find(exchange.place);
  if (place.path === "") throw new DavError(403, "a share cannot be removed over WebDAV");
  if (info === null) throw new DavError(404, "not found");
  exchange.depth(info, [Infinity]);
  const entry = await exchange.entryOf({ place, info });
  await exchange.admit(
    info,
    [{ ...place, access: access.delete, removes: true }],
    [{ place: entry, name: true, below: true }],
  );
  const failures = await withoutLocks(exchange, [entry], () => removeTree(exchange, place, info));
  if (failures.length === 0) return exchange.answer(204);
  exchange.outcome = { result: "failed" };
  exchange.respondWithXml(207, failuresXml(failures));
}

/** True for a directory that is not a symbolic link: a walk enters no other. */
export function isTree({ directory, link }: Info): boolean {
  return !!directory && !link;
}

/**
 * Removes a file or a tree at once, or throws. Only on full storage does a tree go file by file; then this returns what stays.
 * `named`: its path for the audit log.
 */
export async function removeTree(
  exchange: Exchange,
  place: Place,
  info: Info,
  named = place,
): Promise<readonly Failure[]> {
  const { files, server } = exchange;
  const request = { ...place, directory: info.directory ?? false, tree: isTree(info) };
  const trail = files.trail && new Trail();
  try {
    await files.change({ remove: request }, undefined, { trail });
  } catch (error) {
    // The tree is renamed first, which an exhausted quota does not allow.
    if (!request.tree || !(error instanceof HoldfastError) || error.code !== ErrorCode.DISK_FULL) throw error;
    await checkUnused(exchange, await exchange.entryOf({ place, info }));
    return removeListed(exchange, await listTree(exchange, { place, info }));
  }
  auditBelow(exchange, "delete", named, trail?.below ?? []);
  await server.properties.forget(place);
  return [];
}

/** A file or directory that a walk has met. */
export interface Listed {
  readonly place: Place;
  readonly info: Info;
  /** This request has created it as a copy of `info`. */
  readonly isCopy?: boolean;
}

async function listTree(exchange: Exchange, top: Listed, found: Listed[] = []): Promise<Listed[]> {
  found.push(top);
  if (!isTree(top.info)) return found;
  for await (const page of exchange.files.list(top.place))
    for (const info of page)
      await listTree(exchange, { place: childOf(top.place, info.name ?? ""), info }, found);
  return found;
}

/**
 * Removes these, and returns what stays: a file that a client has changed since it was listed, and a directory that has got a new
 * one. In the list, a directory comes before its content.
 */
export async function removeListed(
  exchange: Exchange,
  entries: readonly Listed[],
): Promise<readonly Failure[]> {
  const { files, server, urls } = exchange;
  const failures: Failure[] = [];
  const staying: Place[] = [];
  const attempt = async ({ place, info }: Listed, step: () => Promise<void>) => {
    try {
      await step();
    } catch (error) {
      const status = statusOfMember(error);
      if (status === 404) return;
      if (status === 403) auditFile(exchange, { action: "delete", result: "refused" }, place);
      staying.push(place);
      failures.push({ href: urls.href(place, info.directory ?? false), status });
    }
  };
  const checkSame = async ({ place, info, isCopy }: Listed) => {
    const now = isCopy ? null : await files.stat(place);
    if (now === null || (info.directory ? now.fileId === info.fileId : etagOf(now) === etagOf(info))) return;
    throw new DavError(409, "another client has changed it meanwhile");
  };
  const removeOne = async ({ place, info }: Listed) => {
    await files.change({ remove: { ...place, directory: info.directory ?? false } });
    // The URL gets its line when the request ends.
    if (place.share !== exchange.place.share || !sameName(place.path, exchange.place.path))
      auditFile(exchange, { action: "delete", result: "ok" }, place);
    await server.properties.forget(place);
  };
  const directories = entries.filter(({ info }) => info.directory);
  // A link may have taken the name of one.
  for (const directory of directories) await attempt(directory, () => checkSame(directory));
  const replaced = [...staying];
  const isInTree = ({ place }: Listed) =>
    !replaced.some((each) => samePlace(place, each) || isBelow(place, each));
  await inBatches(
    entries.filter((entry) => !entry.info.directory && isInTree(entry)),
    (file) => attempt(file, () => checkSame(file).then(() => removeOne(file))),
  );
  for (const directory of directories.filter(isInTree).reverse())
    if (!staying.some((place) => isBelow(place, directory.place)))
      await attempt(directory, () => removeOne(directory));
  return failures;
}

/** The status of an error that concerns one file of a tree. Throws those that end the request. */
export function statusOfMember(error: unknown): number {
  if (error instanceof DavError) return error.status;
  if (error instanceof HoldfastError && !isTransient(error.code)) return statusOf(error);
  throw error;
}

/** Several at a time. None is in flight any more when it throws. */
export async function inBatches<T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> {
  for (let i = 0; i < items.length; i += AT_ONCE)
    for (const result of await Promise.allSettled(items.slice(i, i + AT_ONCE).map(run)))
      if (result.status === "rejected") throw result.reason;
}

/**
 * Before a removal file by file: throws if handles of other protocols would stop it halfway. An open tells, because it makes clients
 * close the handles that they only cache.
 */
export async function checkUnused({ files, server }: Exchange, { share, path: top }: Place): Promise<void> {
  const { view } = server;
  await view.upToDate();
  const handles = [
    ...[...view.handlesAt(share, top)].filter(({ shareMode }) => !shareMode?.delete),
    ...view.handlesBelow(share, top),
  ];
  const inWay = handles.filter(
    (handle) => handle.state === v1.HandleState.HANDLE_OPEN && lockOf(view, handle) === null,
  );
  for (const path of new Set(inWay.map((handle) => handle.path ?? ""))) {
    // A file that is marked for deletion keeps its directory.
    const shareMode = path === top ? EVERYBODY : {};
    const open = { share, path, desiredAccess: access.delete, shareMode, disposition: v1.Disposition.OPEN };
    const session = await files.session();
    try {
      const { open: reply } = await files.change({ open }, session);
      await files.change({ close: { handle: reply?.handle ?? null } }, session);
    } catch (error) {
      if (!(error instanceof HoldfastError) || !NOTHING_THERE.has(error.code)) throw error;
    }
  }
}

/** The locks on what is to go away. Throws 423 for one that this node cannot end. */
export function locksToEnd({ server: { view }, user }: Exchange, places: readonly Place[]): Lock[] {
  const locks = places.flatMap((place) => [...locksAt(view, place), ...locksBelow(view, place)]);
  const elsewhere = (lock: Lock) => view.session(lock.handle.sessionId ?? 0)?.owner !== view.node;
  const foreign = locks.find((lock) => lock.principal !== user.principal && elsewhere(lock));
  if (foreign !== undefined) throw new Locked([foreign], "no-conflicting-lock");
  return locks;
}

/**
 * Ends the locks on what goes away, which would stand in the way: the user's own, and others' shared locks beside them. Where
 * something stays, its locks are taken again, each in its owner's name.
 */
export async function withoutLocks(
  exchange: Exchange,
  places: readonly Place[],
  run: () => Promise<readonly Failure[]>,
): Promise<readonly Failure[]> {
  const { files, server } = exchange;
  const locks = locksToEnd(exchange, places);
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
