import type { Ingress } from "../../access/exposure.js";
import type { Take } from "../../coordinator/api.js";
import type { Feature } from "../../state/versions.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toBigInt, v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import type { Caller } from "../resolution.js";
import { closeDirectories } from "../resolve.js";
import { idKey } from "../ids.js";
import { useLocally } from "../commit/local.js";
import { modeOf } from "../commit/policy.js";
import { awaitsReclaim, reclaimCommitted } from "../commit/reclaims.js";
import type { SequenceTicket } from "../sessions/channel-sequence.js";
import type { OpenHandle, OwnedSession, Running, SessionChannel } from "../sessions/sessions.js";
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
  readonly channelSequence: number;
  /** It may be a replay: the client says so, or its outcome was found committed. */
  replay: boolean;
  /** One of its commands has been proposed before, in this run or one that its client knows of. */
  mayBeCommitted: boolean;
  /** On the monotonic clock; undefined: none. */
  readonly deadlineMs: number | undefined;
  /** Of the parked command that this call waits for; zero: it does not wait. */
  parkedId: number;
  /** It has not counted as in flight for a while: a close that came meanwhile does not wait for it. */
  wasApart: boolean;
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

/** Throws NOT_SUPPORTED until all members support a feature. */
export function needFeature(core: NodeCore, feature: Feature, what: string): void {
  if (core.has(feature)) return;
  throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `not every member of the cluster knows ${what} yet`, {
    next: "update all nodes",
  });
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
export async function apart<T>(call: Call, wait: () => Promise<T>): Promise<T> {
  call.wasApart = true;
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
    const result = await executeOnce(core, call, command, (response) => {
      const pendingId = parkedId(response);
      if (pendingId === 0) return take(response);
      call.parkedId = pendingId;
      parked.end = core.pending.wait(pendingId, call.session.id, take);
    });
    const { end } = parked;
    if (end === undefined) return result;
    // The session may have left while the command was in flight, and the event that ends the wait goes to its new owner.
    if (call.session.gone) core.pending.sessionLeft(call.session.id);
    call.onParked?.();
    if (call.cancelled) await cancelParked(core, call, call.callerGone);
    const done = await apart(call, () => end);
    call.parkedId = 0;
    if (done === null) continue;
    if (done.error) throw HoldfastError.fromDetail(done.error);
    return done;
  }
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
      ...(callerGone && core.has("abandonedCalls") ? { callerGone } : {}),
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
  const isMeant = ({ request }: v1.IPendingRecord) =>
    (request?.slot ?? 0) === (id.slot ?? 0) && request?.sequence === id.sequence;
  await cancelParked(core, { session, parkedId: pending?.find(isMeant)?.id ?? 0 });
}

/**
 * Runs an operation on a handle under the rules that hold for all of them: its row of the authorization table, channel sequence,
 * first use, lease and ownership before it starts and before its response. `modifying`: an older channel sequence stops it
 * (semantics.md B4).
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
  core.admit(call.session);
  needAccess(handle, name);
  if (modifying && isInSnapshot(handle.path)) throw writeProtected(handle.path);
  if (row.is === "change" && !KEEP_ATTRIBUTES.has(name)) handle.told = null;
  // From here on a close of the handle waits for it.
  handle.running.begin();
  call.counted.push(handle.running);
  let ticket: SequenceTicket | null = null;
  try {
    if (awaitsReclaim(handle)) await reclaimCommitted(core, handle);
    ticket = await enter(core, call, handle, modifying);
    if (row.byWriter) await needWriter(core, call, handle);
    // Locks and changes go through the log, which records the use of the handle.
    const result = await (row.is !== "query"
      ? handle.commitState.whileInDoubt(operation)
      : withFirstUse(core, handle, operation));
    core.admit(call.session);
    return result;
  } finally {
    call.counted.pop();
    handle.running.end();
    if (ticket !== null) handle.sequence.release(ticket);
  }
}

/** After these a stat of the descriptor tells all that has changed. */
const KEEP_ATTRIBUTES: ReadonlySet<HandleCall> = new Set(["write", "rename", "setDeletePending"]);

async function enter(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  modifying: boolean,
): Promise<SequenceTicket> {
  const admission = handle.sequence.admit(call.channelSequence, call.replay, modifying);
  if (admission.advanced) await recordUse(core, handle);
  if (!admission.admitted)
    throw new HoldfastError(
      ErrorCode.FILE_NOT_AVAILABLE,
      `${handle.path}: channel sequence ${call.channelSequence} is stale or an older request still runs (now ${handle.sequence.current})`,
      { retryAfterMs: 50 },
    );
  return admission.ticket;
}

