import type { Ingress } from "../../access/exposure.js";
import type { Take } from "../../coordinator/api.js";
import { isInterim } from "../../wire/stored-responses.js";
import { classOf, ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toBigInt, v1 } from "../../wire/index.js";
import { type NodeCore, StateError } from "../core.js";
import type { Caller } from "../resolution.js";
import { closeDirectories } from "../resolve.js";
import { idKey } from "../ids.js";
import { useLocally } from "../commit/local.js";
import { modeOf } from "../commit/policy.js";
import { awaitsReclaim, reclaimCommitted } from "../commit/reclaims.js";
import type { SequenceTicket } from "../sessions/channel-sequence.js";
import {
  isSameId,
  type OpenHandle,
  type OwnedSession,
  type Running,
  type SessionChannel,
} from "../sessions/sessions.js";
import { shorten, utf8Bytes } from "../../wire/text.js";
import { writeProtected } from "../../vfs/previous-versions.js";
import { isInSnapshot } from "../../wire/paths.js";
import { HANDLE_CALLS, type HandleCall, type HandleRow } from "../../access/table.js";
import { needAccess, needWriter } from "./handle-access.js";

/** One call of a client on an attached session, as the handlers see it. */
export interface Call extends Caller {
  /**
   * The channel that it came on. If that is no longer one of the session's, its client has moved on without
   * it.
   */
  readonly channel: SessionChannel;
  /** See `PeerInfo.ingress`. */
  readonly ingress?: Ingress | undefined;
  /** Identifies a mutating call permanently; null: its response is not cached. */
  readonly request: v1.IRequestId | null;
  /** See `Fence.call_hash`. */
  readonly hash: number;
  readonly channelSequence: number;
  /** It may be a replay: the client says so, or its outcome was found committed. */
  replay: boolean;
  /** One of its commands has been proposed before, in this run or one that its client knows of. */
  mayBeCommitted: boolean;
  /** What this attempt knows the log to have under the request id. */
  logHas: "nothing" | "success" | "rejection";
  hasEndedSession: boolean;
  /** On the monotonic clock; undefined: none. */
  readonly deadlineMs: number | undefined;
  /** Of the parked command that this call waits for; zero: it does not wait. */
  parkedId: number;
  /** It has not counted as in flight for a while: a close that came meanwhile does not wait for it. */
  hasWaited: boolean;
  /** The client has cancelled it. */
  cancelled: boolean;
  /** It was not cancelled, but its client no longer waits for it. */
  callerGone: boolean;
  /** Told when the call is parked. */
  onParked?: () => void;
  /** See `CallOrigin`. */
  readonly onWait?: (() => void) | undefined;
  /**
   * Counters that count this call as in flight: not while it is parked, since nothing of it runs at this node
   * then.
   */
  readonly counted: Running[];
}

/** The part of a response that a handler makes. */
export type Reply = Omit<v1.IFileResponse, "id">;

