import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { fileOfStream, parentOf } from "../../wire/paths.js";
import { EventKind } from "../events.js";
import { type Id, idOf } from "../ids.js";
import { Access, accessOf } from "../rules/access.js";
import { variantsOfOpen } from "../steps/case-variants.js";
import {
  addDelegation,
  delegationOf,
  endDelegation,
  FOR_RECLAIMS,
  updateDelegation,
} from "../steps/delegation-rows.js";
import { isAwaited, isListingCached, mayBeDeleted } from "../steps/early.js";
import { enterSession } from "../steps/fence.js";
import { presentFileId } from "../steps/file-ids.js";
import { mayBeFurther } from "../legacy/further-handle.js";
import { changedSince, linkedSince, noteNameChangeBy } from "../steps/names.js";
import { completeOpen, draftHandle, newHandle, openAlone } from "../steps/new-handle.js";
import { isDeletePending } from "../steps/new-names.js";
import { outcomeOf, plainRules } from "../steps/open-rules.js";
import { releaseSole } from "../steps/sole.js";
import { openStreams } from "../steps/streams.js";
import type { EffectRow } from "../tables/records.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { firstProblem, optionalGuidProblem, pathProblem, shareProblem } from "../validate.js";
import { openProblem } from "./opens.js";
import { recordReclaims } from "./reclaims.js";

/** Grants a directory that no other session has, and at which no call waits (deferred-commits.md C9). A repeat gets the same delegation. */
export function requestDelegation(tx: Tx, command: Decoded<v1.IRequestDelegation>): v1.ICommandResult {
  if (!tx.has("delegations"))
    return fail(ErrorCode.INVALID_ARGUMENT, "not every member of the cluster knows delegations yet");
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const { share, path } = command;
  const isForReclaims = share === FOR_RECLAIMS && path === "" && tx.has("delegatedReclaims");
  const problem = firstProblem(shareProblem(tx.store.share(share), share), pathProblem("path", path));
  if (problem !== null && !isForReclaims) return problem;
  const { delegations, connected } = session.r;
  const known = delegations.find((each) => each.share === share && each.path === path);
  if (known !== undefined && !known.recalled) return { delegation: delegationOf(known) };
  const isInUse = isForReclaims
    ? known !== undefined
    : tx.store.sessions.delegated.at(share, path).length > 0 || isAwaited(tx, share, path);
  if (!connected || isInUse) return fail(ErrorCode.SHARING_VIOLATION, `${share}:${path} is in use`);
  if (delegations.length >= limits.delegationsPerSessionMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `a session has at most ${limits.delegationsPerSessionMax} delegations`,
    );
  const id = tx.store.nextHandleNumber(limits.delegationNumbers);
  const delegation = delegationOf({
    id,
    share,
    path,
    generation: command.fence?.generation ?? 0,
    nextNumber: id,
  });
  addDelegation(tx, session, delegation);
  return { delegation };
}

export function returnDelegation(tx: Tx, command: Decoded<v1.IReturnDelegation>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileFrozen: true });
  if (!(session instanceof SessionRow)) return failed(session);
  const delegation = session.r.delegations.find(({ id }) => id === command.id);
  if (delegation !== undefined) endDelegation(tx, session, delegation, false);
  return {};
}

