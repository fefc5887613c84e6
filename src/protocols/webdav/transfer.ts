/** COPY and MOVE. What stands at the destination is replaced, never merged with, and is removed only when all else is done. */
import { DirectoryRight } from "../../acl/rights.js";
import type { Check } from "../../filenode/api.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { hex } from "../../wire/format.js";
import { auditFile } from "./audit.js";
import { type Copy, copyTree, copyWhole } from "./copy.js";
import { DavError, NoResponse, statusOf } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import { type Failure, failuresXml } from "./multistatus.js";
import { movesPermissions } from "./original.js";
import { childOf, isBelow, nameOf, parentOf, type Place, samePlace } from "./places.js";
import {
  checkUnused,
  type Listed,
  locksToEnd,
  removeListed,
  removeTree,
  statusOfMember,
  withoutLocks,
} from "./tree.js";

/** What COPY and MOVE are about. */
interface Transfer extends Copy {
  /** `from` and `to` as the lock table has them. */
  readonly fromEntry: Place;
  readonly toEntry: Place;
  /** What is replaced, unless that takes one step, as it mostly does if both are files. */
  readonly displaced: Info | null;
}

export async function copyOrMove(exchange: Exchange): Promise<void> {
  const move = exchange.method === "MOVE";
  const transfer = await transferOf(exchange, move);
  const { from, info, to, there, fromEntry, toEntry, displaced } = transfer;
  const renames = move && from.share === to.share;
  const written =
    renames || displaced !== null ? toEntry : await exchange.targetOf({ place: to, info: there });
  await exchange.admit(info, renames ? checksOfRename(transfer) : checksOfCopy(transfer, move, written), [
    ...(move ? [{ place: fromEntry, name: true, below: true }] : []),
    { place: written, name: there === null, below: there?.directory ?? false },
  ]);
  const failures = await (move ? moveTo(exchange, transfer) : copyTo(exchange, transfer));
  if (failures.length > 0) return exchange.respondWithXml(207, failuresXml(failures));
  exchange.answer(there === null ? 201 : 204);
}

async function transferOf(exchange: Exchange, move: boolean): Promise<Transfer> {
  const { files } = exchange;
  const source = await files.find(exchange.place);
  const { place: from, info } = source;
  const destination = exchange.destination();
  const found = await files.find(destination);
  // A move to the other Unicode form of its own name is a rename like any other.
  const respells =
    move &&
    samePlace(from, found.place) &&
    from.path !== "" &&
    nameOf(destination) !== nameOf(exchange.place);
  const target = respells ? { place: childOf(parentOf(from), nameOf(destination)), info: null } : found;
  const { place: to, info: there } = target;
  const depth = exchange.depth(info, move ? [Infinity] : [0, Infinity]);
  const overwrite = exchange.header("overwrite")?.trim().toUpperCase() ?? "T";
  if (!/^[TF]$/.test(overwrite)) throw new DavError(400, `Overwrite: ${overwrite} is neither T nor F`);
  if (info === null) throw new DavError(404, "not found");
  if (to.path === "" || (move && from.path === ""))
    throw new DavError(403, "a share cannot be replaced or moved over WebDAV");
  if (samePlace(from, to)) throw new DavError(403, "source and destination are the same");
  const overlap = (a: Place, b: Place) => samePlace(a, b) || (isBelow(b, a) && depth > 0) || isBelow(a, b);
  if (overlap(from, to)) throw new DavError(409, "source and destination contain one another");
  const [fromEntry, toEntry] = [await exchange.entryOf(source), await exchange.entryOf(target)];
  if (
    overlap(fromEntry, toEntry) ||
    overlap(await exchange.targetOf(source), await exchange.targetOf(target))
  )
    throw new DavError(409, "through a symbolic link, source and destination contain one another");
  await files.checkParent(to);
  if (there !== null && overwrite === "F") throw new DavError(412, "the destination already exists");
  // New content for the file that is there would have that file's permissions.
  const needsNewFile = from.share !== to.share && movesPermissions(exchange, from, to);
  const displaced = info.directory || there?.directory || needsNewFile ? there : null;
  return { from, info, to, there, depth, fromEntry, toEntry, displaced };
}

function checksOfRename({ from, info, to, displaced }: Transfer): Check[] {
  const creates = info.directory ? "directory" : "file";
  return [
    { ...from, access: access.delete },
    { ...to, access: access.delete, creates, replaces: true, removes: displaced !== null },
  ];
}

function checksOfCopy(
  { from, info, to, depth, displaced }: Transfer,
  move: boolean,
  written?: Place,
): Check[] {
  const replaces = displaced !== null;
  // A copy that destroys nothing takes what it can get (RFC 4918, 9.8.3).
  const below = move ? "all" : replaces && depth > 0 ? "listed" : undefined;
  return [
    { ...from, access: access.readData, below },
    {
      ...to,
      leadsTo: written?.path,
      access: replaces ? access.delete : access.writeData,
      creates: info.directory ? "directory" : "file",
      replaces,
      removes: replaces,
      accessToNew: info.directory && depth > 0 ? DirectoryRight.addFile : 0,
    },
    ...(move ? [{ ...from, access: access.delete, removes: true }] : []),
  ];
}

async function copyTo(exchange: Exchange, transfer: Transfer): Promise<readonly Failure[]> {
  if (transfer.displaced === null) return copyTree(exchange, transfer);
  return withoutLocks(exchange, [transfer.toEntry], async () => {
    const { aside } = await inPlaceOf(exchange, transfer, (copy) => copyWhole(exchange, copy));
    return removeAside(exchange, transfer, aside);
  });
}

