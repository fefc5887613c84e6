import type { Decoded } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { type Id, idOf } from "../ids.js";
import { accessGroups, accessOf } from "../rules/access.js";
import { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { shareBits } from "../tables/small-fields.js";
import type { Tx } from "../tx.js";
import { locksBeside } from "../legacy/lock-lists.js";
import { endsNoLease } from "./breaks.js";
import { rememberToken } from "./file-tokens.js";
import { firstLease, grantTo } from "./lease-grants.js";
import { isForLocksOnly } from "./lock-files.js";
import { barrierOf } from "./write-barriers.js";

/** Reserves the handle: its id and guid are taken from now on, a replay finds it. */
export function newHandle(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>, id?: Id): HandleRow {
  const handle = draftHandle(tx, session, command, id);
  handle.volatileId = tx.store.nextHandleNumber();
  tx.store.handles.add(handle);
  tx.touchHandle(handle);
  outliveHandle(tx, handle);
  return handle;
}

/** A session is kept for as long as any of its handles was promised. */
export function outliveHandle(tx: Tx, { session, timeoutMs }: HandleRow): void {
  if (timeoutMs <= session.r.handleTimeoutMaxMs) return;
  session.r.handleTimeoutMaxMs = timeoutMs;
  tx.touchSession(session);
}

/** The handle that an open asks for. It is in no table yet, and has no volatile id. */
export function draftHandle(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IOpenHandle>,
  id = idOf(command.handleId),
): HandleRow {
  const { store } = tx;
  const share = store.share(command.share);
  const handle = new HandleRow(id, session);
  handle.createGuid = session.r.posix ? "" : idOf(command.createGuid);
  handle.client = session.client;
  handle.principal = session.r.principal;
  handle.share = command.share;
  handle.path = command.path;
  handle.grantedAccess = accessOf(command);
  handle.shareBits = shareBits(command.shareMode);
  handle.disposition = command.disposition;
  handle.state = v1.HandleState.HANDLE_PENDING;
  handle.kind = kindFor(tx, command, share);
  handle.deleteInitial = command.deleteOnClose;
  handle.putsOnly = tx.has("puts") && command.putsOnly;
  handle.locksOnly = isForLocksOnly(tx, command);
  handle.timeoutMs = timeoutFor(command, share, handle.kind);
  handle.leaseKey = "";
  handle.channelSequence = command.channelSequence & 0xffff;
  handle.openedMs = tx.nowMs;
  handle.createOptions = command.createOptions;
  handle.fileAttributes = command.fileAttributes;
  handle.connection = session.r.connection;
  if (session.r.posix) adaptToPosix(handle, command);
  if (command.appInstance?.id?.length) handle.more().appInstance = copyInstance(command.appInstance);
  if (typeof command.uid === "number" && tx.has("handleUids")) handle.more().uid = command.uid;
  if (command.blob.length) handle.more().blob = new Uint8Array(command.blob);
  return handle;
}

/** A POSIX client cannot open its file again unnoticed, so it gets persistence on any share. */
function adaptToPosix(handle: HandleRow, { kind, openOwner }: Decoded<v1.IOpenHandle>): void {
  const isPersistent = kind === v1.HandleKind.PERSISTENT;
  handle.kind = isPersistent ? kind : v1.HandleKind.PLAIN;
  handle.timeoutMs = isPersistent ? handle.session.r.timeoutMs : 0;
  handle.more().openOwner = idOf(openOwner);
  handle.more().openSequence = 1;
}

function copyInstance(instance: v1.IAppInstance): v1.IAppInstance {
  return { ...instance, id: new Uint8Array(instance.id ?? []) };
}

/** Persistence only on a continuously available share; what is less than that is decided when the lease is known. */
function kindFor(
  tx: Tx,
  command: Decoded<v1.IOpenHandle>,
  share: v1.IShareRecord | undefined,
): v1.HandleKind {
  const asked = command.kind || v1.HandleKind.PLAIN;
  // A WebDAV lock: it ends by its own timeout, and no client could ask for it again after a failover.
  if (command.putsOnly && tx.has("persistentPutHandles")) return asked;
  return asked === v1.HandleKind.PERSISTENT && !share?.continuouslyAvailable ? v1.HandleKind.DURABLE : asked;
}

/** A promise: never less than what was granted, at most the limit (semantics.md A7). */
function timeoutFor(
  command: Decoded<v1.IOpenHandle>,
  share: v1.IShareRecord | undefined,
  kind: v1.HandleKind,
): number {
  if (kind === v1.HandleKind.PLAIN) return 0;
  const asked = command.timeoutMs || share?.handleTimeoutMs || limits.handleTimeoutMsDefault;
  return Math.min(asked, limits.handleTimeoutMsMax);
}

/** What is known once a create is done. */
export interface OpenOutcome {
  readonly fileId: string;
  readonly action: v1.CreateAction;
  readonly directory: boolean;
  readonly lease: v1.ILeaseRequest | null;
  /** The client may have been told of the lease already: it gets exactly the state in `lease`. */
  readonly promised?: boolean;
}

/** The handle is open: for its client, and for everybody else to reckon with. */
export function completeOpen(tx: Tx, handle: HandleRow, outcome: OpenOutcome): v1.ICommandResult {
  const { store } = tx;
  if (handle.fileId !== outcome.fileId) {
    store.handles.refile(handle, outcome.fileId);
  }
  handle.state = v1.HandleState.HANDLE_OPEN;
  handle.effectId = 0;
  handle.pendingId = 0;
  handle.createAction = outcome.action;
  handle.directory = outcome.directory;
  if (handle.extras !== null) handle.extras.leaseRequest = null;
  const lease = grantTo(tx, handle, outcome.lease, outcome.promised);
  settleKind(handle, lease?.r.state ?? 0);
  handle.replayEligible = isReplayEligible(handle);
  watchDeadline(tx, handle);
  rememberToken(tx, handle);
  tx.touchHandle(handle);
  if (outcome.action !== v1.CreateAction.OPENED) {
    const { share, path, client } = handle;
    tx.changed.push({ share, path, client, parentKey: idOf(outcome.lease?.parentKey) });
  }
  tx.emitHandle(EventKind.handleOpened, "", handle, `${handle.share}:${handle.path} opened`);
  tx.wakeHandle(handle);
  return { open: openResult(tx, handle, false) };
}

/**
 * What `completeOpen` will make of a handle whose file is being created. Nobody else can have that file before then, so the
 * lease is decided now, and kept in the handle's request.
 */
export function promiseOpen(tx: Tx, pending: HandleRow, directory: boolean): v1.IOpenResult {
  const handle = HandleRow.fromRecord(pending.toRecord(false), pending.session);
  const request = pending.extras?.leaseRequest ?? null;
  if (request !== null) handle.more().leaseRequest = null;
  const promised = openAlone(tx, handle, directory, request);
  if (request !== null) pending.more().leaseRequest = { ...request, state: promised.lease?.state ?? 0 };
  return promised;
}

/** Opens a handle that is in no table, as the only one of its file. */
export function openAlone(
  tx: Tx,
  handle: HandleRow,
  directory: boolean,
  request: v1.ILeaseRequest | null,
): v1.IOpenResult {
  handle.state = v1.HandleState.HANDLE_OPEN;
  handle.effectId = 0;
  handle.directory = directory;
  const lease = request === null ? null : firstLease(tx, handle, request);
  settleKind(handle, lease?.r.state ?? 0);
  handle.replayEligible = isReplayEligible(handle);
  // A write breaks a level II oplock, its holder's own too.
  const isLevelTwo = lease?.r.oplock === true && lease.r.state === LeaseBit.read;
  return {
    status: v1.OpenResult.Status.DONE,
    handle: handle.toRecord(),
    lease: lease?.toRecord() ?? null,
    unleased: !isLevelTwo && endsNoLease(tx, handle),
  };
}

/** Its client may have gone while the create was in progress: its deadline would not be looked at then. */
export function watchDeadline(tx: Tx, handle: HandleRow): void {
  const { session } = handle;
  session.handleTimeoutMinMs = Math.min(session.handleTimeoutMinMs, handle.timeoutMs);
  const deadlineMs = handle.deadlineMs();
  if (deadlineMs !== 0) tx.store.deadlines.schedule(session, deadlineMs);
}

/** Durable needs a lease with H and a file; less is a plain handle, which does not outlive its connection. */
function settleKind(handle: HandleRow, leaseState: number): void {
  if (handle.kind !== v1.HandleKind.DURABLE) return;
  if (!handle.directory && (leaseState & 2) !== 0) return;
  handle.kind = v1.HandleKind.PLAIN;
  handle.timeoutMs = 0;
}

/** Semantics.md A4: persistent, or a file with data, execute or delete rights; and there has to be a guid to ask by. */
function isReplayEligible(handle: HandleRow): boolean {
  if (handle.createGuid === "") return false;
  if (handle.kind === v1.HandleKind.PERSISTENT) return true;
  return !handle.directory && accessGroups(handle.grantedAccess) !== 0;
}

/** The response to a create or a resume. */
export function openResult(tx: Tx, handle: HandleRow, replayed: boolean): v1.IOpenResult {
  const result: v1.IOpenResult = {
    status: v1.OpenResult.Status.DONE,
    handle: handle.toRecord(),
    locks: locksBeside(tx, handle),
    replayed,
  };
  const barrier = barrierOf(tx, handle.share, handle.fileId);
  if (barrier !== null) {
    result.tailClosed = true;
    result.tailFrom = barrier.from;
  }
  const lease = tx.store.leases.of(handle);
  if (lease !== undefined) result.lease = lease.toRecord();
  if (endsNoLease(tx, handle)) result.unleased = true;
  return result;
}