async function withFirstUse<T>(core: NodeCore, handle: OpenHandle, operation: () => Promise<T>): Promise<T> {
  if (!handle.record.replayEligible) return operation();
  const [result] = await Promise.all([operation(), firstUse(core, handle)]);
  return result;
}

/** The first use of a handle shows that the client saw its create's reply: it cannot be replayed any more. */
export function firstUse(core: NodeCore, handle: OpenHandle): Promise<void> {
  if (!handle.record.replayEligible) return NOTHING_TO_RECORD;
  const mode = modeOf(core, "firstUse", handle);
  if (mode !== "await") {
    handle.record = { ...handle.record, replayEligible: false };
    if (mode === "local") useLocally(core, handle);
    else core.deferFor(handle, useCommand(handle)).catch(() => {});
    return NOTHING_TO_RECORD;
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

const NOTHING_TO_RECORD = Promise.resolve();

async function recordUse(core: NodeCore, handle: OpenHandle): Promise<void> {
  await core.execute(useCommand(handle));
}

function useCommand({ session, record, sequence }: OpenHandle): v1.ICommand {
  return {
    useHandle: { fence: session.fence(), handleId: record.id ?? null, channelSequence: sequence.current },
  };
}

/** Delay before a call that a full disk left undecided is retried. */
const OPEN_RETRY_MS = 250;
const NONE = new Uint8Array(0);

/**
 * Executes a command that may hit a full disk. A leader whose disk is full rejects it before the log, without
 * checking what is committed. That is no outcome for a replay: told DISK_FULL, its client would believe that
 * it holds no lock, and hold one forever; and its next lock, with the same lock sequence, would be taken for
 * a replay and reported as granted. So the committed state is queried (semantics.md B6).
 */
export async function executeOnce(
  core: NodeCore,
  call: Call,
  command: v1.ICommand,
  take: Take,
): Promise<v1.ICommandResult> {
  const asked = call.mayBeCommitted;
  call.mayBeCommitted = true;
  try {
    return await core.delegations.logged(call.session, command, () =>
      core.execute(command, call.deadlineMs, take),
    );
  } catch (thrown) {
    const error = HoldfastError.from(thrown);
    if (!asked || (call.request?.sequence ?? 0) === 0) throw error;
    // An earlier replay has used the id up, and its client did not get the response.
    if (error.code === ErrorCode.REQUEST_MISMATCH && (await useUp(core, call)))
      throw new HoldfastError(
        ErrorCode.DISK_FULL,
        "the leader's disk was nearly full when the call was made",
        {
          next: "make the call again, with a new sequence number",
        },
      );
    if (error.code !== ErrorCode.DISK_FULL) throw error;
    if (await useUp(core, call)) throw error;
    const result = await stored(core, call, error);
    take(result);
    return result;
  }
}

/**
 * Consumes the request id with a no-op that needs no free space. True if no call has used it: no copy of the call
 * that is still in flight can use it now. False: the call is committed.
 */
export async function useUp(core: NodeCore, call: Call, request = call.request): Promise<boolean> {
  const cancelPending = { fence: call.session.fence(), request, pendingId: 0 };
  const { error } = await core.options.coordinator.execute({ cancelPending }, call.deadlineMs);
  if (error?.code === ErrorCode.REQUEST_MISMATCH) return false;
  if (error && error.code !== ErrorCode.NO_CHANGE) throw HoldfastError.fromDetail(error);
  return true;
}

/**
 * The cached response, where it equals the state's response to the replay. Not so for a call that is in
 * flight, one that was reset to run again before cluster version 13, or an open: on another connection its replay resumes the handle
 * (semantics.md B2, B6), which would otherwise not protect its file. These stay undecided until there is free
 * space.
 */
async function stored(core: NodeCore, call: Call, full: HoldfastError): Promise<v1.ICommandResult> {
  const { request, session, deadlineMs } = call;
  const slotQuery = { sessionId: session.id, slot: request?.slot ?? 0 };
  const response = await core.options.coordinator.query({ slot: slotQuery }, deadlineMs);
  if (response.error) throw HoldfastError.fromDetail(response.error);
  const slot = response.slots?.[0];
  const ended = slot?.sequence === request?.sequence && slot?.underWay !== true;
  const bytes = ended ? (slot?.result ?? NONE) : NONE;
  const result: v1.ICommandResult = v1.CommandResult.decode(bytes);
  if (result.error) throw HoldfastError.fromDetail(result.error);
  if (bytes.length === 0 || result.open)
    throw new HoldfastError(
      ErrorCode.OUTCOME_UNKNOWN,
      `the call may still be done; meanwhile ${full.message}`,
      {
        retryAfterMs: OPEN_RETRY_MS,
      },
    );
  core.noteRevision(result.revision);
  result.repeated = true;
  return result;
}
