import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { resolveShare } from "../resolve.js";
import { takeHandle, takenHandle } from "../files/handles.js";
import type { OwnedSession } from "../sessions/sessions.js";
import { type Call, needFeature, type Reply } from "./call.js";
import { openReply, statGranted } from "./open-reply.js";
import { lastChangeOf } from "./outcome.js";
import { checkIngress, useOf } from "./rights.js";

/** Reconnects a handle on this connection, with a new volatile id (semantics.md A6). */
export async function reconnectCall(
  core: NodeCore,
  call: Call,
  request: v1.IReconnectRequest,
): Promise<Reply> {
  core.admit(call.session);
  const reclaim = () => reconnect(core, call, request);
  return call.session.orphans?.reclaiming(request.handleId, reclaim) ?? reclaim();
}

async function reconnect(core: NodeCore, call: Call, request: v1.IReconnectRequest): Promise<Reply> {
  await mayTakeUp(core, call, request);
  if (request.byId) needFeature(core, "reconnectById", "handles that are named by their id alone");
  const path = await pathKnown(core, call.session, request);
  const hasMoved = await comesFromAnotherNode(core, request);
  const command = reconnectCommand(call.session, { ...request, path }, call.channelSequence);
  const result = await core.execute(
    { reconnectHandle: copyOf(command, { request: call.request }) },
    call.deadlineMs,
    (response) => takeHandle(core, call.session, response),
  );
  return reconnected(core, call.session, result, hasMoved);
}

/** An SMB client reconnects in a new session, so the handle's former one tells. */
async function comesFromAnotherNode(
  core: NodeCore,
  { handleId = null }: v1.IReconnectRequest,
): Promise<boolean> {
  const { sessions } = await core.options.coordinator.query({ stale: true, handleId });
  return !!sessions?.[0]?.previousOwner;
}

/** The state compares names byte by byte: it gets the path as it has it, or had it before this client renamed the file. */
async function pathKnown(
  core: NodeCore,
  session: OwnedSession,
  request: v1.IReconnectRequest,
): Promise<string> {
  const asked = request.path ?? "";
  if (!request.ignoreCase || asked === "") return asked;
  const { handles } = await core.options.coordinator.query({
    stale: true,
    handleId: request.handleId ?? null,
  });
  const [handle] = handles ?? [];
  if (handle === undefined) return asked;
  if (isSamePath(handle.path ?? "", asked)) return handle.path ?? "";
  return (await lastChangeOf(core, session, handle.share ?? "", asked))?.path ?? asked;
}

/** Permissions may have changed since the handle was opened. */
async function mayTakeUp(core: NodeCore, call: Call, request: v1.IReconnectRequest): Promise<void> {
  if (!core.isRestricted) return;
  const { handles } = await core.options.coordinator.query({
    stale: true,
    handleId: request.handleId ?? null,
  });
  const handle = handles?.[0];
  if (handle === undefined) return;
  const use = useOf({ desiredAccess: handle.grantedAccess ?? 0, disposition: v1.Disposition.OPEN });
  checkIngress(core, call, handle.share ?? "");
  resolveShare(core, core.identityOf(call.session), handle.share ?? "", use);
}

/** What the state is asked for a reconnect. */
export function reconnectCommand(
  session: OwnedSession,
  request: v1.IReconnectRequest,
  channelSequence: number,
): v1.IReconnectHandle {
  return {
    fence: session.fence(),
    handleId: request.handleId ?? null,
    volatileId: request.volatileId ?? 0,
    createGuid: request.createGuid ?? null,
    persistent: request.persistent ?? false,
    lease: request.lease ?? null,
    path: request.path ?? "",
    channelSequence,
    ...(request.byId ? { byId: true } : {}),
  };
}

/** The response for a handle that the state has granted or reconnected. */
export async function reconnected(
  core: NodeCore,
  session: OwnedSession,
  result: v1.ICommandResult,
  hasMoved: boolean,
): Promise<Reply> {
  const open = result.open ?? {};
  const record = open.handle;
  if (!record) throw new HoldfastError(ErrorCode.INTERNAL, "the state reconnected a handle without a record");
  const { vfs, share } = takenHandle(core, session, record);
  const lookup = () => statGranted(core, record, vfs);
  const stat = await (hasMoved ? core.afterTakeover(share, lookup) : lookup());
  core.admitReply(session);
  return { open: openReply(record, open, stat) };
}
