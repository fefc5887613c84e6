import { parentOf } from "../../wire/paths.js";
import { type BreakOperation, type BreakRule, breakRule } from "../rules/lease-break.js";
import { LeaseBit, toLeaseState } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { LeaseRow, LeaseTraits } from "../tables/leases.js";
import type { Tx } from "../tx.js";
import { closeHandle } from "./closing.js";
import { notify, setState, startBreak, storeBreak } from "./lease-rows.js";
import { byHandleId } from "./order.js";
import { denyAwaitedLeases } from "./write-barriers.js";

/** The acting client, whose own lease is never broken by what it does. */
export interface Actor {
  readonly client: string;
  readonly leaseKey: string;
}

/**
 * Breaks the leases of others on a file as an operation demands. Answers the leases that it has to wait for; none: go on.
 */
export function breakLeases(
  tx: Tx,
  share: string,
  fileId: string,
  operation: BreakOperation,
  actor: Actor,
): LeaseRow[] {
  if (operation === "write" || operation === "overwrite") denyAwaitedLeases(tx, share, fileId);
  const waiting: LeaseRow[] = [];
  // An NFS delegation that conflicts has been returned before a call gets here.
  const isAffected = ({ r }: LeaseTraits) =>
    !r.nfsDelegation && breakRule(operation, toLeaseState(r.state)) !== null;
  for (const lease of tx.store.leases.ofFile(share, fileId, isAffected)) {
    if (isOwn(lease, actor) && !isSharedOplock(lease)) continue;
    if (breakOne(tx, lease, operation)) waiting.push(lease);
  }
  return waiting;
}

/** True when a write through this handle would end no lease, neither of the file nor of its directory. */
export function endsNoLease(tx: Tx, handle: HandleRow): boolean {
  const { share, path, fileId } = handle;
  const { leases } = tx.store;
  const own = leases.of(handle);
  return (
    !leases.among(share, fileId).some((lease) => lease !== own || isSharedOplock(lease)) &&
    (tx.has("fsaDirectoryLeases") ||
      !leases.paths.at(share, parentOf(path)).some((lease) => lease.r.directory))
  );
}

/** A read cache under an oplock ends with each change of the file, its holder's own too. */
function isSharedOplock(lease: LeaseTraits): boolean {
  return lease.r.oplock && lease.r.state === LeaseBit.read;
}

/** True when the actor holds this lease itself. */
export function isOwn(lease: LeaseRow, actor: Actor): boolean {
  return actor.leaseKey !== "" && lease.client === actor.client && lease.key === actor.leaseKey;
}

/** Breaks one lease as an operation demands; true when the operation has to wait for it. */
export function breakOne(tx: Tx, lease: LeaseRow, operation: BreakOperation): boolean {
  const rule = ruleFor(lease, operation);
  if (rule === null) return false;
  if (lease.r.breaking) {
    lowerTarget(tx, lease, rule);
    return rule.wait;
  }
  if (lease.reachable() === null) return breakAbsent(tx, lease, rule);
  if (!rule.ack) {
    setState(tx, lease, rule.to);
    notify(tx, lease, rule.to, false);
    return false;
  }
  startBreak(tx, lease, rule.to);
  return rule.wait;
}

/** An oplock comes down to a read cache or to nothing. */
function ruleFor(lease: LeaseRow, operation: BreakOperation): BreakRule | null {
  const rule = breakRule(operation, toLeaseState(lease.r.state));
  return rule !== null && lease.r.oplock ? { ...rule, to: toLeaseState(rule.to & LeaseBit.read) } : rule;
}

function lowerTarget(tx: Tx, lease: LeaseRow, rule: BreakRule): void {
  const required = lease.r.breakToRequired & rule.to;
  if (required === lease.r.breakToRequired) return;
  lease.r.breakToRequired = required;
  tx.store.touch(lease);
}

/**
 * The holder is away. More than R under a protected handle: the break is stored and delivered at resume (semantics.md
 * C6). Otherwise the promise is weaker than the contender: handles that are only durable are closed, and a read cache
 * that is not used just ends.
 */
function breakAbsent(tx: Tx, lease: LeaseRow, rule: BreakRule): boolean {
  if (![...lease.handles].some((handle) => handle.isProtected)) {
    const handles = [...lease.handles].sort(byHandleId);
    for (const handle of handles)
      closeHandle(tx, handle, "broken", "its lease was broken while its client was away");
    return false;
  }
  if (lease.r.state === LeaseBit.read) {
    setState(tx, lease, 0);
    return false;
  }
  storeBreak(tx, lease, lease.r.state & rule.to);
  return rule.wait;
}

/**
 * Something in a directory changed: read caches of the directory end, except the one that the actor named as its parent
 * (semantics.md F3, directory leases). Nothing waits for them.
 */
function breakDirectory(tx: Tx, share: string, path: string, client: string, parentKey: string): void {
  for (const lease of tx.store.leases.paths.at(share, parentOf(path)).toSorted(byLeaseId)) {
    if (!lease.r.directory) continue;
    // MS-FSA 2.1.4.12 compares the keys alone.
    if (
      parentKey !== "" &&
      lease.key === parentKey &&
      (lease.client === client || tx.has("fsaDirectoryLeases"))
    )
      continue;
    breakOne(tx, lease, "directory-change");
  }
}

/** The same for the files that a command has changed: a cached listing shows their size, attributes and times. */
export function breakDirectories(tx: Tx): void {
  const { changed } = tx;
  if (changed.length === 0) return;
  tx.changed = [];
  for (const { share, path, client, parentKey } of changed)
    breakDirectory(tx, share, path, client, parentKey);
}

// Indexes may hold rows in another order after a load.
function byLeaseId(a: LeaseRow, b: LeaseRow): number {
  return a.id < b.id ? -1 : 1;
}
