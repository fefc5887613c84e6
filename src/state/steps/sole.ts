import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { fileOfStream, parentOf } from "../../wire/paths.js";
import { EventKind } from "../events.js";
import { type Id, idOf, shortHex } from "../ids.js";
import { Access } from "../rules/access.js";
import type { HandleRow } from "../tables/handle-row.js";
import { fail, type Tx } from "../tx.js";
import type { Actor } from "./breaks.js";
import { isAwaited, isGainingName } from "./early.js";
import type { Step } from "./holders.js";
import { byHandleId } from "./order.js";
import { openStreams } from "./streams.js";

// A sole handle is the only one on its file, and ends with its node. Its owner may acknowledge its close or a delete pending
// before that is committed (deferred-commits.md C8): a failover closes the handle and deletes nothing, committed or not. Any other call
// that depends on the handle recalls it first, and waits until the owner has committed what it has acknowledged.

/** Whether a handle that is being granted, on an existing file or by creating one, is sole. */
export function mayBeSole(tx: Tx, handle: HandleRow, command: Decoded<v1.IOpenHandle>): boolean {
  if (!command.sole || !tx.has("earlyResponses")) return false;
  if (handle.isProtected || command.appInstance?.id.length) return false;
  const { share, path } = handle;
  const { handles } = tx.store;
  const fileId = command.observed?.exists ? command.observed.fileId : "";
  return (
    handles.ofFile(share, fileId).length === 0 &&
    handles.paths.at(share, path).length === 1 &&
    fileOfStream(path) === null &&
    openStreams(tx, share, path).length === 0 &&
    !isAwaited(tx, share, path) &&
    // The state could reject a delete pending that the owner has acknowledged.
    !(command.observed?.directory && mayDelete(handle) && isGainingName(tx, share, path))
  );
}

/** Recalls the handle that an open would meet. */
export function recallForOpen(tx: Tx, share: string, path: string, fileId: string): Step {
  return recall(tx, soleCandidates(tx, share, path, fileId), "");
}

/** A closed handle frees its lease key for another file. A parked open would not be woken from there, so it is sent again. */
export function recallLeaseKey(tx: Tx, { client, leaseKey }: Actor): Step {
  const leased = tx.store.leases.get(client, leaseKey)?.handles;
  if (leased?.size !== 1 || recall(tx, [...leased], "") === null) return null;
  return {
    refuse: fail(ErrorCode.NOT_READY, "the handle of the lease key is recalled", { retryAfterMs: 1 }),
  };
}

/** Recalls what an effect depends on: the handles at its names and below, and those that may delete the target's directory. */
export function recallForEffect(tx: Tx, effect: v1.IEffectRecord): Step {
  const { paths } = tx.store.handles;
  const share = effect.share ?? "";
  const { path, targetPath } = effect;
  const met = soleCandidates(tx, share, path ?? "", effect.fileId ?? "");
  const below = effect.directory && MOVES.has(effect.kind ?? 0) ? paths.below(share, path ?? "") : [];
  const atTarget = targetPath
    ? [
        ...soleCandidates(tx, share, targetPath, ""),
        ...paths.at(share, parentOf(targetPath)).filter(mayDelete),
      ]
    : [];
  return recall(tx, [...met, ...below, ...atTarget], idOf(effect.handleId));
}

/** Recalls the handles of a directory whose owner may have acknowledged a delete pending that is not committed yet. */
export function recallDeleters(tx: Tx, share: string, directory: string): Step {
  return recall(tx, tx.store.handles.paths.at(share, directory).filter(mayDelete), "");
}

function mayDelete({ grantedAccess }: HandleRow): boolean {
  return (grantedAccess & Access.delete) !== 0;
}

export const MOVES: ReadonlySet<v1.EffectKind> = new Set([
  v1.EffectKind.EFFECT_RENAME,
  v1.EffectKind.EFFECT_DELETE,
]);

/** A file with several handles has no sole one, so its handles are not visited. A named stream depends on its file. */
function soleCandidates(tx: Tx, share: string, path: string, fileId: string): readonly HandleRow[] {
  const { handles } = tx.store;
  const file = fileOfStream(path);
  if (file !== null) return handles.paths.at(share, file);
  const onFile = handles.ofFile(share, fileId);
  if (onFile.length === 0) return handles.paths.at(share, path);
  return onFile.length === 1 ? onFile : [];
}

function recall(tx: Tx, handles: readonly HandleRow[], own: Id): Step {
  // An owner commits what it has deferred before it reports a disconnect.
  const sole = handles.filter(
    ({ id, sole, isOpen, isConnected }) => sole && isOpen && isConnected && id !== own,
  );
  const [first] = sole.sort(byHandleId);
  if (first === undefined) return null;
  for (const handle of sole) {
    if (handle.recalled) continue;
    handle.recalled = true;
    tx.touchHandle(handle);
    tx.emitHandle(
      EventKind.handleRecalled,
      handle.ownerNode,
      handle,
      `${handle.share}:${handle.path} is recalled`,
    );
  }
  return { waitFor: `the recall of handle ${shortHex(first.id)} at ${first.ownerNode}` };
}

/** Its owner has nothing deferred for the handle, and defers nothing from now on. */
export function releaseSole(tx: Tx, handle: HandleRow): void {
  if (!handle.sole) return;
  handle.sole = false;
  handle.recalled = false;
  tx.touchHandle(handle);
  tx.wakeHandle(handle);
}
