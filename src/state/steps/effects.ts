import { Attribute } from "../../wire/attributes.js";
import { copyOf } from "../../wire/copy.js";
import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { parentOf } from "../../wire/paths.js";
import { bytesOf, type Id, idOf, utf8Length } from "../ids.js";
import { Access } from "../rules/access.js";
import { newNameOf } from "../rules/effect-conflict.js";
import type { BreakOperation } from "../rules/lease-break.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { barrierFrom } from "../rules/write-barrier.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { EffectRow, PendingRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { type Actor, breakLeases, breakOne, isOwn } from "./breaks.js";
import { variantsOfEffect } from "./case-variants.js";
import { parentKeyOf, passDelete } from "./changes.js";
import { recallBeforeEffect } from "./delegations.js";
import { allowEarly } from "./early.js";
import { effectBefore, effectText } from "./effect-conflicts.js";
import { addEffect } from "./effect-rows.js";
import { lockedRange } from "./exclusion.js";
import { closeForgotten } from "./forgotten.js";
import {
  absentHolders,
  type Aspirant,
  holdersOf,
  shareModes,
  streamShareModes,
  type Step,
  waitingText,
} from "./holders.js";
import { holdsPath, recallNfsForEffect } from "./nfs-delegations.js";
import { deferDelete, isPendingElsewhere, openStreams } from "./streams.js";
import { appendMark, changedSince, flushedSince, writeMark } from "./names.js";
import { mayAddName, noNewEntries } from "./new-names.js";
import { byHandleId } from "./order.js";
import { park } from "./parking.js";
import { allowsRename, DELETER, keepOpen, mayResizeByPath, recallMoving } from "./posix-names.js";
import { mayPut } from "./putting.js";
import { recallForEffect } from "./sole.js";
import { earlierOffsets } from "./taken-back.js";
import {
  drainWriters,
  liftBarrier,
  barrierBefore,
  barrierBeforeText,
  writerMovedSince,
} from "./write-barriers.js";

/** An effect that is to be announced, for the first time or again after it was parked. */
export interface EffectAttempt {
  readonly session: SessionRow;
  readonly command: Decoded<v1.IBeginEffect>;
  /** The effect as it will be recorded: with a handle, names and file are the handle's. */
  readonly effect: v1.IEffectRecord;
  readonly handle: HandleRow | null;
  readonly digest: Id;
  readonly parked: PendingRow | null;
}

type Rule = (tx: Tx, attempt: EffectAttempt) => Step | "done";

/** What each kind has to observe before it may be announced (semantics.md F4). A missing kind does not compile. */
const RULES: Record<v1.EffectKind, Rule> = {
  [v1.EffectKind.EFFECT_KIND_UNSPECIFIED]: unsupported,
  [v1.EffectKind.EFFECT_CREATE]: unsupported,
  [v1.EffectKind.EFFECT_OVERWRITE]: unsupported,
  [v1.EffectKind.EFFECT_SUPERSEDE]: unsupported,
  [v1.EffectKind.EFFECT_DELETE]: mayDelete,
  [v1.EffectKind.EFFECT_RENAME]: mayRename,
  [v1.EffectKind.EFFECT_LINK]: mayLink,
  [v1.EffectKind.EFFECT_TRUNCATE]: mayChangeData,
  [v1.EffectKind.EFFECT_APPEND]: mayChangeData,
  [v1.EffectKind.EFFECT_MKDIR]: mayMakeName,
  [v1.EffectKind.EFFECT_SYMLINK]: mayMakeName,
  [v1.EffectKind.EFFECT_MKNOD]: mayMakeName,
  [v1.EffectKind.EFFECT_SET_ATTRIBUTES]: mayChangeAttributes,
  [v1.EffectKind.EFFECT_FENCE]: mayFence,
  [v1.EffectKind.EFFECT_PUT]: mayPut,
  [v1.EffectKind.EFFECT_HOLD]: unsupported,
  [v1.EffectKind.EFFECT_FOREIGN]: unsupported,
};

/** Announces an effect: what conflicts is rejected or waited for, then its owner may perform it. */
export function attemptEffect(tx: Tx, attempt: EffectAttempt): v1.ICommandResult {
  const { effect, handle } = attempt;
  const delegated = recallBeforeEffect(tx, attempt.command.fence, effect);
  if (delegated !== null) return parkEffect(tx, attempt, delegated.waitFor);
  const before = effectBefore(tx, effect);
  if (before !== null) return parkEffect(tx, attempt, effectText(before));
  const from = barrierFrom(effect);
  const closing =
    from === null ? null : barrierBefore(tx, effect.share ?? "", effect.fileId ?? "", attempt.parked);
  if (closing !== null) return parkEffect(tx, attempt, barrierBeforeText(closing));
  const stale = observationProblem(tx, attempt);
  if (stale !== null) return stale;
  const step =
    variantsOfEffect(tx, attempt.command, effect) ??
    recallForEffect(tx, effect) ??
    recallNfsForEffect(tx, attempt.session, effect) ??
    mayAddName(tx, effect.share ?? "", newNameOf(effect)) ??
    RULES[effect.kind ?? 0](tx, attempt) ??
    removalFirst(tx, effect);
  if (step === "done")
    return { effect: { status: v1.EffectResult.Status.DONE, fileId: effect.fileId ?? "" } };
  if (step !== null) {
    if ("refuse" in step) return step.refuse;
    liftBarrier(tx, attempt.parked);
    return parkEffect(tx, attempt, step.waitFor);
  }
  if (from !== null) {
    const call = { share: effect.share ?? "", fileId: effect.fileId ?? "", ownerNode: effect.owner ?? "" };
    const interim = drainWriters(tx, call, attempt.parked, from, (text) => parkEffect(tx, attempt, text));
    if (interim !== null) return interim;
  }
  const row = addEffect(tx, copyOf(effect, { earlierOffsets: earlierOffsets(tx, attempt.session, effect) }));
  if (attempt.command.early) allowEarly(tx, row);
  if (handle !== null) tx.touchHandle(handle);
  return { effect: { status: v1.EffectResult.Status.PERFORM, effect: { ...row.r } } };
}

/** A handle that was closed on the way may have taken its file along: that removal comes first. */
function removalFirst(tx: Tx, effect: v1.IEffectRecord): Step {
  const removal = tx.has("removalFirst") ? effectBefore(tx, effect) : null;
  return removal === null ? null : { waitFor: effectText(removal) };
}

function observationProblem(tx: Tx, { effect, handle, parked }: EffectAttempt): v1.ICommandResult | null {
  const seen = effect.begunRevision ?? 0;
  if (seen === 0) return null;
  const share = effect.share ?? "";
  const paths = [effect.path ?? "", effect.targetPath ?? ""].filter((path) => path !== "");
  const append = effect.kind === v1.EffectKind.EFFECT_APPEND;
  if (append) paths.push(appendMark(effect.fileId ?? ""), writeMark(effect.fileId ?? ""));
  // What is undone after a rejection goes back to `sizeBefore`, so that has to include what a lease holder flushed.
  const flushed = barrierFrom(effect) !== null && flushedSince(tx, share, effect.fileId ?? "", seen);
  const changed = flushed || paths.some((path) => changedSince(tx, share, path, seen));
  // The session of a parked append may itself have moved, and written at another node.
  const own = parked !== null && tx.has("parkedBarrierDrains") ? null : handle;
  if (!changed && !(append && writerMovedSince(tx, share, effect.fileId ?? "", own, seen))) return null;
  return fail(ErrorCode.NOT_READY, `${share}:${effect.path} changed meanwhile`, {
    retryAfterMs: 1,
  });
}

function parkEffect(tx: Tx, attempt: EffectAttempt, waitsFor: string): v1.ICommandResult {
  const { parked, effect, command } = attempt;
  if (parked !== null) {
    parked.r.waitsFor = waitsFor;
    tx.store.touch(parked);
    return parkedEffect(parked);
  }
  const pending = park(tx, attempt.session, {
    command: { beginEffect: { ...command, effect } },
    request: command.request,
    digest: attempt.digest,
    handleId: attempt.handle?.id ?? "",
    share: effect.share ?? "",
    path: effect.path ?? "",
    targetPath: effect.targetPath ?? "",
    fileId: effect.fileId ?? "",
    waitsFor,
  });
  return parkedEffect(pending);
}

function parkedEffect(pending: PendingRow): v1.ICommandResult {
  return { effect: { status: v1.EffectResult.Status.PARKED, pendingId: pending.r.id } };
}

function reject(code: ErrorCode, text: string): Step {
  return { refuse: fail(code, text) };
}

function where(effect: v1.IEffectRecord): string {
  return `${effect.share}:${effect.path}`;
}

function unsupported(_tx: Tx, attempt: EffectAttempt): Step {
  return reject(
    ErrorCode.INVALID_ARGUMENT,
    `effect kind ${attempt.effect.kind ?? 0} cannot be begun this way`,
  );
}

function needs(attempt: EffectAttempt, rights: number, name: string): Step {
  if (attempt.handle === null || (attempt.handle.grantedAccess & rights) !== 0) return null;
  return reject(ErrorCode.ACCESS_DENIED, `${where(attempt.effect)}: the handle has no right to ${name}`);
}

/** The effect may change a security descriptor instead; the file node knows which right that takes. */
function rightsToSetAttributes(tx: Tx): number {
  return (
    Access.writeAttributes |
    (tx.has("acls") ? Access.writeDac | Access.writeOwner | Access.systemSecurity : 0)
  );
}

function actorOf(attempt: EffectAttempt): Actor {
  return { client: attempt.session.client, leaseKey: attempt.handle?.leaseKey ?? "" };
}

function breaks(tx: Tx, attempt: EffectAttempt, operation: BreakOperation): Step {
  const { effect } = attempt;
  const waiting = breakLeases(tx, effect.share ?? "", effect.fileId ?? "", operation, actorOf(attempt));
  return waiting.length === 0 ? null : { waitFor: waitingText(waiting) };
}

function mayRename(tx: Tx, attempt: EffectAttempt): Step | "done" {
  const { effect, handle } = attempt;
  const share = effect.share ?? "";
  const target = effect.targetPath ?? "";
  if (target === "") return reject(ErrorCode.INVALID_ARGUMENT, "a rename needs a target path");
  if (target === effect.path) return "done";
  // Two links of one file both stay.
  if (effect.posix && effect.replace && effect.fileId && effect.fileId === effect.targetFileId) return "done";
  const rights = needs(attempt, Access.delete, "delete, which a rename needs");
  if (rights !== null) return rights;
  const marked = tx.store.handles.paths
    .at(share, effect.path ?? "")
    .some((other) => other.holds && other.deleteSet);
  // Without a handle the call stands for an open too, which would get DELETE_PENDING.
  const asOpen = handle === null && !effect.posix && tx.has("renamesAsOpens");
  if (marked)
    return reject(
      asOpen ? ErrorCode.DELETE_PENDING : ErrorCode.ACCESS_DENIED,
      `${where(effect)} is marked for deletion`,
    );
  if (handle === null) {
    const source = asDeleter(tx, attempt);
    if (source !== null) return source;
  }
  if (effect.directory || openStreams(tx, share, effect.path ?? "").length > 0) {
    const below =
      noneBelow(tx, attempt) ??
      pathsBelowFit(tx, attempt) ??
      recallMoving(tx, effect, actorOf(attempt), tx.store.handles.paths.below(share, effect.path ?? ""));
    if (below !== null) return below;
  }
  return targetDirectoryFree(tx, attempt) ?? targetFree(tx, attempt) ?? breaks(tx, attempt, "rename");
}

/** The handles that follow a directory keep a path by which calls can reach their files. */
function pathsBelowFit(tx: Tx, { effect }: EffectAttempt): Step {
  if (!tx.has("openPathLimits")) return null;
  const [from, to] = [effect.path ?? "", effect.targetPath ?? ""];
  const exceeds = (path: string) =>
    utf8Length(path) > limits.pathBytesMax || path.split("/").length > limits.pathDepthMax;
  const losesPath = ({ holds, path }: HandleRow) =>
    holds && exceeds(to + path.slice(from.length)) && !exceeds(path);
  if (!tx.store.handles.paths.below(effect.share ?? "", from).some(losesPath)) return null;
  const message = `${where(effect)}: the path of an open file below it would be too long`;
  return { refuse: fail(ErrorCode.OBJECT_NAME_INVALID, message, { errno: "ENAMETOOLONG" }) };
}

/**
 * As on Windows, nothing is renamed into a directory that is open with DELETE access (semantics.md F4). Clients that only cache such a
 * handle are asked to close it first.
 */
function targetDirectoryFree(tx: Tx, attempt: EffectAttempt): Step {
  if (!tx.has("targetDirectoryCheck")) return null;
  const { share, targetPath } = attempt.effect;
  const directory = parentOf(targetPath ?? "");
  const deleters = tx.store.handles.paths
    .at(share ?? "", directory)
    .filter((other) => other.holds && (other.grantedAccess & Access.delete) !== 0)
    .filter((other) => !(tx.has("sharedDeletion") && allowsRename(tx, attempt.effect, other)))
    .sort(byHandleId);
  if (deleters.length === 0) return null;
  if (tx.has("fsaDirectoryLeases") && deleters.every((other) => canGiveUp(tx, other, actorOf(attempt)))) {
    const leases = new Set(deleters.flatMap((other) => tx.store.leases.of(other) ?? []));
    const waiting = [...leases].filter((lease) => breakOne(tx, lease, "share-conflict"));
    if (waiting.length > 0) return { waitFor: waitingText(waiting) };
  }
  return reject(ErrorCode.SHARING_VIOLATION, `${share}:${directory} is open for deletion`);
}

/** Without a handle the call stands for an open with the right to delete, shared with everybody. */
function asDeleter(tx: Tx, attempt: EffectAttempt): Step {
  const { effect } = attempt;
  const aspirant: Aspirant = { ...actorOf(attempt), ...DELETER };
  const holders = holdersOf(tx, effect.share ?? "", effect.path ?? "", effect.fileId ?? "", null);
  return (
    absentHolders(tx, holders, aspirant) ??
    shareModes(tx, holders, aspirant) ??
    streamShareModes(tx, effect.share ?? "", effect.path ?? "", aspirant)
  );
}

/**
 * A directory is not renamed above open handles: their paths would change under them. Those with H are asked to give up
 * first; a holder that is away is not waited for (semantics.md C3).
 */
function noneBelow(tx: Tx, attempt: EffectAttempt): Step {
  const { effect } = attempt;
  const below = tx.store.handles.paths
    .below(effect.share ?? "", effect.path ?? "")
    .filter((other) => holdsPath(tx, other) && !allowsRename(tx, effect, other))
    .sort(byHandleId)
    .filter((other) => !closeForgotten(tx, other));
  if (below.length === 0) return null;
  const stuck = below.find((other) => !canGiveUp(tx, other, actorOf(attempt)));
  if (stuck === undefined) {
    const leases = new Set(below.flatMap((other) => tx.store.leases.of(other) ?? []));
    const waiting = [...leases].filter((lease) => breakOne(tx, lease, "share-conflict"));
    if (waiting.length > 0) return { waitFor: waitingText(waiting) };
  }
  const isRmdir = effect.posix && effect.kind === v1.EffectKind.EFFECT_DELETE;
  const code = isRmdir ? ErrorCode.DIRECTORY_NOT_EMPTY : inUse(effect);
  return reject(code, `${where(effect)}: files below are open`);
}

/** POSIX tells a file in use from a lack of rights. */
function inUse(effect: v1.IEffectRecord): ErrorCode {
  return effect.posix ? ErrorCode.SHARING_VIOLATION : ErrorCode.ACCESS_DENIED;
}

function canGiveUp(tx: Tx, other: HandleRow, actor: Actor): boolean {
  const lease = tx.store.leases.of(other);
  return (
    other.isConnected &&
    lease !== undefined &&
    (lease.r.state & LeaseBit.handle) !== 0 &&
    !isOwn(lease, actor)
  );
}

function targetFree(tx: Tx, attempt: EffectAttempt): Step {
  const { effect } = attempt;
  const share = effect.share ?? "";
  const target = effect.targetPath ?? "";
  const holders = tx.store.handles.paths
    .at(share, target)
    .filter((other) => holdsPath(tx, other))
    .sort(byHandleId);
  const text = `${share}:${target}`;
  if (holders.some((other) => other.deleteSet))
    return reject(ErrorCode.DELETE_PENDING, `${text} is being deleted`);
  if (effect.targetFileId && !effect.replace)
    return reject(ErrorCode.OBJECT_NAME_COLLISION, `${text} exists already`);
  const met = [...holders, ...openStreams(tx, share, target)].filter((other) => !closeForgotten(tx, other));
  const recalled = recallMoving(tx, effect, actorOf(attempt), met);
  if (recalled !== null) return recalled;
  const open = met.filter((other) => other.holds);
  if (open.length === 0 || keepOpen(tx, effect, open)) return null;
  const inWay = open.filter((other) => !(effect.posix && other.isPosix) && !allowsRename(tx, effect, other));
  const stuck = inWay.find((other) => !canGiveUp(tx, other, actorOf(attempt)));
  if (stuck === undefined) {
    const leases = new Set(inWay.flatMap((other) => tx.store.leases.of(other) ?? []));
    const waiting = [...leases].filter((lease) => breakOne(tx, lease, "share-conflict"));
    if (waiting.length > 0) return { waitFor: waitingText(waiting) };
  }
  return reject(inUse(effect), `${text} is open`);
}

function mayLink(tx: Tx, attempt: EffectAttempt): Step | "done" {
  if (!attempt.effect.targetPath) return reject(ErrorCode.INVALID_ARGUMENT, "a link needs a target path");
  if (attempt.effect.directory) return reject(ErrorCode.FILE_IS_A_DIRECTORY, "directories have no links");
  return targetFree(tx, attempt) ?? breaks(tx, attempt, "rename");
}

/**
 * Removal by path. If it is not open: an effect. If it is, with deletion shared: the file is marked and goes with its
 * last handle.
 */
function mayDelete(tx: Tx, attempt: EffectAttempt): Step | "done" {
  const { effect, handle } = attempt;
  if (handle !== null)
    return reject(ErrorCode.INVALID_ARGUMENT, "an open file is deleted by its disposition and its close");
  const share = effect.share ?? "";
  const path = effect.path ?? "";
  const holders = holdersOf(tx, share, path, effect.fileId ?? "", null).filter(
    (other) => other.path === path,
  );
  if (holders.some((other) => other.deleteSet) || isPendingElsewhere(tx, share, path))
    return reject(ErrorCode.DELETE_PENDING, `${where(effect)} is marked for deletion`);
  const conflict = asDeleter(tx, attempt);
  if (conflict !== null) return conflict;
  if (effect.directory) {
    const below = noneBelow(tx, attempt) ?? noNewEntries(tx, effect);
    if (below !== null) return below;
  }
  const waiting = breaks(tx, attempt, "delete");
  if (waiting !== null) return waiting;
  const open = holders.filter((other) => other.holds).sort(byHandleId);
  const [heir] = open;
  const deleter = attempt.session.client;
  if (heir === undefined) return deferDelete(tx, share, path, effect, deleter).length > 0 ? "done" : null;
  if (keepOpen(tx, effect, [...open, ...openStreams(tx, share, path)])) return null;
  passDelete(tx, heir, deleter, idOf(effect.parentKey));
  return "done";
}

function mayChangeData(tx: Tx, attempt: EffectAttempt): Step {
  const { effect, handle } = attempt;
  const append = effect.kind === v1.EffectKind.EFFECT_APPEND;
  const resizes = effect.posix && !append;
  if (handle === null && !resizes)
    return reject(ErrorCode.INVALID_ARGUMENT, "data is changed through a handle");
  const rights = Access.writeData | (append ? Access.appendData : 0);
  return (
    needs(attempt, rights, "write") ??
    (handle === null ? mayResizeByPath(tx, effect, actorOf(attempt)) : null) ??
    lockedRange(tx, effect, handle) ??
    breaks(tx, attempt, "write")
  );
}

function mayChangeAttributes(tx: Tx, attempt: EffectAttempt): Step {
  // As for chmod(2), no open stands for the right: the file node has checked it.
  if (attempt.effect.posix && attempt.effect.posixAttributes?.length) return null;
  if (attempt.handle === null && !tx.has("attributesByPath"))
    return reject(ErrorCode.INVALID_ARGUMENT, "attributes are changed through a handle");
  // A handle that may write may also set the sparse attribute (semantics.md F7).
  const isSparse = attempt.effect.attributes === Attribute.SPARSE_FILE && tx.has("sparseFiles");
  return needs(
    attempt,
    rightsToSetAttributes(tx) | (isSparse ? Access.writeData | Access.appendData : 0),
    "change attributes",
  );
}

/**
 * A file may go on as a copy only while all its handles are the asking node's: an owner that is alive would go on with the
 * file that loses its name.
 */
function mayFence(tx: Tx, attempt: EffectAttempt): Step {
  const { effect } = attempt;
  // One that was announced before and comes late, or waited: the session is served again.
  if (!attempt.session.r.takenOver)
    return reject(ErrorCode.PRECONDITION_FAILED, `session ${attempt.session.r.id} is not being taken over`);
  // Any other session, at the same node too: it may be served already, by a descriptor of the file that is replaced.
  const other = tx.store.handles
    .ofFile(effect.share ?? "", effect.fileId ?? "")
    .filter((handle) => handle.holds && handle.session !== attempt.session)
    .sort(byHandleId)[0];
  if (other === undefined) return null;
  return reject(ErrorCode.SHARING_VIOLATION, `${where(effect)} is open in session ${other.session.r.id} too`);
}

function mayMakeName(tx: Tx, attempt: EffectAttempt): Step {
  const { effect } = attempt;
  const there = tx.store.handles.paths.at(effect.share ?? "", effect.path ?? "");
  if (effect.fileId || there.some((other) => holdsPath(tx, other)))
    return reject(ErrorCode.OBJECT_NAME_COLLISION, `${where(effect)} exists already`);
  return null;
}

/** Fills in what the state knows better than the caller. */
export function effectOf(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow | null,
  command: Decoded<v1.IBeginEffect>,
  digest: Id,
): v1.IEffectRecord {
  const given = orEmpty(command.effect, v1.EffectRecord);
  const effect: v1.IEffectRecord = copyOf(given, {
    sessionId: session.r.id,
    owner: session.r.owner,
    ownerIncarnation: session.r.ownerIncarnation,
    requestDigest: bytesOf(digest),
    handedOver: 0,
    expiry: false,
    early: false,
    posix: session.r.posix,
    keepsOpen: false,
    parentKey: handle === null ? given.parentKey : bytesOf(parentKeyOf(tx, handle)),
  });
  if (command.request) effect.request = { ...command.request };
  else delete effect.request;
  if (handle === null) return effect;
  const { share, path, fileId, directory } = handle;
  return Object.assign(effect, { share, path, fileId, directory });
}

/** The handle of an effect, if it still exists. */
export function handleOfEffect(tx: Tx, effect: EffectRow): HandleRow | undefined {
  return tx.store.handles.byId.get(idOf(effect.r.handleId));
}
