/** Opens that an NFS client has made locally under a delegation, and sends before it returns that (semantics.md P10). */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { shareDescriptor, takeHandle } from "../files/handles.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, executeToEnd, findHandle, handleOf, type Reply } from "./call.js";
import { openReply } from "./open-reply.js";
import { openCommand } from "./open-request.js";
import { withinAcl } from "./rights.js";
import { takeIn } from "./take-in.js";

/** Gives a new delegation the descriptor of the open that it came with. Without one, its claims open the file by its path. */
export async function keepForClaims(
  core: NodeCore,
  opened: OpenHandle,
  persistent: Uint8Array | null | undefined,
): Promise<void> {
  if (!persistent?.length) return;
  await takeIn(core, opened.session, persistent).catch(() => {});
  const delegation = findHandle(opened.session, { persistent });
  if (delegation !== undefined) shareDescriptor(core, opened, delegation);
}

/**
 * The client has had the file open since before the claim, so neither its path nor its permissions are checked again. Like any
 * handle, the delegation ends when its account loses the share.
 */
export async function claimCall(core: NodeCore, call: Call, request: v1.IOpenRequest): Promise<Reply> {
  const { session } = call;
  const persistent = request.claimedDelegation ?? new Uint8Array(0);
  if (findHandle(session, { persistent }) === undefined) await takeIn(core, session, persistent);
  const delegation = handleOf(session, { persistent });
  const { path, record } = delegation;
  if ((request.desiredAccess ?? 0) & ~delegation.access)
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${path}: the delegation does not cover this access`);
  const seen = { exists: true, fileId: record.fileId ?? "", revision: core.revision };
  const permitted = withinAcl(request, delegation.access);
  const command = openCommand(core, call, permitted, path, request.handleId ?? new Uint8Array(0), seen);
  const openHandle = { ...command, openOwner: request.openOwner ?? null };
  const { open } = await executeToEnd(core, call, { openHandle }, (result) =>
    takeHandle(core, session, result),
  );
  const handle = findHandle(session, { persistent: open?.handle?.id ?? null });
  if (handle !== undefined) shareDescriptor(core, delegation, handle);
  return { open: openReply(open?.handle ?? {}, open ?? {}, null) };
}
