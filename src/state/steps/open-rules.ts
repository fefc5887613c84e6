import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { type Id, idOf } from "../ids.js";
import { Access, accessOf } from "../rules/access.js";
import { type DispositionOutcome, dispositionOutcome, overwrites } from "../rules/disposition.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { PendingRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { shareBits } from "../tables/small-fields.js";
import { fail, type Tx } from "../tx.js";
import { TAKEN_FROM, type Takeover, takeoverBefore } from "./app-instance.js";
import { breakLeases } from "./breaks.js";
import { variantsOfOpen } from "./case-variants.js";
import { closeAllPending, closeHandle } from "./closing.js";
import { recallReclaims, reclaimsRecalled } from "./delegation-rows.js";
import { recallBeforeOpen } from "./delegations.js";
import { effectBeforeOpen, effectText } from "./effect-conflicts.js";
import { presentFileId } from "./file-ids.js";
import {
  absentHolders,
  type Aspirant,
  holdersOf,
  mayObstruct,
  shareModes,
  type Step,
  streamShareModes,
  waitingText,
} from "./holders.js";
import { disturbsLeases, leaseKeyProblem } from "./lease-grants.js";
import { isForLocksOnly } from "./lock-files.js";
import { changedSince, flushedSince } from "./names.js";
import { mayAddName } from "./new-names.js";
import { isNfsDelegation, recallNfsForOpen } from "./nfs-delegations.js";
import { handleOfOwner, unitedMode } from "./posix-opens.js";
import { recallForOpen, recallLeaseKey } from "./sole.js";
import { isPendingElsewhere } from "./streams.js";

/** A create that is to be executed, for the first time or again after it was parked. */
export interface OpenAttempt {
  readonly session: SessionRow;
  readonly command: Decoded<v1.IOpenHandle>;
  readonly digest: Id;
  /** Absent at the first attempt. */
  readonly parked: PendingRow | null;
  /** What it took from another instance of its application just now, and has to wait for. */
  readonly takeover: Exclude<Takeover, { refuse: v1.ICommandResult }>;
}

/** What the create does with what is there. */
export function outcomeOf(tx: Tx, command: Decoded<v1.IOpenHandle>): DispositionOutcome {
  const observed = command.observed;
  const there = !observed?.exists ? "absent" : observed.directory ? "directory" : "file";
  const outcome = dispositionOutcome(command.disposition, there);
  if (outcome.kind !== "effect" || outcome.effect !== v1.EffectKind.EFFECT_SUPERSEDE) return outcome;
  // Other handles would go on with a file that has lost its name.
  const isOpen = tx.store.handles.ofFile(command.share, observed?.fileId ?? "").some(({ holds }) => holds);
  return isOpen && tx.has("supersedeInPlace")
    ? { ...outcome, effect: v1.EffectKind.EFFECT_OVERWRITE }
    : outcome;
}

function aspirantOf(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>): Aspirant {
  const replaces = overwrites(command.disposition);
  let access = accessOf(command);
  // Replacing data or the file needs the right to, whether it was asked for or not.
  if (replaces) {
    access |= command.disposition === v1.Disposition.SUPERSEDE ? Access.delete : Access.writeData;
  }
  return {
    client: session.client,
    leaseKey: idOf(command.lease?.key),
    access,
    share: shareBits(command.shareMode),
    overwrites: replaces,
    locksOnly: isForLocksOnly(tx, command),
  };
}

/**
 * What keeps a create back: what is unresolved first, then the observation, holders that are away, delete marks, the
 * disposition, share modes, leases (semantics.md C5, F1, F3).
 */
export function mayOpen(
  tx: Tx,
  attempt: OpenAttempt,
  reserved: HandleRow | null,
  outcome: DispositionOutcome,
): Step {
  const step = decide(tx, attempt, reserved, outcome);
  if (step !== null) return step;
  // A handle that was closed on the way may have taken the file along: its removal comes first.
  const effect = effectBeforeOpen(tx, attempt.command);
  return effect === null ? null : { waitFor: effectText(effect) };
}

