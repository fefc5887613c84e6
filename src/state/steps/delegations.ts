import type { Decoded } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { directoryOf } from "../../wire/paths.js";
import { Access, specificAccess } from "../rules/access.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
import { recallDelegation } from "./delegation-rows.js";
import { MOVES } from "./sole.js";
import { moveIfWaiting } from "./takeover.js";

// While a directory is delegated to a session, its owner opens and creates files there without waiting for the log (deferred-commits.md C9).
// So a call that could meet such a handle recalls the delegation first. The owner orders the calls of that session itself.

/** Null: nothing has to be waited for. */
type Wait = { readonly waitFor: string } | null;

/** Recalls what an open depends on. A lease or a delete of a directory depends on what happens in it. */
export function recallBeforeOpen(tx: Tx, command: Decoded<v1.IOpenHandle>): Wait {
  const { share, path, lease, desiredAccess, observed } = command;
  const directories = path === "" ? [] : [directoryOf(path)];
  if (observed?.directory && (lease?.key.length || specificAccess(desiredAccess) & Access.delete))
    directories.push(path);
  const holders = directories.flatMap((directory) => tx.store.sessions.delegated.at(share, directory));
  return recall(tx, command.fence, share, holders, (directory) => directories.includes(directory));
}

/** Recalls what an effect depends on. A file that has a handle in the state is not opened under a delegation. */
export function recallBeforeEffect(tx: Tx, fence: v1.IFence | null, effect: v1.IEffectRecord): Wait {
  const { delegated } = tx.store.sessions;
  const [share, path] = [effect.share ?? "", effect.path ?? ""];
  const isOpen = !!effect.handleId?.length || effect.kind === v1.EffectKind.EFFECT_FENCE;
  const names = [...(isOpen ? [] : [path]), ...(effect.targetPath ? [effect.targetPath] : [])];
  const directories = names.map(directoryOf);
  // The directory that is replaced has to be empty.
  if (effect.posix && effect.directory && effect.targetFileId) directories.push(effect.targetPath ?? "");
  const holders = directories.flatMap((directory) => delegated.at(share, directory));
  const moves = !!effect.directory && MOVES.has(effect.kind ?? 0);
  if (moves) holders.push(...delegated.at(share, path), ...delegated.below(share, path));
  const isMet = (directory: string) =>
    directories.includes(directory) || (moves && `${directory}/`.startsWith(`${path}/`));
  return recall(tx, fence, share, holders, isMet);
}

function recall(
  tx: Tx,
  fence: v1.IFence | null,
  share: string,
  holders: readonly SessionRow[],
  isMet: (directory: string) => boolean,
): Wait {
  if (holders.length === 0) return null;
  let step: Wait = null;
  for (const session of [...new Set(holders)].sort((a, b) => a.r.id - b.r.id)) {
    moveIfWaiting(tx, session);
    const { id, owner } = session.r;
    for (const delegation of session.r.delegations) {
      if (delegation.share !== share || !isMet(delegation.path ?? "")) continue;
      if (fence?.sessionId === id && fence.generation === delegation.generation) continue;
      const where = `${share}:${delegation.path}`;
      step ??= { waitFor: `the recall of the delegation of ${where} at ${owner}` };
      recallDelegation(tx, session, delegation);
    }
  }
  return step;
}
