import type { Decoded } from "../../wire/decoded.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { v1 } from "../../wire/index.js";
import { isInterim, isSameCall } from "../../wire/stored-responses.js";
import { type Id, idOf } from "../ids.js";
import { type SessionRow, SlotRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { bytesProblem, type Problem } from "../validate.js";
import { digestOf } from "./identity.js";

/**
 * The rejections that use no request id up, and are never stored. The same log has to give the same state in every release, so this list
 * does not follow the classes of `wire/errors.ts`.
 */
const RETRYABLE: ReadonlySet<number> = new Set([
  ErrorCode.NOT_LEADER,
  ErrorCode.NO_QUORUM,
  ErrorCode.NOT_OWNER,
  ErrorCode.STALE_EPOCH,
  ErrorCode.LEASE_LOST,
  ErrorCode.NOT_READY,
  ErrorCode.FROZEN,
  ErrorCode.OVERLOADED,
  ErrorCode.STOPPING,
  ErrorCode.FILE_NOT_AVAILABLE,
  // The handle may be open and only not resumed on this connection yet: the client reclaims it and sends the call again.
  ErrorCode.FILE_CLOSED,
  ErrorCode.SERVER_UNAVAILABLE,
  ErrorCode.SHARE_UNAVAILABLE,
  ErrorCode.UNKNOWN_SESSION,
  ErrorCode.USER_SESSION_DELETED,
  ErrorCode.REQUEST_MISMATCH,
  ErrorCode.SEQUENCE_MISORDERED,
]);

/** True for errors after which the same request id may be executed. */
export function isRetryable(error: v1.IErrorDetail | null | undefined): boolean {
  return !!error && RETRYABLE.has(error.code ?? 0);
}

/** What names the call of a command. */
interface Called {
  readonly fence: Decoded<v1.IFence> | null;
  readonly request: Decoded<v1.IRequestId> | null;
}

/**
 * Runs a mutating call at most once for its (session, slot, sequence) and stores its response in the same log entry
 * (semantics.md B6). The same call again gets the same response with `repeated` set, or, while it is in progress, its effect
 * or pending id again; the same id with other arguments is rejected and never executed; an older id is rejected.
 */
export function onceOnly(
  tx: Tx,
  session: SessionRow,
  command: Called,
  identity: () => Uint8Array,
  run: (digest: Id) => v1.ICommandResult,
  // A client that knows files by id sends a call that was set back with the path that its file has now.
  replacesSetBack = session.r.posix,
): v1.ICommandResult {
  const { slot: number = 0, sequence = 0 } = command.request ?? {};
  if (sequence === 0) return run("");
  const problem = slotProblem(tx, session, number);
  if (problem !== null) return problem;
  const digest = digestOf(identity());
  const slot = session.slots?.get(number);
  if (slot !== undefined && sequence <= slot.sequence) {
    if (sequence < slot.sequence) return misordered(number, sequence, slot);
    const mayDiffer = replacesSetBack && !slot.underWay && slot.result === null;
    const isSame =
      slot.digest === "" ? isSameCall(slot.callHash, command.fence?.callHash) : slot.digest === digest;
    if (!isSame && !mayDiffer) return mismatch(session, number, sequence);
    if (slot.underWay || slot.result !== null) return repeat(tx, slot);
  } else if (slot?.underWay) {
    return misordered(number, sequence, slot);
  }
  const result = run(digest);
  result.revision = tx.revision;
  if (!isRetryable(result.error) && !session.gone) store(tx, session, command, digest, result);
  return result;
}

/** Stores an owner's rejection, unless the request id has a response: the first one stands. */
export function rejectOnce(tx: Tx, session: SessionRow, command: Decoded<v1.IRejectCall>): v1.ICommandResult {
  const { slot: number = 0, sequence = 0 } = command.request ?? {};
  const { error, replaces } = command;
  if (sequence === 0 || !error || isRetryable(error))
    return fail(ErrorCode.INVALID_ARGUMENT, "a rejection needs a request id and a final error");
  const problem =
    slotProblem(tx, session, number) ??
    bytesProblem("error", v1.ErrorDetail.encode(error).finish(), limits.replyBytesMax / 2);
  if (problem !== null) return problem;
  const slot = session.slots?.get(number);
  if (slot !== undefined && (sequence < slot.sequence || (sequence > slot.sequence && slot.underWay)))
    return misordered(number, sequence, slot);
  const isUsed = slot?.sequence === sequence && slot.result !== null;
  if (isUsed && (slot.underWay || !replaces))
    return fail(ErrorCode.NO_CHANGE, `slot ${number}: call ${sequence} has reached the log before`);
  store(tx, session, command, isUsed ? slot.digest : "", { error, revision: tx.revision });
  return {};
}

function slotProblem(tx: Tx, session: SessionRow, number: number): Problem {
  const slots =
    session.r.posix && tx.has("clientRecords") ? limits.slotsPerPosixSession : limits.slotsPerSession;
  return number < slots
    ? null
    : fail(ErrorCode.LIMIT_EXCEEDED, `slot ${number}: a session has ${slots} slots`);
}

/**
 * Stores the final answer of a call that was in progress. A retryable rejection sets the slot back, so that the same call
 * runs again.
 */
export function storeFinalResponse(
  tx: Tx,
  session: SessionRow | undefined,
  request: v1.IRequestId | null | undefined,
  result: v1.ICommandResult,
): void {
  result.revision = tx.revision;
  const sequence = request?.sequence ?? 0;
  if (session === undefined || session.gone || sequence === 0) return;
  const slot = session.slots?.get(request?.slot ?? 0);
  if (slot === undefined || slot.sequence !== sequence || !slot.underWay) return;
  if (isRetryable(result.error)) {
    slot.result = null;
    slot.underWay = false;
  } else {
    slot.result = encodeReply(result);
    slot.underWay = isInterim(result);
  }
  tx.store.touch(slot);
}

function store(
  tx: Tx,
  session: SessionRow,
  { fence, request }: Called,
  digest: Id,
  result: v1.ICommandResult,
): void {
  const { slot: number = 0, sequence = 0 } = request ?? {};
  session.slots ??= new Map();
  let slot = session.slots.get(number);
  if (slot === undefined) {
    slot = new SlotRow(session.r.id, number);
    session.slots.set(number, slot);
  }
  if (slot.sequence !== sequence) slot.takenBack = [];
  slot.sequence = sequence;
  slot.digest = digest;
  slot.result = encodeReply(result);
  slot.callHash = tx.has("storedRejections") ? (fence?.callHash ?? 0) : 0;
  slot.underWay = isInterim(result);
  tx.store.touch(slot);
}

function encodeReply(result: v1.ICommandResult): Uint8Array {
  // Others may have leases when it is repeated.
  const open = result.open ? copyOf(result.open, { unleased: null, promised: null }) : null;
  const bytes = v1.CommandResult.encode(copyOf(result, { open })).finish();
  if (bytes.length <= limits.replyBytesMax) return bytes;
  // Only the locks of others make a response this large. A repeat does without: the file node has them from its load.
  return v1.CommandResult.encode({ ...result, open: open && { ...open, locks: [] } }).finish();
}

function repeat(tx: Tx, slot: SlotRow): v1.ICommandResult {
  const result: v1.ICommandResult = v1.CommandResult.decode(slot.result ?? new Uint8Array(0));
  result.repeated = true;
  if (!slot.underWay) return result;
  // The effect may have a new owner since, the handle other details.
  const effectId = result.open?.effect?.id ?? result.effect?.effect?.id ?? result.close?.effect?.id ?? 0;
  const effect = tx.store.effects.byId.get(effectId)?.r;
  if (effect !== undefined) {
    if (result.open) result.open.effect = { ...effect };
    if (result.effect) result.effect.effect = { ...effect };
    if (result.close) result.close.effect = { ...effect };
  }
  const handle = tx.store.handles.byId.get(idOf(result.open?.handle?.id));
  if (result.open && handle !== undefined) result.open.handle = handle.toRecord();
  return result;
}

function misordered(number: number, sequence: number, slot: SlotRow): v1.ICommandResult {
  return fail(
    ErrorCode.SEQUENCE_MISORDERED,
    slot.underWay
      ? `slot ${number}: call ${slot.sequence} is under way, ${sequence} has to wait`
      : `slot ${number}: call ${sequence} is older than the last one, ${slot.sequence}`,
  );
}

function mismatch(session: SessionRow, number: number, sequence: number): v1.ICommandResult {
  return fail(
    ErrorCode.REQUEST_MISMATCH,
    `session ${session.r.id}, slot ${number}, call ${sequence} was another call with other arguments`,
    { next: "use a new sequence number for a new call" },
  );
}
