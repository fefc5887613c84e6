/** What a user is told of locks and open files. The state knows no ACLs, so all that is read there passes through here. */
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { hex } from "../../wire/format.js";
import { v1 } from "../../wire/index.js";
import { DavError, statusOf } from "./errors.js";
import type { Exchange } from "./exchange.js";
import { type Lock, Locked, rootOf } from "./locks.js";
import { isBelow, parentOf, type Place, samePlace } from "./places.js";
import { handleInTheWay, hasOpenFilesBelow } from "../../wire/stored-texts.js";

/** Of the locks or handles in a request's way, so many are looked at for its error. */
const NAMED_MAX = 64;

/** The user's own, and those on files that the user may find and read. */
export async function knownLocks(exchange: Exchange, locks: readonly Lock[]): Promise<Lock[]> {
  const known: Lock[] = [];
  for (const lock of locks) if (await mayKnow(exchange, lock.handle)) known.push(lock);
  return known;
}

async function mayKnow(exchange: Exchange, handle: v1.IHandleRecord): Promise<boolean> {
  const place = placeOf(handle);
  if (!exchange.hasAcls(place) || handle.principal === exchange.user.principal) return true;
  const isNamed = (each: Place) =>
    exchange.places.some((named) => samePlace(named, each) || isBelow(named, each));
  for (let each = place; await exchange.files.aclGrants(each, access.readData); each = parentOf(each))
    if (each.path === "" || isNamed(each)) return true;
  return false;
}

/** The error of a request, with whose lock or handle is in its way where the user may know that. */
export async function withHolder(exchange: Exchange, thrown: unknown): Promise<unknown> {
  if (thrown instanceof Locked) {
    const known = await knownLocks(exchange, thrown.locks.slice(0, NAMED_MAX));
    if (known[0] === undefined) return thrown;
    const reason = { element: thrown.element, roots: known.map(rootOf) };
    return new DavError(423, `it is locked by ${holderOf(exchange, known[0].handle)}`, reason);
  }
  if (!(thrown instanceof HoldfastError) || statusOf(thrown) !== 423) return thrown;
  for (const handle of handlesBehind(exchange, thrown).slice(0, NAMED_MAX)) {
    if (!(await mayKnow(exchange, handle))) continue;
    const place = placeOf(handle);
    const what = samePlace(place, exchange.place)
      ? "it"
      : exchange.urls.href(place, handle.directory ?? false);
    return new DavError(423, `${holderOf(exchange, handle)} has ${what} open: ${thrown.message}`);
  }
  return thrown;
}

/** The rules name a handle that is in the way by its id, or say that files below a directory are open. */
function handlesBehind({ places, server: { view } }: Exchange, error: HoldfastError): v1.IHandleRecord[] {
  const below = ({ share, path }: Place) => [...view.handlesBelow(share, path)];
  if (error.code === ErrorCode.ACCESS_DENIED)
    return places
      .filter(({ share, path }) => hasOpenFilesBelow(error, share, path))
      .flatMap(below)
      .filter(({ state }) => state === v1.HandleState.HANDLE_OPEN);
  const id = handleInTheWay(error);
  if (id === undefined) return [];
  return places
    .flatMap((place) => [...view.handlesAt(place.share, place.path), ...below(place)])
    .filter((handle) => hex(handle.id).startsWith(id));
}

function holderOf({ server }: Exchange, { principal, sessionId }: v1.IHandleRecord): string {
  return (
    principal?.replace(/^user:/, "") || server.view.session(sessionId ?? 0)?.clientName || "another user"
  );
}

function placeOf({ share, path }: v1.IHandleRecord): Place {
  return { share: share ?? "", path: path ?? "" };
}
