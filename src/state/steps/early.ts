import { v1 } from "../../wire/index.js";
import { fileOfStream, parentOf } from "../../wire/paths.js";
import { type Id, idOf } from "../ids.js";
import { Access } from "../rules/access.js";
import { newNameOf } from "../rules/effect-conflict.js";
import type { EffectRow } from "../tables/records.js";
import type { Tx } from "../tx.js";

// An early effect is one whose owner may respond as soon as it is performed, before the outcome is committed (deferred-commits.md C7).
// The intent blocks its names until then, and resolving it can only complete it. So it is enough that the outcome has nothing
// to tell another client, and that nothing comes between which the intent does not block.

const { EFFECT_CREATE, EFFECT_DELETE, EFFECT_MKDIR, EFFECT_RENAME } = v1.EffectKind;

/** Resolving any other kind may truncate a file or set its times again, after the client has gone on writing. */
const KINDS: ReadonlySet<v1.EffectKind> = new Set([
  EFFECT_CREATE,
  EFFECT_MKDIR,
  v1.EffectKind.EFFECT_SYMLINK,
  v1.EffectKind.EFFECT_MKNOD,
  EFFECT_RENAME,
  EFFECT_DELETE,
]);

/** Marks an effect that has just been announced as early, if it can be. `parentKey`: the directory lease that it leaves alone. */
export function allowEarly(tx: Tx, { r }: EffectRow, parentKey = r.parentKey): void {
  if (!tx.has("earlyResponses") || !KINDS.has(r.kind)) return;
  const { handles } = tx.store;
  const isQuiet = (path: string): boolean => {
    const parent = parentOf(path);
    return (
      fileOfStream(path) === null &&
      !isAwaited(tx, r.share, path) &&
      // Other handles learn of a new path from the outcome.
      handles.paths.at(r.share, path).every(({ id }) => id === idOf(r.handleId)) &&
      !(r.posix && handles.paths.hasBelow(r.share, path)) &&
      // A new owner has to find the directory.
      !mayBeDeleted(tx, r.share, parent) &&
      // The outcome would send a lease break.
      !isListingCached(tx, r.share, parent, idOf(r.clientGuid), idOf(parentKey))
    );
  };
  r.early = isQuiet(r.path) && (r.targetPath === "" || isQuiet(r.targetPath));
}

/** The directory is open with delete access. */
export function mayBeDeleted(tx: Tx, share: string, directory: string): boolean {
  return tx.store.handles.paths
    .at(share, directory)
    .some(({ grantedAccess }) => grantedAccess & Access.delete);
}

/** A change in the directory would break a lease, other than the one that this client names as its own. */
export function isListingCached(
  tx: Tx,
  share: string,
  directory: string,
  client: Id,
  parentKey: Id,
): boolean {
  return tx.store.leases.paths
    .at(share, directory)
    .some((lease) => lease.r.state !== 0 && (lease.client !== client || lease.key !== parentKey));
}

/** A parked call is at, above or below the path. It would starve if one deferred command followed another. */
export function isAwaited(tx: Tx, share: string, path: string): boolean {
  const { pending } = tx.store;
  return pending.byId.size > 0 && pending.near(share, path).length > 0;
}

/** The oldest early effect inside a directory. An open that may remove the directory waits for it. */
export function earlyEffectIn(tx: Tx, share: string, directory: string): EffectRow | null {
  if (tx.store.effects.byId.size === 0) return null;
  const early = tx.store.effects.below(share, directory).filter(({ r }) => r.early);
  return early.sort((a, b) => a.r.id - b.r.id)[0] ?? null;
}

/** An effect in flight adds a name to the directory, which a listing may not have shown yet. */
export function isGainingName(tx: Tx, share: string, directory: string): boolean {
  if (!tx.has("deletePendingParents")) return false;
  return tx.store.effects.below(share, directory).some(({ r }) => parentOf(newNameOf(r)) === directory);
}