/** A 64-bit field that must be a plain number here: no file reaches beyond 2^53. */
export function position(value: number | null | undefined, what: string): number {
  const wide = toBigInt(value);
  if (wide > BigInt(Number.MAX_SAFE_INTEGER))
    throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${what} ${wide} is beyond what a file can hold`);
  return Number(wide);
}

/** Throws NOT_SUPPORTED unless the request is for this kind of session. */
export function needPosix({ record }: OwnedSession, what: string, posix = true): void {
  if (!!record.posix === posix) return;
  throw new HoldfastError(
    ErrorCode.NOT_SUPPORTED,
    `${what} is ${posix ? "only" : "not"} for POSIX sessions`,
    {
      next: posix
        ? "open the session with posix"
        : "use another kind of session, or the call for POSIX sessions",
    },
  );
}

/** The handle with this persistent and volatile id; FILE_CLOSED otherwise (semantics.md A1). */
export function handleOf(session: OwnedSession, id: v1.IHandleId | null | undefined): OpenHandle {
  const handle = findHandle(session, id);
  if (handle !== undefined && handle.closing === 0) return handle;
  // Its close may still fail, for an open of the same owner.
  if (handle !== undefined && session.record.posix && !handle.forced)
    throw new HoldfastError(ErrorCode.NOT_READY, `${handle.path}: a close or a downgrade is in flight`, {
      retryAfterMs: 5,
    });
  throw notOnThisConnection();
}

export function notOnThisConnection(): HoldfastError {
  return new HoldfastError(ErrorCode.FILE_CLOSED, "the handle is not open on this connection", {
    next: "reconnect it by its persistent id, or open the file again",
  });
}

/** The same without an error. */
export function findHandle(
  session: OwnedSession,
  id: v1.IHandleId | null | undefined,
): OpenHandle | undefined {
  const handle = findByPersistentId(session, id);
  if (handle === undefined) return undefined;
  return handle.record.volatileId !== id?.volatile && !session.record.posix ? undefined : handle;
}

/** The handle that is open at this node, whichever volatile id it has. */
export function findByPersistentId(
  session: OwnedSession,
  id: v1.IHandleId | null | undefined,
): OpenHandle | undefined {
  const handle = session.handles.get(idKey(id?.persistent));
  return handle?.closed ? undefined : handle;
}

/**
 * A waiting call does not count as in flight, or a drain that it waits for would deadlock. Afterwards it has
 * to check that it may continue (`stillWanted`).
 */
export async function whileNotInFlight<T>(call: Call, wait: () => Promise<T>): Promise<T> {
  call.hasWaited = true;
  call.onWait?.();
  // The wait may be long, and a program that bypasses Holdfast may move them meanwhile.
  closeDirectories(call);
  for (const running of call.counted) running.end();
  try {
    return await wait();
  } finally {
    for (const running of call.counted) running.begin();
  }
}

/**
 * Throws UNKNOWN_SESSION once the client has begun to end the session: no write may land after other clients
 * have its files.
 */
export function rejectWhileEnding(session: OwnedSession): void {
  if (session.ending === 0) return;
  throw new HoldfastError(ErrorCode.UNKNOWN_SESSION, `session ${session.id} is being ended by its client`);
}

/**
 * Executes a command and, if the state parks it, waits for the event that ends it. After lost events it
 * retries, which the request id makes idempotent. `take` gets the final result in order with the events.
 */
export async function executeToEnd(
  core: NodeCore,
  call: Call,
  command: v1.ICommand,
  take: Take = () => {},
): Promise<v1.ICommandResult> {
  // It has waited for the storage until its client gave it up.
  if (call.cancelled && !call.mayBeCommitted && (command.beginEffect || command.openHandle))
    throw new HoldfastError(ErrorCode.CANCELLED, "cancelled by the client");
  for (;;) {
    const parked: { end?: Promise<v1.ICommandResult | null> } = {};
    const takeOrPark: Take = (response) => {
      const pendingId = parkedId(response);
      if (pendingId === 0) return take(response);
      call.parkedId = pendingId;
      parked.end = core.pending.wait(pendingId, call.session.id, take);
    };
    const execute = () => core.execute(command, call.deadlineMs, takeOrPark);
    call.mayBeCommitted = true;
    let result: v1.ICommandResult;
    try {
      result = await core.delegations.logged(call.session, command, execute);
    } catch (error) {
      if (error instanceof StateError) noteResult(call, command, { error });
      throw error;
    }
    noteResult(call, command, result);
    const { end } = parked;
    if (end === undefined) return result;
    // The session may have left while the command was in flight, and the event that ends the wait goes to its new owner.
    if (call.session.gone) core.pending.sessionLeft(call.session.id);
    call.onParked?.();
    // From here on the client waits for the lock's holder, which is no part of the pause of a move.
    if (command.lock) core.pauses.noteResponse(call.session.id);
    if (call.cancelled) await cancelParked(core, call, call.callerGone);
    const done = await whileNotInFlight(call, () => end);
    call.parkedId = 0;
    if (done === null) continue;
    noteResult(call, command, done);
    if (done.error) throw HoldfastError.fromDetail(done.error);
    return done;
  }
}

/** Saves a call that the state has rejected a second commit. A replay may have been rejected before the state looked at its slot. */
function noteResult(call: Call, command: v1.ICommand, result: v1.ICommandResult): void {
  const [body] = Object.values(command) as { readonly request?: v1.IRequestId | null }[];
  if (!body?.request || isInterim(result)) return;
  if (!result.error) call.logHas = "success";
  else if (!call.replay && classOf(result.error.code ?? 0) === "final") call.logHas = "rejection";
}

/** The fields by which a command is the one of this call, so that the state stores its response. */
export function commandOf({ session, request, hash }: Call): {
  fence: v1.IFence;
  request: v1.IRequestId | null;
} {
  const fence = session.fence();
  return { fence: hash === 0 ? fence : { ...fence, callHash: hash }, request };
}

/** Of each text of a stored error, in bytes: it may quote whatever a client has sent. */
const STORED_TEXT_MAX = 3_000;

export function rejectCommand(call: Call, error: HoldfastError, replaces = false): v1.ICommand {
  const short = (text = "") => shorten(text, STORED_TEXT_MAX, utf8Bytes);
  const stored = { ...error.toDetail(), message: short(error.message), next: short(error.extras.next) };
  return { rejectCall: { ...commandOf(call), error: stored, replaces } };
}

/** Fails a call whose success the log has stored. The error takes its place, in one entry with the command that undoes the call. */
export async function overrule(
  core: NodeCore,
  call: Call,
  error: HoldfastError,
  undo?: v1.ICommand,
): Promise<never> {
  const commands = undo ? [undo] : [];
  if (call.request?.sequence) commands.push(rejectCommand(call, error, true));
  if (commands.length > 0) {
    const { batch } = await core.execute({ batch: { commands, firstGuards: true } }, call.deadlineMs);
    const failure = batch?.results?.[0]?.error;
    if (failure) throw HoldfastError.fromDetail(failure);
  }
  call.logHas = "rejection";
  throw error;
}

function parkedId(result: v1.ICommandResult): number {
  if (result.open?.status === v1.OpenResult.Status.PARKED) return result.open.pendingId ?? 0;
  if (result.effect?.status === v1.EffectResult.Status.PARKED) return result.effect.pendingId ?? 0;
  return result.lock?.parked ? (result.lock.pendingId ?? 0) : 0;
}

/**
 * Cancels a parked call: it responds CANCELLED, unless its event came first. With `callerGone` the client did
 * not cancel it: the same request may come again, as a new attempt. True: the cancel is committed.
 */
export async function cancelParked(
  core: NodeCore,
  call: Pick<Call, "session" | "parkedId">,
  callerGone = false,
): Promise<boolean> {
  const pendingId = call.parkedId;
  if (pendingId === 0) return false;
  const result = await core.options.coordinator.execute({
    // Without a request id: the one of the call belongs to the call.
    cancelPending: {
      fence: call.session.fence(),
      pendingId,
      ...(callerGone ? { callerGone } : {}),
    },
  });
  // A rejection means that it ended meanwhile, and its event says how; or that the log is out of reach.
  if (result.error) return false;
  core.pending.done(pendingId, { error: { code: ErrorCode.CANCELLED, message: "cancelled by the client" } });
  return true;
}

/** Cancels the call that waits under a request id. It may have come on an earlier connection, or at another node. */
export async function cancelRequest(core: NodeCore, session: OwnedSession, id: v1.IRequestId): Promise<void> {
  const { pending } = await core.options.coordinator.query({ stale: true, sessionId: session.id });
  await cancelParked(core, {
    session,
    parkedId: pending?.find(({ request }) => isSameId(request, id))?.id ?? 0,
  });
}

/**
 * Runs an operation on a handle under the rules that hold for all of them: its row of the authorization table, channel sequence,
 * first use, lease and ownership. `modifying`: an older channel sequence stops it (semantics.md B4).
 */
export async function onHandle<T>(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  name: HandleCall,
  operation: () => Promise<T>,
  modifying = HANDLE_CALLS[name].is === "change",
): Promise<T> {
  const row: HandleRow = HANDLE_CALLS[name];
  core.assertOwner(call.session);
  needAccess(handle, name);
  if (modifying && isInSnapshot(handle.path)) throw writeProtected(handle.path);
  if (row.is === "change" && !KEEP_ATTRIBUTES.has(name)) handle.cachedStat = null;
  // From here on a close of the handle waits for it.
  handle.running.begin();
  call.counted.push(handle.running);
  let ticket: SequenceTicket | null = null;
  try {
    if (awaitsReclaim(handle)) await reclaimCommitted(core, handle);
    const admission = handle.sequence.admit(call.channelSequence, call.replay, modifying);
    ticket = admission.ticket;
    if (admission.advanced) await recordUse(core, handle);
    if (!admission.admitted) throw staleSequence(call, handle);
    if (row.byWriter) await needWriter(core, call, handle);
    if (row.is === "query") return await withFirstUse(core, handle, operation());
    // Locks and changes go through the log, which records the use of the handle.
    handle.commitState.requestBegun();
    const result = await operation();
    handle.commitState.requestSucceeded();
    return result;
  } finally {
    call.counted.pop();
    handle.running.end();
    if (ticket !== null) handle.sequence.release(ticket);
  }
}

/** After these a stat of the descriptor tells all that has changed. */
const KEEP_ATTRIBUTES: ReadonlySet<HandleCall> = new Set(["write", "rename", "setDeletePending"]);

function staleSequence({ channelSequence }: Call, { path, sequence }: OpenHandle): HoldfastError {
  return new HoldfastError(
    ErrorCode.FILE_NOT_AVAILABLE,
    `${path}: channel sequence ${channelSequence} is stale or an older request still runs (now ${sequence.current})`,
    { retryAfterMs: 50 },
  );
}

function withFirstUse<T>(core: NodeCore, handle: OpenHandle, running: Promise<T>): Promise<T> {
  const used = firstUse(core, handle);
  return used === null ? running : Promise.all([running, used]).then(([result]) => result);
}

/**
 * The first use of a handle shows that the client saw its create's reply: it cannot be replayed any more. Null: the call need not
 * wait for a record of that.
 */
export function firstUse(core: NodeCore, handle: OpenHandle): Promise<void> | null {
  if (!handle.record.replayEligible) return null;
  const mode = modeOf(core, "firstUse", handle);
  if (mode !== "await") {
    handle.record = { ...handle.record, replayEligible: false };
    if (mode === "local") useLocally(core, handle);
    else void core.deferFor(handle, useCommand(handle));
    return null;
  }
  handle.use ??= recordUse(core, handle).then(
    () => {
      handle.record = { ...handle.record, replayEligible: false };
    },
    (error: unknown) => {
      handle.use = null;
      throw error;
    },
  );
  return handle.use;
}

async function recordUse(core: NodeCore, handle: OpenHandle): Promise<void> {
  await core.execute(useCommand(handle));
}

function useCommand({ session, record, sequence }: OpenHandle): v1.ICommand {
  return {
    useHandle: { fence: session.fence(), handleId: record.id ?? null, channelSequence: sequence.current },
  };
}