/** Records what the owner has responded to. It may come more than once, also after later ones. */
export function useDelegation(tx: Tx, command: Decoded<v1.IUseDelegation>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileFrozen: true });
  if (!(session instanceof SessionRow)) return failed(session);
  const { id, number, path, created, modified } = command;
  const delegation = session.r.delegations.find((each) => each.id === id);
  if (command.reclaimed.length > 0 && tx.has("delegatedReclaims"))
    return recordReclaims(tx, session, delegation, command);
  if (delegation === undefined || number < (delegation.nextNumber ?? 0)) {
    // The result of the first copy may have been lost.
    if (command.open === null || tx.store.handles.byId.has(idOf(command.open.handleId))) return {};
    return fail(ErrorCode.PRECONDITION_FAILED, `the open of ${path} under delegation ${id} was not recorded`);
  }
  const problem = firstProblem(
    pathProblem("path", path),
    optionalGuidProblem("parent lease key", command.parentKey),
  );
  if (problem !== null) return problem;
  const isInside = path !== "" && parentOf(path) === delegation.path && delegation.share !== FOR_RECLAIMS;
  if (number >= id + limits.delegationNumbers || !isInside)
    return fail(ErrorCode.INVALID_ARGUMENT, `${path} (${number}) is not of delegation ${id}`);
  const changed = delegation.changed || created || modified;
  updateDelegation(tx, session, delegation, { nextNumber: number + 1, changed });
  const share = delegation.share ?? "";
  if (created) noteChange(tx, session, share, command, v1.EffectKind.EFFECT_CREATE);
  if (modified) noteChange(tx, session, share, command, v1.EffectKind.EFFECT_SET_ATTRIBUTES);
  return command.open === null ? {} : recordOpen(tx, session, share, command, command.open);
}

/** What the outcome of an effect of this kind would have caused. */
function noteChange(
  tx: Tx,
  session: SessionRow,
  share: string,
  { path, fileId, parentKey }: Decoded<v1.IUseDelegation>,
  kind: v1.EffectKind,
): void {
  const { id: sessionId, clientGuid } = session.r;
  const isNew = kind === v1.EffectKind.EFFECT_CREATE;
  if (isNew) noteNameChangeBy(tx, { r: { share, clientGuid, kind, targetPath: "" } }, path, false);
  tx.changed.push({ share, path, client: session.client, parentKey: idOf(parentKey) });
  tx.emit(EventKind.delegationUsed, "", `${share}:${path} ${isNew ? "created" : "modified"}`, {
    sessionId,
    effect: { kind, share, path, fileId },
  });
}

/** It is rejected only if the share was removed, or a program outside Holdfast has moved the file. */
function recordOpen(
  tx: Tx,
  session: SessionRow,
  share: string,
  use: Decoded<v1.IUseDelegation>,
  open: Decoded<v1.IOpenHandle>,
): v1.ICommandResult {
  const problem = openProblem(tx, session, open);
  if (problem !== null) return problem;
  const fileId = presentFileId(tx, share, use.fileId);
  const isFragile = open.kind === v1.HandleKind.PLAIN || open.kind === v1.HandleKind.DURABLE;
  if (open.share !== share || open.path !== use.path || fileId === "" || !isFragile)
    return fail(ErrorCode.INVALID_ARGUMENT, `${open.share}:${open.path} is no open of delegation ${use.id}`);
  const isFurther = !open.sole && mayBeFurther(tx, session, open, fileId);
  if (isTaken(tx, session, open) || (!isFurther && hasHandles(tx, open, fileId)))
    return fail(ErrorCode.SHARING_VIOLATION, `${share}:${use.path} is in use`);
  if (isFurther) for (const other of tx.store.handles.ofFile(share, fileId)) releaseSole(tx, other);
  const handle = newHandle(tx, session, open);
  handle.volatileId = use.number;
  handle.sole = !isFurther;
  completeOpen(tx, handle, {
    fileId,
    action: use.created ? v1.CreateAction.CREATED : v1.CreateAction.OPENED,
    directory: open.observed?.directory ?? false,
    lease: open.lease,
    promised: true,
  });
  if (use.used) handle.replayEligible = false;
  return {};
}

function hasHandles({ store }: Tx, { share, path }: Decoded<v1.IOpenHandle>, fileId: string): boolean {
  return (
    store.handles.paths.at(share, path).some(({ holds }) => holds) ||
    store.handles.among(share, fileId).some(({ holds }) => holds)
  );
}

/** The handle id or the lease key belongs to a handle. */
function isTaken({ store }: Tx, session: SessionRow, open: Decoded<v1.IOpenHandle>): boolean {
  return (
    store.handles.byId.has(idOf(open.handleId)) ||
    store.leases.get(session.client, idOf(open.lease?.key)) !== undefined
  );
}

/**
 * The result of an open that concerns nobody else, or null. Changes nothing. It may be asked of a member that is behind: since
 * the grant, other sessions can only have given files up.
 */
