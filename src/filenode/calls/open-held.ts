import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { ABSENT } from "../../vfs/names.js";
import type { FolderHold } from "../files/delegations.js";
import { descriptor, dropHandle, keepDescriptor, takeFile } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { Resolved } from "../resolve.js";
import type { OpenHandle } from "../sessions/sessions.js";
import type { Call, Reply } from "./call.js";
import { openReply } from "./open-reply.js";
import { needsState } from "./unlogged.js";

/** What an open asks for that is told apart from the request: rights after they were looked at, and where it is to be. */
export interface HeldWish {
  readonly request: v1.IOpenRequest;
  readonly resolved: Resolved;
  readonly handleId: Uint8Array;
}

/**
 * Makes and opens a new file in a folder that this node holds, or may have: nothing of it is on record until the folder is
 * given back (semantics.md C7). Null: it has to be an ordinary open.
 */
export async function openHeld(core: NodeCore, call: Call, wish: HeldWish): Promise<Reply | null> {
  const { request, resolved, handleId } = wish;
  const { share, path, stat } = resolved;
  const known = call.session.handles.get(idKey(handleId));
  // The same call again: its first answer was held back for a moment without a lease.
  if (known?.hold) return replyTo(core, known, await (await descriptor(core, known)).stat());
  if (stat !== null || !isSimple(request) || !(await core.hasLevel(3))) return null;
  const hold = await core.holds.of(call.session, share, path);
  if (hold === null) return null;
  // No intent has checked that the directory still had this path when the hold began.
  resolved.close();
  return hold.inTurn(() => make(core, hold, wish));
}

const GENERIC =
  access.genericRead |
  access.genericWrite |
  access.genericExecute |
  access.genericAll |
  access.maximumAllowed |
  access.execute;
const MAKING: ReadonlySet<v1.Disposition> = new Set([
  v1.Disposition.CREATE,
  v1.Disposition.OPEN_IF,
  v1.Disposition.OVERWRITE_IF,
  v1.Disposition.SUPERSEDE,
]);

function isSimple(request: v1.IOpenRequest): boolean {
  const { kind, disposition, createGuid, blob } = request;
  if (!request.unrecorded || !MAKING.has(disposition ?? 0)) return false;
  if (kind && kind !== v1.HandleKind.PLAIN) return false;
  if (needsState(request) || createGuid?.length || blob?.length) return false;
  return (
    ((request.fileAttributes ?? 0) & KEPT_ATTRIBUTES) === 0 && ((request.desiredAccess ?? 0) & GENERIC) === 0
  );
}

async function make(core: NodeCore, hold: FolderHold, wish: HeldWish): Promise<Reply | null> {
  const { request, resolved, handleId } = wish;
  const { share, path, vfs } = resolved;
  const { session } = hold;
  if (hold.ended !== null || hold.isFull) return null;
  // Somebody may have to be asked about what is there.
  if (request.ignoreCase && (await core.caseIndex.isTaken(vfs, share, path))) return null;
  const admit = () => core.admit(session);
  const file = await core
    .writeGateOf(share)
    .run(admit, () => vfs.create(path))
    .catch(orNothing);
  if (file === null) return null;
  const stat = await file.stat();
  hold.usedMs = core.options.runtime.clock.monotonicMs();
  const effect = { kind: v1.EffectKind.EFFECT_CREATE, share, path };
  core.caseIndex.changed(effect);
  core.changes.ended(effect);
  const handle = takeFile(core, session, {
    id: handleId,
    volatileId: hold.effect.id ?? 0,
    share,
    path,
    fileId: stat.fileId,
    grantedAccess: request.desiredAccess ?? 0,
    shareMode: request.shareMode ?? null,
    disposition: request.disposition ?? null,
    fileAttributes: request.fileAttributes ?? 0,
    kind: v1.HandleKind.PLAIN,
    state: v1.HandleState.HANDLE_OPEN,
    createAction: v1.CreateAction.CREATED,
  });
  handle.hold = hold;
  hold.handles.add(handle);
  keepDescriptor(core, handle, file);
  // It has another owner by now, and nobody would close the handle.
  if (session.gone) dropHandle(core, handle);
  return replyTo(core, handle, stat);
}

/** The name is taken after all, or the folder has gone. */
function orNothing(error: unknown): null {
  if (
    error instanceof HoldfastError &&
    (error.code === ErrorCode.OBJECT_NAME_COLLISION || ABSENT.has(error.code))
  )
    return null;
  throw error;
}

function replyTo(core: NodeCore, handle: OpenHandle, stat: VfsStat): Reply {
  core.admitReply(handle.session);
  return { open: openReply(handle.record, {}, stat) };
}
