/** The commands by which a server tells of a blocked resume key, and an operator clears keys and intents away. */
import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { mayPassOn } from "../rules/passing.js";
import { dropEffect } from "../steps/effect-rows.js";
import { checkNode } from "../steps/fence.js";
import { askForRemoval, byWhom, isRemovable } from "../steps/key-removal.js";
import { isOrphaned, keyEvent, removeKey } from "../steps/key-rows.js";
import { fail, failed, type Tx } from "../tx.js";
import { labelProblem, nowProblem } from "../validate.js";

/** Records why the owner of an effect could not settle it. The outcome clears that, with the effect. */
export function reportUnresolved(tx: Tx, command: Decoded<v1.IReportUnresolved>): v1.ICommandResult {
  const down = checkNode(tx, command.node, command.nodeIncarnation);
  if (down !== null) return failed(down);
  const problem = labelProblem("reason", command.reason);
  if (problem !== null) return problem;
  const effect = tx.store.effects.byId.get(command.effectId);
  if (
    !effect?.r.key ||
    effect.r.owner !== command.node ||
    effect.r.ownerIncarnation !== command.nodeIncarnation
  )
    return fail(ErrorCode.NO_CHANGE, `${command.node} has no intent ${command.effectId} under a resume key`);
  effect.r.unresolved = command.reason;
  tx.store.touch(effect);
  return {};
}

/** An effect that a living owner has not reported may be running, and its request would run a second time beside it. */
export function dropIntents(tx: Tx, command: Decoded<v1.IDropIntents>): v1.ICommandResult {
  const problem = labelProblem("requested by", command.requestedBy, true);
  if (problem !== null) return problem;
  const key = tx.store.keys.byName.get(command.key);
  if (key === undefined)
    return fail(ErrorCode.UNKNOWN_KEY, `no resume key "${command.key}" is known`, { next: "holdfast keys" });
  const unfinished = tx.store.effects.ofKey(key.key);
  if (unfinished.length === 0)
    return fail(ErrorCode.NO_CHANGE, `resume key "${key.key}" has no unfinished intent`);
  const dropped = unfinished.filter(({ r }) => r.unresolved !== "" || isOrphaned(tx.store, key));
  if (dropped.length === 0)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `${key.owner} may still work on the intent under "${key.key}"`,
      {
        next: `wait for it, or stop ${key.owner}`,
      },
    );
  for (const effect of dropped) {
    dropEffect(tx, effect);
    const text = `intent ${effect.r.id} under key ${key.key} is dropped${byWhom(command)}`;
    tx.emit(EventKind.keyIntentDropped, "", text, keyEvent(tx, key));
  }
  return {};
}

/** Deletes the keys that are still as the operator has seen them. A living owner is asked to let go first. */
export function removeKeys(tx: Tx, command: Decoded<v1.IRemoveKeys>): v1.ICommandResult {
  const asksOwners = tx.has("groundsToPassOn");
  const problem = asksOwners ? nowProblem(command) : labelProblem("requested by", command.requestedBy, true);
  if (problem !== null) return problem;
  if (command.keys.length > limits.keysPerEntryMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `one command removes at most ${limits.keysPerEntryMax} keys`);
  const how = `${byWhom(command)}${asksOwners && command.reason ? `: ${command.reason}` : ""}`;
  const takeover = { keys: 0, asked: [] as string[], unaskable: [] as string[] };
  for (const { key: name, epoch, version } of command.keys) {
    const key = tx.store.keys.byName.get(name);
    if (key?.epoch !== epoch || !isRemovable(tx, key, version)) continue;
    if (mayPassOn(tx, isOrphaned(tx.store, key))) {
      removeKey(tx, key, EventKind.keyRemoved, `key ${name} is removed${how}`);
      takeover.keys++;
    } else if (tx.store.nodes.get(key.owner)?.r.handsOverKeys) {
      askForRemoval(tx, key, command.requestedBy);
      takeover.asked.push(name);
    } else takeover.unaskable.push(name);
  }
  return { takeover };
}