function decide(tx: Tx, attempt: OpenAttempt, reserved: HandleRow | null, outcome: DispositionOutcome): Step {
  const { command, session } = attempt;
  const own = handleOfOwner(tx, session, command);
  const aspirant = aspirantOf(tx, session, command);
  if (own !== undefined) Object.assign(aspirant, unitedMode(own, command));
  const share = command.share;
  const path = command.path;
  const fileId = command.observed?.exists ? command.observed.fileId : "";
  const delegated = recallBeforeOpen(tx, command);
  if (delegated !== null) return delegated;
  closeAllPending(
    tx,
    tx.store.handles.onFile(share, path, fileId, (handle) => handle.mayHavePendingClose),
  );
  const effect = effectBeforeOpen(tx, command);
  if (effect !== null) return { waitFor: effectText(effect) };
  if (isSizeOutdated(tx, command, outcome))
    return {
      refuse: fail(ErrorCode.NOT_READY, `${share}:${path} was written meanwhile`, { retryAfterMs: 1 }),
    };
  if (presentFileId(tx, share, fileId) !== fileId)
    return { refuse: fail(ErrorCode.NOT_READY, `${share}:${path} has another id now`, { retryAfterMs: 1 }) };
  if (changedSince(tx, share, path, command.observed?.revision ?? 0))
    return { refuse: fail(ErrorCode.NOT_READY, `${share}:${path} changed meanwhile`, { retryAfterMs: 1 }) };
  const variant = variantsOfOpen(tx, command);
  if (variant !== null) return variant;
  if (takeoverBefore(tx, share, fileId, attempt.parked)) return { waitFor: TAKEN_FROM };
  const recall = recallForOpen(tx, share, path, fileId) ?? recallLeaseKey(tx, aspirant);
  if (recall !== null) return recall;
  // Only at first: a handle that a failover disconnected while this call waited was not forgotten.
  if (command.closeMyOrphans && attempt.parked === null && !closeOrphans(tx, session, share, path, fileId))
    return { refuse: reclaimsRecalled() };
  const holders = holdersOf(
    tx,
    share,
    path,
    fileId,
    reserved,
    (holder) => holder !== own && mayObstruct(holder, aspirant),
  ).filter((holder) => !isNfsDelegation(tx, holder));
  const away = absentHolders(tx, holders, aspirant);
  if (away !== null) return away;
  const marked = holdersOf(tx, share, path, fileId, reserved, (holder) => holder.deleteSet).some(
    (holder) => holder.path === path,
  );
  if (marked || isPendingElsewhere(tx, share, path))
    return { refuse: fail(ErrorCode.DELETE_PENDING, `${share}:${path} is marked for deletion`) };
  const plain = plainRules(tx, session, command, outcome);
  if (plain !== null) return { refuse: plain };
  const parent = command.observed?.exists ? null : mayAddName(tx, share, path);
  if (parent !== null) return parent;
  const shares =
    recallNfsForOpen(tx, session, { share, fileId, deletesOnClose: command.deleteOnClose }, aspirant) ??
    shareModes(tx, holders, aspirant) ??
    streamShareModes(tx, share, path, aspirant);
  if (shares !== null) return shares;
  if (!disturbsLeases(tx, aspirant.access)) return null;
  const operation = outcome.kind === "effect" && aspirant.overwrites && fileId !== "" ? "overwrite" : "open";
  const waiting = breakLeases(tx, share, fileId, operation, aspirant);
  return waiting.length === 0 ? null : { waitFor: waitingText(waiting) };
}

/** An overwrite also rests on the size that was seen: its next owner tells by it whether the file was truncated. */
function isSizeOutdated(
  tx: Tx,
  { share, observed }: Decoded<v1.IOpenHandle>,
  outcome: DispositionOutcome,
): boolean {
  const truncates = outcome.kind === "effect" && outcome.effect === v1.EffectKind.EFFECT_OVERWRITE;
  return truncates && flushedSince(tx, share, observed?.fileId ?? "", observed?.revision ?? 0);
}

/** Release valve (semantics.md H 25): a client that forgot its handle and opens again is not held off by itself. False: not yet. */
function closeOrphans(tx: Tx, session: SessionRow, share: string, path: string, fileId: string): boolean {
  for (const holder of holdersOf(tx, share, path, fileId, null, (handle) => !handle.isConnected)) {
    if (holder.isConnected || !holder.isOpen || holder.isPosix) continue;
    if (holder.client !== session.client || holder.principal !== session.r.principal) continue;
    if (recallReclaims(tx, holder.session)) return false;
    closeHandle(tx, holder, "forced", "its client opened the file again");
  }
  return true;
}

/** What does not depend on other opens. */
export function plainRules(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IOpenHandle>,
  outcome: DispositionOutcome,
): v1.ICommandResult | null {
  const where = `${command.share}:${command.path}`;
  if (outcome.kind === "error")
    return fail(outcome.code, `${where}: ${dispositionText(outcome.code, command)}`);
  const observed = command.observed;
  if (observed?.exists && observed.directory && command.wantFile)
    return fail(ErrorCode.FILE_IS_A_DIRECTORY, `${where} is a directory`);
  if (observed?.exists && !observed.directory && command.wantDirectory)
    return fail(ErrorCode.NOT_A_DIRECTORY, `${where} is not a directory`);
  const access = accessOf(command);
  if (command.deleteOnClose && (access & Access.delete) === 0)
    return fail(ErrorCode.ACCESS_DENIED, `${where}: delete on close needs the right to delete`);
  if (observed?.exists && observed.readOnly) {
    if (command.deleteOnClose) return fail(ErrorCode.CANNOT_DELETE, `${where} is read-only`);
    if ((access & (Access.writeData | Access.appendData)) !== 0 || overwrites(command.disposition))
      return fail(ErrorCode.ACCESS_DENIED, `${where} is read-only`);
  }
  return leaseKeyProblem(tx, session, command);
}

function dispositionText(code: ErrorCode, command: Decoded<v1.IOpenHandle>): string {
  if (code === ErrorCode.OBJECT_NAME_COLLISION) return "exists already";
  if (code === ErrorCode.OBJECT_NAME_NOT_FOUND) return "does not exist";
  return `disposition ${command.disposition} is unknown`;
}
