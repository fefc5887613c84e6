import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { idOf } from "../ids.js";
import { addEffect } from "../steps/effect-rows.js";
import { attemptEffect, effectOf } from "../steps/effects.js";
import { checkNode, enterSession, enterHandle, unknownHandle } from "../steps/fence.js";
import { finishEffect as finish } from "../steps/finishing.js";
import { beginHold, heldProblem } from "../legacy/directory-hold.js";
import { effectIdentity } from "../steps/identity.js";
import { inOrder, keyFence } from "../steps/key-fence.js";
import { onceOnly } from "../steps/reply-cache.js";
import { advanceSequence, markUsed } from "../steps/using.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { KeyRow } from "../tables/resume-keys.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import {
  bytesProblem,
  firstProblem,
  optionalGuidProblem,
  pathProblem,
  type Problem,
  shareProblem,
} from "../validate.js";

/** Announces an effect outside the state, so that its owner after a crash knows what to look for (semantics.md C4). */
export function beginEffect(tx: Tx, command: Decoded<v1.IBeginEffect>): v1.ICommandResult {
  const given = orEmpty(command.effect, v1.EffectRecord);
  if (given.kind === v1.EffectKind.EFFECT_FOREIGN) return beginForeign(tx, command);
  if (given.kind === v1.EffectKind.EFFECT_HOLD) return beginHold(tx, command);
  const known =
    (given.kind !== v1.EffectKind.EFFECT_PUT || tx.has("puts")) &&
    (given.kind !== v1.EffectKind.EFFECT_SYMLINK || tx.has("posix")) &&
    (given.kind !== v1.EffectKind.EFFECT_MKNOD || tx.has("specialFiles"));
  if (v1.EffectKind[given.kind] === undefined || !known)
    return fail(ErrorCode.INVALID_ARGUMENT, `effect kind ${given.kind} is unknown`);
  const id = idOf(given.handleId);
  let session: SessionRow;
  let handle: HandleRow | null = null;
  if (id !== "") {
    const found = enterHandle(tx, command.fence, id);
    if (!("handle" in found)) return failed(found);
    ({ session, handle } = found);
  } else {
    // A new owner fences before it says that it has taken over.
    const whileTakenOver = given.kind === v1.EffectKind.EFFECT_FENCE;
    const owner = enterSession(tx, command.fence, { whileTakenOver });
    if (!(owner instanceof SessionRow)) return failed(owner);
    session = owner;
  }
  return onceOnly(
    tx,
    session,
    command,
    () => effectIdentity(command),
    (digest) => {
      const problem = effectProblem(tx, session, handle, command);
      if (problem !== null) return problem;
      const effect = effectOf(tx, session, handle, command, digest);
      return attemptEffect(tx, { session, command, effect, handle, digest, parked: null });
    },
  );
}

function effectProblem(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow | null,
  command: Decoded<v1.IBeginEffect>,
): Problem {
  const given = orEmpty(command.effect, v1.EffectRecord);
  if (handle !== null) {
    if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(session, handle.id));
    if (advanceSequence(tx, handle, command.channelSequence) === "stale")
      return fail(ErrorCode.FILE_NOT_AVAILABLE, "the channel sequence is older than the handle's");
    markUsed(tx, handle);
    return pathProblem("target path", given.targetPath);
  }
  const mayBeRoot =
    (session.r.posix || tx.has("attributesByPath")) && given.kind === v1.EffectKind.EFFECT_SET_ATTRIBUTES;
  if (!given.path && !mayBeRoot)
    return fail(ErrorCode.INVALID_ARGUMENT, "the effect names neither a handle nor a path");
  return firstProblem(
    shareProblem(tx.store.share(given.share), given.share),
    pathProblem("path", given.path),
    pathProblem("target path", given.targetPath),
    optionalGuidProblem("parent lease key", given.parentKey),
  );
}

