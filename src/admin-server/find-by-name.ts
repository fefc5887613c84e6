/** Finds named locks and resume keys by a part of their names. Neither is ordered in the state, so each is examined. */
import type { View } from "../access/views.js";
import type { ClaimRecord, StateView } from "../state/index.js";
import { searchable } from "../wire/folded.js";
import type { v1 } from "../wire/index.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import type { Pause } from "./lists.js";
import { partyOf } from "./named-locks.js";
import type { Silences } from "./silences.js";

const SHOWN = 50;
const PARTIES_SHOWN = 5;
const BYTES_SHOWN = 200;
/** Names examined between two yields to the event loop. */
const SLICE = 5_000;

export async function findLocksAndKeys(
  state: StateView,
  text: string,
  view: View,
  pause: Pause,
  silences?: Silences,
): Promise<v1.IFindReply> {
  const { found, claims } = await findLocks(state, text, view, pause);
  const locks = claims.map((claim) => foundLock(state, claim, silences));
  return { locks, locksFound: found, ...(await findKeys(state, text, view, pause)) };
}

async function findLocks(state: StateView, text: string, view: View, pause: Pause) {
  const best = new Best<ClaimRecord>(text);
  // Operators copy the long form, SHARE:/.locks/NAME, from other lists.
  const mayBeLong = text.includes(":/") || text.includes(lockPath(""));
  let examined = 0;
  for (const claim of state.lockClaims()) {
    if (++examined % SLICE === 0) await pause();
    const name = mayBeLong ? `${claim.share || BUILT_IN_SHARE}:/${lockPath(claim.name)}` : claim.name;
    if (!best.matches(name)) continue;
    const [[holder], [waiter]] = [state.lockHolders(claim), state.lockWaiters(claim)];
    // A lock counts once, by its first claim.
    if (claim !== (holder ?? waiter)) continue;
    if (view.has({ share: claim.share || BUILT_IN_SHARE, path: lockPath(claim.name) }))
      best.add(name, waiter !== undefined, claim);
  }
  return { claims: best.items(), found: best.found };
}

function foundLock(state: StateView, { share, name }: ClaimRecord, silences?: Silences): v1.IFoundLock {
  const holders = [...state.lockHolders({ share, name })].sort((a, b) => a.token - b.token);
  const waiters = [...state.lockWaiters({ share, name })];
  const parties = (claims: ClaimRecord[]) =>
    claims.slice(0, PARTIES_SHOWN).map((each) => partyOf(state, each, silences));
  const newestToken = holders.at(-1)?.token ?? 0;
  return {
    lock: { share, name, holders: parties(holders), waiters: parties(waiters), newestToken },
    holders: holders.length,
    waiters: waiters.length,
  };
}

async function findKeys(state: StateView, text: string, view: View, pause: Pause): Promise<v1.IFindReply> {
  const visible = new Set([...state.nodes()].map(({ name }) => name).filter((name) => view.hasKeysOf(name)));
  const unfinished = new Set([...state.effects()].map(({ key }) => key));
  const best = new Best<string>(text);
  let examined = 0;
  for (const { key, owner } of state.keyHeads()) {
    if (++examined % SLICE === 0) await pause();
    if (best.matches(key) && visible.has(owner)) best.add(key, unfinished.has(key), key);
  }
  const records = best
    .items()
    .flatMap((key) => state.key(key) ?? [])
    .filter(({ owner }) => view.hasKeysOf(owner));
  const owners = [...new Set(records.map(({ owner }) => owner ?? ""))].flatMap(
    (name) => state.node(name) ?? [],
  );
  return {
    keys: records.map((key) => foundKey(state, key)),
    keysFound: best.found,
    owners: owners.map(view.node),
  };
}

function foundKey(state: StateView, key: v1.IResumeKeyRecord): v1.IFoundKey {
  const [effect] = state.effectsOfKey(key.key ?? "");
  return {
    key: { ...key, state: key.state?.subarray(0, BYTES_SHOWN) ?? null },
    stateBytes: key.state?.length ?? 0,
    effect: effect
      ? { unresolved: effect.unresolved, description: effect.description.subarray(0, BYTES_SHOWN) }
      : null,
  };
}

interface Ranked<Item> {
  readonly rank: number;
  readonly name: string;
  readonly item: Item;
}

const inOrder = <Item>(a: Ranked<Item>, b: Ranked<Item>) => a.rank - b.rank || (a.name < b.name ? -1 : 1);

/** Keeps the first few of any number of matches. */
class Best<Item> {
  found = 0;
  private kept: Ranked<Item>[] = [];
  /** What comes after this one cannot be among them. */
  private last: Ranked<Item> | undefined;
  private readonly wanted: string;

  constructor(private readonly text: string) {
    this.wanted = searchable(text.trim());
  }

  matches(name: string): boolean {
    return this.text === "" || searchable(name).includes(this.wanted);
  }

  add(name: string, needsAttention: boolean, item: Item): void {
    this.found += 1;
    const ranked = {
      rank: name === this.text || name === this.text.trim() ? 0 : needsAttention ? 1 : 2,
      name,
      item,
    };
    if (this.last !== undefined && inOrder(ranked, this.last) > 0) return;
    if (this.kept.push(ranked) < 2 * SHOWN) return;
    this.kept = this.kept.sort(inOrder).slice(0, SHOWN);
    this.last = this.kept.at(-1);
  }

  items(): Item[] {
    return this.kept
      .sort(inOrder)
      .slice(0, SHOWN)
      .map(({ item }) => item);
  }
}