async function moveTo(exchange: Exchange, transfer: Transfer): Promise<readonly Failure[]> {
  const { from, to, fromEntry, toEntry, displaced } = transfer;
  // Shares may lie on different storage: there is nothing but a copy then.
  const isApart = from.share !== to.share;
  if (isApart) {
    locksToEnd(exchange, [fromEntry]);
    await checkUnused(exchange, fromEntry);
  }
  const ending = isApart ? (displaced === null ? [] : [toEntry]) : [fromEntry, toEntry];
  return withoutLocks(exchange, ending, async () => {
    const failures: Failure[] = [];
    const { aside, result: copied } = await inPlaceOf(exchange, transfer, async (rest) => {
      if (isApart) return copyWhole(exchange, rest);
      if (await renamed(exchange, rest)) return null;
      const byCopy = {
        ...transfer,
        ...rest,
        displaced: movesPermissions(exchange, from, to) ? rest.there : null,
      };
      await exchange.check(...checksOfCopy(byCopy, true));
      const replaced = await inPlaceOf(exchange, byCopy, (copy) => copyWhole(exchange, copy));
      failures.push(...(await removeAside(exchange, byCopy, replaced.aside)));
      return replaced.result;
    });
    if (copied === null) await exchange.server.properties.move(from, to);
    failures.push(...(await removeAside(exchange, transfer, aside)));
    return copied === null ? failures : [...failures, ...(await removeCopied(exchange, transfer, copied))];
  });
}

/** False: the storage does not rename from there to there, as between two directories with a quota on CephFS. */
async function renamed(exchange: Exchange, { from, info, to, there }: Copy): Promise<boolean> {
  const replace = there !== null || (!info.directory && exchange.overwrites);
  try {
    await exchange.files.change({ rename: { ...from, targetPath: to.path, replace } });
    return true;
  } catch (error) {
    if (error instanceof HoldfastError && error.code === ErrorCode.NOT_SAME_DEVICE) return false;
    throw error;
  }
}

/** The copy stands, so what stays of the source is reported, and rejects the request no more. */
async function removeCopied(
  exchange: Exchange,
  { from, info, fromEntry }: Transfer,
  copied: readonly Listed[],
): Promise<readonly Failure[]> {
  // What a link leads to has been copied, and stays.
  const entries = info.link ? [{ place: from, info }] : copied;
  const failures = await withoutLocks(exchange, [fromEntry], () => removeListed(exchange, entries)).catch(
    (error: unknown) => [
      { href: exchange.urls.href(from, info.directory ?? false), status: statusOfMember(error) },
    ],
  );
  if (failures.length > 0) exchange.outcome = { action: "copy" };
  return failures;
}

/** Characters of its name that a displaced file keeps: with the suffix they fit the limit of a name. */
const NAME_KEPT = 50;
/** A rename fails with these if another client has moved, taken or opened one of its two names. */
const BY_OTHER_CLIENT = new Set([404, 412, 423]);

/**
 * Runs `fill` with the destination free. What stood there has another name meanwhile, and gets its own back if `fill` fails: only
 * the rename or the copy itself can tell whether open files and the storage allow it.
 */
async function inPlaceOf<T>(
  exchange: Exchange,
  transfer: Transfer,
  fill: (copy: Copy) => Promise<T>,
): Promise<{ aside: Place | null; result: T }> {
  const { files, server, urls } = exchange;
  const { to, displaced } = transfer;
  if (displaced === null) return { aside: null, result: await fill(transfer) };
  const name = Array.from(nameOf(to)).slice(0, NAME_KEPT).join("");
  const aside = childOf(parentOf(to), `${name}.replaced-${hex(server.runtime.random.bytes(4))}`);
  await files.change({ rename: { ...to, targetPath: aside.path } });
  let hasProperties = false;
  try {
    await server.properties.move(to, aside);
    hasProperties = true;
    return { aside, result: await fill({ ...transfer, there: null }) };
  } catch (error) {
    // It replaces nothing, so it is safe also where the outcome of `fill` is unknown.
    await files.change({ rename: { ...aside, targetPath: to.path } }).catch((why: unknown) => {
      if (error instanceof NoResponse) throw error;
      if (why instanceof NoResponse) throw why;
      const href = urls.href(aside, displaced.directory ?? false);
      const isConflict = why instanceof HoldfastError && BY_OTHER_CLIENT.has(statusOf(why));
      // "failed" would tell the audit log's reader that nothing has changed.
      exchange.outcome = { result: "unknown" };
      throw new DavError(
        isConflict ? 409 : 500,
        `${(error as Error).message}; what was to be replaced is now at ${href}`,
      );
    });
    if (hasProperties) await server.properties.move(aside, to);
    throw error;
  }
}

async function removeAside(
  exchange: Exchange,
  { to, displaced }: Transfer,
  aside: Place | null,
): Promise<readonly Failure[]> {
  if (aside === null || displaced === null) return [];
  try {
    const failures = await removeTree(exchange, aside, displaced, to);
    if (failures.length === 0) auditFile(exchange, { action: "delete", result: "ok" }, to);
    return failures;
  } catch (error) {
    return [{ href: exchange.urls.href(aside, displaced.directory ?? false), status: statusOfMember(error) }];
  }
}
