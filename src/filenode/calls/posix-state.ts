/** The calls of a POSIX session that concern its state in the log alone. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { type Call, handleOf, needPosix, type Reply } from "./call.js";
import { targetOf } from "./target.js";

/** Throws FILE_CLOSED if the request's handle has another file open than the expected one (semantics.md P8). */
export function checkFileOfHandle({ session, channel, expected }: Call, request: v1.IFileRequest): void {
  const handle = targetOf(session, channel, request)?.handle;
  if (handle === undefined || handle.record.fileId === expected?.fileId) return;
  throw new HoldfastError(ErrorCode.FILE_CLOSED, "the handle is not one of the expected file");
}

/** This node's copy of the state is enough: it has applied all that it has acknowledged to the session. */
export async function handleStateCall(
  core: NodeCore,
  call: Call,
  { handle: id, lockOwner: owner }: v1.IHandleStateRequest,
): Promise<Reply> {
  needPosix(call.session, "handle_state");
  const { record, access } = handleOf(call.session, id);
  if (!owner?.length) return { handleState: { grantedAccess: access } };
  const lock = { handleId: record.id ?? null, lock: { owner } };
  const { error, conflict } = await core.options.coordinator.query({ stale: true, lock }, call.deadlineMs);
  if (error) throw HoldfastError.fromDetail(error);
  return { handleState: { grantedAccess: access, hasLocks: !!conflict } };
}

export async function setClientRecordCall(
  core: NodeCore,
  { session, deadlineMs }: Call,
  { record }: v1.ISetClientRecordRequest,
): Promise<Reply> {
  needPosix(session, "set_client_record");
  await core.execute({ setClientRecord: { fence: session.fence(), record: record ?? null } }, deadlineMs);
  return { done: {} };
}