/** Of a file server that is not ours: under a resume key, opaque here; handed over with the key. */
function beginForeign(tx: Tx, command: Decoded<v1.IBeginEffect>): v1.ICommandResult {
  const fence = orEmpty(command.fence, v1.Fence);
  const found = keyFence(tx, command.effect?.key ?? "", fence.node, fence.nodeIncarnation, fence.epoch);
  if ("error" in found) return found;
  const { row } = found;
  return inOrder(tx, row, command, addForeign, latestForeign);
}

function latestForeign(tx: Tx, key: KeyRow): v1.ICommandResult {
  const effect = tx.store.effects.ofKey(key.key).at(-1);
  if (effect === undefined) return fail(ErrorCode.NO_CHANGE, "its outcome is committed already");
  return { effect: { status: v1.EffectResult.Status.PERFORM, effect: { ...effect.r } } };
}

function addForeign(tx: Tx, key: KeyRow, command: Decoded<v1.IBeginEffect>): v1.ICommandResult {
  const given = orEmpty(command.effect, v1.EffectRecord);
  const problem = bytesProblem("description", given.description, limits.keyStateBytesMax);
  if (problem !== null) return problem;
  const request = command.request;
  for (const effect of request?.sequence ? tx.store.effects.ofKey(key.key) : []) {
    const begun = effect.r.request;
    // Slot zero is left out of what is stored, as the wire leaves it out.
    if ((begun?.slot ?? 0) === (request?.slot ?? 0) && begun?.sequence === request?.sequence)
      return { effect: { status: v1.EffectResult.Status.PERFORM, effect: { ...effect.r } }, repeated: true };
  }
  if (tx.store.effects.ofKey(key.key).length >= limits.slotsPerSession)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `a key has at most ${limits.slotsPerSession} effects without an outcome`,
    );
  const effect = addEffect(tx, {
    kind: v1.EffectKind.EFFECT_FOREIGN,
    owner: key.owner,
    ownerIncarnation: key.ownerIncarnation,
    key: key.key,
    description: given.description,
    request: request ? { ...request } : null,
  });
  return { effect: { status: v1.EffectResult.Status.PERFORM, effect: { ...effect.r } } };
}

/** The outcome of an effect, from the only node that can know it: its present owner. */
export function finishEffect(tx: Tx, command: Decoded<v1.IFinishEffect>): v1.ICommandResult {
  const effect = tx.store.effects.byId.get(command.effectId);
  if (effect === undefined)
    return fail(ErrorCode.NO_CHANGE, `effect ${command.effectId} has its outcome already`, {
      next: "repeat the call that began it to get its answer",
    });
  const r = effect.r;
  if (r.owner !== command.node || r.ownerIncarnation !== command.nodeIncarnation)
    return fail(ErrorCode.NOT_OWNER, `effect ${r.id} belongs to ${r.owner}/${r.ownerIncarnation}`, {
      owner: tx.store.address(r.owner),
    });
  const problem = firstProblem(
    bytesProblem("outcome", command.outcome, limits.replyBytesMax / 2),
    actionProblem(command.createAction),
    heldProblem(tx, effect, command.held),
  );
  if (problem !== null) return problem;
  const key = tx.has("orderedKeys") ? tx.store.keys.byName.get(r.key) : undefined;
  if (key === undefined) return finish(tx, effect, command);
  // A dead server's keys move in slices, and its heir alone decides what became of the effect.
  const down = checkNode(tx, command.node, command.nodeIncarnation);
  if (down !== null) return failed(down);
  const run = () => finish(tx, effect, command);
  return inOrder(tx, key, command, run, run);
}

/** A handle keeps it in a few bits: one that does not exist would stop every member at this entry, at each start again. */
function actionProblem(action: v1.CreateAction): Problem {
  if (v1.CreateAction[action] !== undefined) return null;
  return fail(ErrorCode.INVALID_ARGUMENT, `create action ${action} is unknown`);
}
