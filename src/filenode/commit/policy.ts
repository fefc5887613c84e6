/**
 * Whether a response waits for a commit: the table of deferred-commits.md, C7 to C11 and C14. Handlers ask `modeOf`, and decide nothing of
 * that themselves. A command that has no row here, such as a lock, is always awaited.
 */
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { access } from "../../wire/access.js";
import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { v1 } from "../../wire/index.js";
import { asksWriteThrough } from "../../wire/open-mode.js";
import { fileOfStream, isInSnapshot, parentOf } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { idKey } from "../ids.js";
import type { Resolved } from "../resolution.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";

/**
 * - await: the response waits until the command is committed.
 * - defer: the command follows the response, in the node's next entry. Of an open or an effect only the outcome does: the
 *   intent is awaited, and the state may deny the rest (`state/steps/early.ts`, `sole.ts`).
 * - local: the node decides under its delegation of the directory, and the log hears later or never. An open is deferred
 *   after all if the session has no delegation, or if the file concerns another client (`previewOpen`).
 */
export type Mode = "await" | "defer" | "local";

/** Each operation, with what its row has to know. */
interface Operations {
  open: {
    readonly session: OwnedSession;
    readonly replay: boolean;
    readonly request: v1.IOpenRequest;
    readonly file: Pick<Resolved, "share" | "path" | "stat">;
  };
  /** A change of the share that needs an intent, unless it is local. */
  effect: {
    readonly kind: v1.EffectKind;
    readonly handle?: OpenHandle | undefined;
    readonly targetPath?: string;
    readonly description?: Uint8Array;
    /** Doing it twice does no harm. */
    readonly isIdempotent?: boolean;
  };
  /** Of an open or effect that was not "await", once it has succeeded on the storage. */
  outcome: { readonly session: OwnedSession; readonly record: v1.IEffectRecord };
  /**
   * "local": if the session has the delegation for reclaims, and the state has nothing to tell (`previewReclaim`). The next
   * request on that handle then awaits the commit.
   */
  reclaim: {
    readonly session: OwnedSession;
    readonly replay: boolean;
    readonly request: v1.IReconnectRequest;
  };
  firstUse: OpenHandle;
  /** "await": it is an effect. "defer": it is made like a write, and a `notification` follows. */
  writeTime: { readonly handle: OpenHandle; readonly replay: boolean; readonly change: v1.ISetInfoRequest };
  notification: { readonly handle: OpenHandle; readonly breaksLease: boolean };
  deletePending: {
    readonly handle: OpenHandle;
    readonly replay: boolean;
    readonly command: v1.ISetDisposition;
  };
  /** Of a sole handle, before its own session opens the file again. "await": by a recall. */
  release: OpenHandle;
  /** One that deletes the file is followed by an `effect`. */
  close: OpenHandle;
}

export function modeOf<O extends keyof Operations>(
  core: NodeCore,
  operation: O,
  subject: Operations[O],
): Mode {
  return core.options.deferCommits === false ? "await" : POLICY[operation](core, subject);
}

const { EFFECT_DELETE, EFFECT_MKDIR, EFFECT_RENAME } = v1.EffectKind;
const WRITES = access.writeData | access.appendData;