export function previewOpen(tx: Tx, open: Decoded<v1.IOpenHandle>): v1.ICommandResult | null {
  const { share, path, fence } = open;
  const session = tx.store.sessions.byId.get(fence?.sessionId ?? 0);
  const directory = parentOf(path);
  const delegation = session?.r.delegations.find((each) => each.share === share && each.path === directory);
  if (session === undefined || delegation === undefined || delegation.recalled) return null;
  if (openProblem(tx, session, open) !== null || !concernsNobody(tx, session, open)) return null;
  const fileId = open.observed?.fileId ?? "";
  if (hasHandles(tx, open, fileId)) return null;
  const outcome = outcomeOf(tx, open);
  const rejection = plainRules(tx, session, open, outcome);
  if (rejection !== null) return rejection;
  const creates = outcome.kind === "effect";
  if (creates && (outcome.effect !== v1.EffectKind.EFFECT_CREATE || !mayCreate(tx, open))) return null;
  const access = accessOf(open);
  if (
    (creates || access & CHANGES) &&
    isListingCached(tx, share, directory, session.client, idOf(open.lease?.parentKey))
  )
    return null;
  const isDirectory = open.observed?.directory ?? false;
  if (isDirectory && (open.lease?.key.length || access & Access.delete)) return null;
  const handle = draftHandle(tx, session, open);
  if (handle.isProtected) return null;
  handle.fileId = fileId;
  handle.createAction = creates ? v1.CreateAction.CREATED : v1.CreateAction.OPENED;
  handle.sole = true;
  return { open: openAlone(tx, handle, isDirectory, open.lease?.key.length ? open.lease : null) };
}

const CHANGES = Access.writeData | Access.appendData | Access.writeAttributes;

/** No effect, parked call or named stream has to do with the file, and the observation is current. */
function concernsNobody(tx: Tx, session: SessionRow, open: Decoded<v1.IOpenHandle>): boolean {
  const { handles, effects, pending } = tx.store;
  const { share, path, observed } = open;
  const fileId = observed?.fileId ?? "";
  return (
    path !== "" &&
    fileOfStream(path) === null &&
    !open.appInstance?.id.length &&
    (open.createGuid.length === 0 || handles.withGuid(idOf(open.createGuid)).length === 0) &&
    !isTaken(tx, session, open) &&
    !isPromised(tx, session, idOf(open.lease?.key)) &&
    openStreams(tx, share, path).length === 0 &&
    effects.atOrAbove(share, path).length + effects.ofFile(share, fileId).length === 0 &&
    pending.ofFile(share, fileId).length === 0 &&
    !isAwaited(tx, share, path) &&
    presentFileId(tx, share, fileId) === fileId &&
    variantsOfOpen(tx, open) === null &&
    !linkedSince(tx, share, fileId, observed?.revision ?? 0) &&
    !changedSince(tx, share, path, observed?.revision ?? 0)
  );
}

/** The lease key belongs to a create whose outcome is deferred. */
function isPromised({ store }: Tx, session: SessionRow, key: Id): boolean {
  const keyOf = ({ r }: EffectRow) =>
    idOf(store.handles.byId.get(idOf(r.handleId))?.extras?.leaseRequest?.key);
  return key !== "" && store.effects.ofSession(session.r.id).some((effect) => keyOf(effect) === key);
}

/**
 * A directory, and a file with a descriptor or labels, need an intent to be finished after a crash. On a continuously available share the
 * replay of an exclusive create has to be recognized (semantics.md B7).
 */
function mayCreate(
  tx: Tx,
  { share, path, wantDirectory, descriptor, labels, disposition }: Decoded<v1.IOpenHandle>,
): boolean {
  if (disposition === v1.Disposition.CREATE && tx.store.share(share)?.continuouslyAvailable) return false;
  const directory = parentOf(path);
  // A handle without delete access may have been left the delete of another.
  if (mayBeDeleted(tx, share, directory) || isDeletePending(tx, share, directory)) return false;
  return !wantDirectory && descriptor.length === 0 && labels.length === 0;
}
