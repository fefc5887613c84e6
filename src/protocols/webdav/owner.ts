import type { ClusterView } from "./cluster-view.js";
import { NoResponse } from "./errors.js";
import type { Exchange } from "./exchange.js";
import { lockTokenOf } from "./lock-requests.js";
import { type Lock, locksBelow, locksCovering } from "./locks.js";
import { isAscii, parentOf, type Place } from "./places.js";
import { isAtAddressOf } from "./sessions.js";

/** Clients write it to hand in a token without making it a condition: no lock ever has it. */
const NO_LOCK = "DAV:no-lock";

/**
 * Where a request is to be answered: by the node that has the lock whose token it hands in, or by any other when this one takes
 * no new clients. Null: here. A lock that has run out since is given back on the way.
 */
export async function ownerElsewhere(exchange: Exchange): Promise<string | null> {
  const { files, server } = exchange;
  const { view } = server;
  const tokens = tokensOf(exchange);
  if (tokens.size > 0) {
    for (let known = false; ; known = true) {
      const lock = lockOf(exchange, tokens) ?? (known ? await lockBehindLink(exchange, tokens) : undefined);
      const owner = lock && view.session(lock.handle.sessionId ?? 0)?.owner;
      if (owner === view.node) return null;
      const address = owner && view.addressOf(owner);
      if (lock && address && !comesHere(exchange, lock)) return address;
      if (lock !== undefined)
        await files.pause(new NoResponse(`the lock is being transferred from ${owner}`));
      else if (!known) await view.upToDate();
      else {
        const place = await exchange.targetOf(await files.find(exchange.place));
        for (const token of tokens)
          if (await server.locks.giveBack(files, place, token, exchange.user.principal)) return null;
        break;
      }
    }
  }
  if (view.takesSessions() || server.sessions.has(files.client)) return null;
  return view.addressOf() ?? null;
}

/** A lock follows the virtual IP at which it was taken, with the next request of its user there. */
function comesHere({ server, files: { client } }: Exchange, lock: Lock): boolean {
  const session = server.view.session(lock.handle.sessionId ?? 0) ?? {};
  if (lock.principal !== client.principal || !isAtAddressOf(client, session)) return false;
  return server.virtualIps?.fetch(session, client.virtualIp ?? "") === true;
}

/** True when the request hands in the token of a lock whose session is served here. */
export function hasLockHere(exchange: Exchange): boolean {
  const lock = lockOf(exchange, tokensOf(exchange));
  return exchange.server.sessions.at(lock?.handle.sessionId ?? 0) !== undefined;
}

function tokensOf(exchange: Exchange): ReadonlySet<string> {
  const tokens = new Set([...exchange.tokens, lockTokenOf(exchange.header("lock-token")) ?? NO_LOCK]);
  tokens.delete(NO_LOCK);
  return tokens;
}

/** The lock of one of these tokens, wherever the request may mean it. */
function lockOf(exchange: Exchange, tokens: ReadonlySet<string>): Lock | undefined {
  const { view } = exchange.server;
  const urls = [exchange.header("destination"), ...exchange.ifLists.map(({ url }) => url)];
  const tagged = urls.flatMap((url): Place[] => {
    const place = url === undefined ? null : exchange.urls.placeOf(url);
    return place === null ? [] : [place];
  });
  const places = [exchange.place, ...tagged].map(certainPart);
  for (const place of new Map(places.map((each) => [`${each.share}/${each.path}`, each])).values()) {
    const found = lockNear(view, place, tokens);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** The lock table has a file under its real path. */
async function lockBehindLink(exchange: Exchange, tokens: ReadonlySet<string>): Promise<Lock | undefined> {
  const { files, server } = exchange;
  for (const place of exchange.places.filter(({ share }) => server.node.featuresOf(share).followSymlinks)) {
    const found = lockNear(server.view, await exchange.targetOf(await files.find(place)), tokens);
    if (found !== undefined) return found;
  }
  return undefined;
}

function lockNear(view: ClusterView, place: Place, tokens: ReadonlySet<string>): Lock | undefined {
  return [...locksCovering(view, place), ...locksBelow(view, place)].find((lock) => tokens.has(lock.token));
}

/** The longest ancestor with only one spelling. The lock may be on record in another Unicode form of the rest. */
function certainPart(place: Place): Place {
  return isAscii(place.path) ? place : certainPart(parentOf(place));
}
