import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { Access } from "../rules/access.js";
import type { EffectRow } from "../tables/records.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { firstProblem, pathProblem, type Problem, shareProblem } from "../validate.js";
import { addEffect } from "../steps/effect-rows.js";
import { enterSession } from "../steps/fence.js";
import { noteNameChange } from "../steps/names.js";
import { completeOpen, newHandle } from "../steps/new-handle.js";
import { parentOf } from "../../wire/paths.js";
import { openProblem } from "../commands/opens.js";
import { type Id, idOf, shortHex } from "../ids.js";

/**
 * Gives a node a directory in which nobody has anything open: it alone decides about new files there. A call that names the directory or
 * anything in it waits until the node has given it back. No node asks for that any more.
 */
export function beginHold(tx: Tx, command: Decoded<v1.IBeginEffect>): v1.ICommandResult {
  if (!tx.has("directoryHolds"))
    return fail(ErrorCode.INVALID_ARGUMENT, "not every member of the cluster knows holds of folders yet");
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const { share, path } = orEmpty(command.effect, v1.EffectRecord);
  const problem = firstProblem(shareProblem(tx.store.share(share), share), pathProblem("path", path));
  if (problem !== null) return problem;
  if (!session.r.connected || isInUse(tx, share, path))
    return fail(ErrorCode.SHARING_VIOLATION, `${share}:${path} is in use`);
  const effect = addEffect(tx, {
    kind: v1.EffectKind.EFFECT_HOLD,
    sessionId: session.r.id,
    owner: session.r.owner,
    ownerIncarnation: session.r.ownerIncarnation,
    share,
    path,
    directory: true,
  });
  return { effect: { status: v1.EffectResult.Status.PERFORM, effect: { ...effect.r } } };
}

/** The directory itself may be open, but not to go, and nobody may cache its listing. */
function isInUse(tx: Tx, share: string, path: string): boolean {
  const { handles, effects, leases } = tx.store;
  return (
    handles.paths.hasBelow(share, path) ||
    handles.paths.at(share, path).some((handle) => (handle.grantedAccess & Access.delete) !== 0) ||
    leases.paths.at(share, path).length > 0 ||
    effects.atOrAbove(share, path).length > 0 ||
    effects.below(share, path).length > 0
  );
}

/** Who looked at a name in the directory has to look again. What the session still has open there is on record from now on. */
export function endHold(tx: Tx, { r }: EffectRow, outcome: v1.IFinishEffect): v1.ICommandResult {
  noteNameChange(tx, r.share, r.path, true);
  const session = tx.store.sessions.byId.get(r.sessionId);
  if (session?.r.connected)
    for (const { open, volatileId } of outcome.held ?? []) {
      const command = orEmpty(open as Decoded<v1.IOpenHandle>, v1.OpenHandle);
      const handle = newHandle(tx, session, command);
      handle.volatileId = volatileId ?? 0;
      completeOpen(tx, handle, {
        fileId: command.observed?.fileId ?? "",
        action: v1.CreateAction.CREATED,
        directory: false,
        lease: null,
      });
    }
  return { effect: { status: v1.EffectResult.Status.DONE, effect: { ...r } } };
}

/** What a node says that it has open in a directory that it held: each must be an open that it could have been asked for. */
export function heldProblem(tx: Tx, effect: EffectRow, held: readonly Decoded<v1.IHeldFile>[]): Problem {
  const session = tx.store.sessions.byId.get(effect.r.sessionId);
  if (session === undefined) return null;
  const ids = new Set<Id>();
  for (const { open } of held) {
    const problem = open === null ? null : openProblem(tx, session, open);
    if (problem !== null) return problem;
    const id = idOf(open?.handleId);
    const stray = open?.share !== effect.r.share || parentOf(open.path) !== effect.r.path;
    if (stray || ids.has(id) || tx.store.handles.byId.has(id))
      return fail(ErrorCode.INVALID_ARGUMENT, `handle ${shortHex(id)} is not one of effect ${effect.r.id}`);
    ids.add(id);
  }
  return null;
}
