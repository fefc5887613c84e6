import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { shortHex } from "../ids.js";
import { Access } from "../rules/access.js";
import { contention, type Contender } from "../rules/contention.js";
import { type OpenMode, sharesConflict } from "../rules/share-mode.js";
import { LeaseBit, leaseText, toLeaseState } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import type { LeaseRow } from "../tables/leases.js";
import { fail, type Tx } from "../tx.js";
import { type Actor, breakOne, isOwn } from "./breaks.js";
import { closeHandle } from "./closing.js";
import { closeForgotten } from "./forgotten.js";
import { disturbsLeases } from "./lease-grants.js";
import { conflictsElsewhere } from "./streams.js";

/** A step of a decision: a rejection, what has to be waited for, or null: go on. */
export type Step = { readonly refuse: v1.ICommandResult } | { readonly waitFor: string } | null;

/** An open, or an effect, that wants at a file. */
export interface Aspirant extends Actor, OpenMode {
  readonly overwrites: boolean;
  /** It will touch no data. */
  readonly locksOnly?: boolean;
}

/** The handles that others on a file have to reckon with, in a fixed order. */
export function holdersOf(
  tx: Tx,
  share: string,
  path: string,
  fileId: string,
  except: HandleRow | null,
  test: (holder: HandleTraits) => boolean = () => true,
): HandleRow[] {
  return tx.store.handles
    .onFile(share, path, fileId, (handle) => handle !== except && handle.holds && test(handle))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** True for the holders that `absentHolders` and `shareModes` act on. */
export function mayObstruct(holder: HandleTraits, aspirant: Aspirant): boolean {
  return !holder.isConnected || sharesConflict(aspirant, modeOf(holder));
}

/**
 * What an aspirant gets while protected holders are away (semantics.md C5): without H on their lease the file is closed
 * to everybody, at once, even where share modes would allow it. A POSIX handle holds nobody off (P1), nor does one for locks alone (F11).
 */
export function absentHolders(tx: Tx, holders: readonly HandleRow[], aspirant: Aspirant): Step {
  for (const holder of holders) {
    if (holder.isConnected || !(holder.isProtected || holder.forgotten) || !holder.isOpen) continue;
    if (holder.isPosix || holder.locksOnly) continue;
    const lease = tx.store.leases.of(holder);
    if (aspirant.locksOnly && lease === undefined) continue;
    const held = toLeaseState(lease?.r.state ?? 0);
    if (contention(held, holder.hasLocks, contender(tx, aspirant, holder)) !== "unavailable") continue;
    if (closeForgotten(tx, holder)) continue;
    return {
      refuse: fail(
        ErrorCode.FILE_NOT_AVAILABLE,
        `${holder.share}:${holder.path} is held by a handle whose client is away (lease ${leaseText(held)})`,
        { retryAfterMs: 500 },
      ),
    };
  }
  return null;
}

function contender(tx: Tx, aspirant: Aspirant, holder: HandleRow): Contender {
  if (!disturbsLeases(tx, aspirant.access)) return "attribute";
  if (sharesConflict(aspirant, modeOf(holder))) return "share-conflict";
  return aspirant.overwrites ? "overwrite" : "compatible";
}

/**
 * Share modes (semantics.md F1). A holder with H is asked to give its handle up first; one that is only durable and away
 * is closed; any other conflict is a SHARING_VIOLATION at once.
 */
export function shareModes(tx: Tx, holders: readonly HandleRow[], aspirant: Aspirant): Step {
  const conflicting = holders.filter((holder) => sharesConflict(aspirant, modeOf(holder)));
  if (conflicting.length === 0) return null;
  const leases = new Set<LeaseRow>();
  for (const holder of conflicting) {
    const lease = tx.store.leases.of(holder);
    const canBreak =
      lease !== undefined && (lease.r.state & LeaseBit.handle) !== 0 && !isOwn(lease, aspirant);
    if (canBreak) leases.add(lease);
    else if (holder.isConnected || holder.isProtected) return { refuse: violation(holder) };
  }
  for (const holder of conflicting) {
    if (
      tx.store.leases.of(holder) === undefined &&
      holder.isOpen &&
      !holder.isConnected &&
      !holder.isProtected
    )
      closeHandle(tx, holder, "broken", "another open conflicted while its client was away");
  }
  const waiting = [...leases].filter((lease) => breakOne(tx, lease, "share-conflict"));
  if (waiting.length > 0) return { waitFor: waitingText(waiting) };
  const still = conflicting.find((holder) => holder.holds);
  return still === undefined ? null : { refuse: violation(still) };
}

/** The same between the streams of one file. */
export function streamShareModes(tx: Tx, share: string, path: string, aspirant: Aspirant): Step {
  const conflicting = conflictsElsewhere(tx, share, path, aspirant);
  if (conflicting.length === 0) return null;
  // An open that shares nothing conflicts with each of them.
  const exclusive = { ...aspirant, access: Access.delete, share: 0 };
  return absentHolders(tx, conflicting, exclusive) ?? shareModes(tx, conflicting, exclusive);
}

/** Access and share mode of a handle. */
function modeOf(handle: HandleTraits): OpenMode {
  return { access: handle.grantedAccess, share: handle.shareBits };
}

/** For people. */
export function waitingText(leases: readonly LeaseRow[]): string {
  return leases
    .map((lease) => `lease ${shortHex(lease.key)}${lease.r.stored ? ", whose holder is away" : ""}`)
    .join(", ");
}

function violation(holder: HandleRow): v1.ICommandResult {
  return fail(
    ErrorCode.SHARING_VIOLATION,
    `${holder.share}:${holder.path} is open in a way that excludes this (handle ${shortHex(holder.id)})`,
  );
}