const POLICY: { readonly [O in keyof Operations]: (core: NodeCore, subject: Operations[O]) => Mode } = {
  open(core, { session, replay, request, file }) {
    // Other clients may look their handles up in the state.
    const isLookedUp = !request.unrecorded && !request.openOwner?.length;
    if (isLookedUp) return "await";
    // A repeat of a local open is known by the handle id that the client has chosen.
    const isFirst = !replay && !!request.handleId?.length;
    const delegates = core.options.delegateAfter !== undefined;
    return isFirst && delegates && mayBeSole(core, session) && isLocalOpen(core, request, file)
      ? "local"
      : "defer";
  },

  effect(core, { kind, handle, targetPath, description, isIdempotent }) {
    if (handle && isIdempotent && isLocalChange(core, handle)) return "local";
    if (handle?.commitState.respondsEarly === false) return "await";
    // The removal of a tree and a directory with staged files go on in the work directory.
    if (kind === EFFECT_RENAME) return parentOf(targetPath ?? "") === EFFECTS_DIRECTORY ? "await" : "defer";
    return kind === EFFECT_DELETE ||
      kind === v1.EffectKind.EFFECT_SYMLINK ||
      kind === v1.EffectKind.EFFECT_MKNOD ||
      (kind === EFFECT_MKDIR && !description)
      ? "defer"
      : "await";
  },

  outcome(core, { session, record }) {
    // A new file with a descriptor has a second, temporary link until it is cleaned up.
    return record.early && !record.descriptor?.length && core.deferred.hasCapacity(session.id)
      ? "defer"
      : "await";
  },

  reclaim(core, { session, replay, request }) {
    const delegates = core.options.delegateAfter !== undefined;
    const isFirst = !replay && !session.handles.has(idKey(request.handleId));
    const mayBeLocal = delegates && isFirst && request.unrecorded && request.persistent;
    return mayBeLocal && core.deferred.hasCapacity(session.id, true) ? "local" : "await";
  },

  // The state takes a handle that was never used for one that has not written, and breaks no directory lease when it expires.
  firstUse(core, handle) {
    const { session, commitState } = handle;
    if (commitState.sole) {
      if (!isSoleAndSettled(core, handle, 1)) return "await";
      return unsentUse(core, handle) ? "local" : "defer";
    }
    if (!commitState.respondsEarly || !core.deferred.hasCapacity(session.id)) return "await";
    if ((handle.access & WRITES) === 0) return "defer";
    // The two share an entry. If that is lost, the new owner commits the outcome after the last write, and breaks those leases.
    const outcome = core.deferred
      .commandsOf(session.id)
      .find(({ finishEffect }) => finishEffect?.effectId === commitState.createdBy);
    return outcome && core.deferred.isUnsent(outcome) ? "defer" : "await";
  },

  writeTime(core, { handle, replay, change: { basic } }) {
    const { respondsEarly, inDoubt, delegated } = handle.commitState;
    // These share an extended attribute, which two nodes must not rewrite at once.
    const setsAttributes = basic?.attributes || typeof basic?.readOnly === "boolean";
    if (setsAttributes || basic?.created || !respondsEarly) return "await";
    // If a failover loses the notification, the close of a writer makes up for it. A stream's times are its file's.
    if (!(handle.access & access.writeData) || handle.record.directory || fileOfStream(handle.path) !== null)
      return "await";
    // The intent of an earlier request may still be performed, and would undo this.
    if (replay || inDoubt > 1) return "await";
    if (delegated === null) return "defer";
    return isLocalChange(core, handle) ? "local" : "await";
  },

  notification(core, { handle, breaksLease }) {
    return !breaksLease && core.deferred.hasCapacity(handle.session.id) ? "defer" : "await";
  },

  deletePending(core, { handle, replay, command }) {
    const isCertain = command.delete && command.directoryEmpty && !command.observed?.readOnly;
    // Its request id keeps a late copy from undoing what follows.
    return isCertain && command.request?.sequence && !replay && isSoleAndSettled(core, handle, 1)
      ? "defer"
      : "await";
  },

  release(core, handle) {
    return isSoleAndSettled(core, handle, 0) ? "defer" : "await";
  },

  // Nothing depends on the close of a sole handle: no other client's handle, no lock, and no client after a failover.
  close(core, handle) {
    if (handle.commitState.mayDelete || handle.record.deleteOnCloseInitial) return "await";
    if (unsentUse(core, handle)) return "local";
    return isSoleAndSettled(core, handle, 0) ? "defer" : "await";
  },
};

/** Whether an open that is not "await" asks for a sole handle. */
export function mayBeSole(core: NodeCore, session: OwnedSession): boolean {
  return session.handles.size < core.limits.soleHandlesMax;
}

/** No other handle has its file, and no other request changes the file's name without a recall. */
export function isSole({ commitState }: OpenHandle): boolean {
  return commitState.sole;
}

/** `own`: the requests in doubt that are the caller's. */
function isSoleAndSettled(
  core: NodeCore,
  { commitState, closed, session }: OpenHandle,
  own: number,
): boolean {
  return commitState.sole && !closed && commitState.inDoubt <= own && core.deferred.hasCapacity(session.id);
}

/** A full batch of deferred commands has to fit in one entry. */
const LOCAL_PATH_BYTES_MAX = 1024;

function isLocalOpen(
  core: NodeCore,
  { kind, blob, disposition, fileAttributes, mode }: v1.IOpenRequest,
  { share, path, stat }: Operations["open"]["file"],
): boolean {
  if (kind === v1.HandleKind.PERSISTENT || kind === v1.HandleKind.RESILIENT || blob?.length) return false;
  if (path === "" || Buffer.byteLength(path) > LOCAL_PATH_BYTES_MAX || isInSnapshot(path)) return false;
  // Another name of the file may be in a directory that is not delegated.
  if (stat !== null) return stat.directory || stat.linkCount === 1;
  if (disposition === v1.Disposition.OPEN) return true;
  // One system call makes the file: it gets no attributes, and is not fsynced.
  const isWriteThrough =
    asksWriteThrough(mode) || (kind === v1.HandleKind.DURABLE && core.isContinuouslyAvailable(share));
  return !isWriteThrough && ((fileAttributes ?? 0) & KEPT_ATTRIBUTES) === 0;
}

/** No other client can have the file, and the handle ends with its node. */
function isLocalChange(core: NodeCore, handle: OpenHandle): boolean {
  const { delegated } = handle.commitState;
  if (delegated === null || delegated.hasEffects || !isSoleAndSettled(core, handle, 1)) return false;
  return (
    !handle.openFile.leasesPossible(handle.record) &&
    core.delegations.isFree(handle.session, delegated.under, handle)
  );
}

/** The record of a handle that was opened locally, while it can still be changed. */
export function unsentUse(
  core: NodeCore,
  { commitState: { delegated } }: OpenHandle,
): v1.IUseDelegation | null {
  return delegated && core.deferred.isUnsent(delegated.command) ? delegated.command.useDelegation : null;
}
