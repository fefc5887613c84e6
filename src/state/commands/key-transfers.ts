/** The commands by which resume keys change hands without a claim. */
import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { inOrder, keyFence } from "../steps/key-fence.js";
import { keyOperations, transferKey, transferOf } from "../steps/key-operations.js";
import { removeIfAsked } from "../steps/key-removal.js";
import { isOrphaned, keyEvent, moveKey, removeKey } from "../steps/key-rows.js";
import { bequeath, countInTakeover, endKeyTakeover, hasKeysWaiting } from "../steps/key-takeover.js";
import { isPeerOf, keyCandidates, placeKey } from "../steps/placement.js";
import type { NodeRow } from "../tables/records.js";
import type { KeyRow } from "../tables/resume-keys.js";
import { fail, type Tx } from "../tx.js";

function named(tx: Tx, keys: readonly string[]): KeyRow[] {
  return [...new Set(keys)].flatMap((key) => tx.store.keys.byName.get(key) ?? []);
}

/** Asks owners for keys. It changes nothing, so the leader repeats it for an owner that may have missed the event. */
export function recallKeys(tx: Tx, command: Decoded<v1.IRecallKeys>): v1.ICommandResult {
  const operations = keyOperations(tx.store);
  for (const key of named(tx, command.keys)) {
    const id = transferOf(tx.store, operations, key)?.operation.r.id;
    if (id !== undefined)
      tx.emit(
        EventKind.keyRecalled,
        key.owner,
        `key ${key.key} is recalled by operation ${id}`,
        keyEvent(tx, key),
      );
  }
  return {};
}

/** The owner's consent to a transfer, a claim or a removal. */
export function handOverKey(tx: Tx, command: Decoded<v1.IHandOverKey>): v1.ICommandResult {
  const found = keyFence(tx, command.key, command.node, command.nodeIncarnation, command.epoch);
  return "error" in found ? found : inOrder(tx, found.row, command, handOver, handOver);
}

function handOver(tx: Tx, key: KeyRow, { to }: Decoded<v1.IHandOverKey>): v1.ICommandResult {
  if (removeIfAsked(tx, key)) return { key: { key: key.key } };
  const transfer = transferOf(tx.store, keyOperations(tx.store), key);
  const next = transfer === null ? nextOwner(tx, key, to) : null;
  if (transfer !== null) transferKey(tx, key, transfer);
  else if (next !== null) moveKey(tx, key, next);
  else return fail(ErrorCode.NO_CHANGE, `no transfer waits for resume key "${key.key}"`);
  return { key: { key: key.key, owner: key.owner, epoch: key.epoch } };
}

/** The peer that has asked for the key, or else the one to which its owner offers it. */
function nextOwner(tx: Tx, key: KeyRow, to: string): NodeRow | null {
  const owner = tx.store.nodes.get(key.owner) as NodeRow;
  const claimant = tx.store.nodes.get(key.recalledBy);
  if (claimant?.up && isPeerOf(claimant.r, owner.r)) return claimant;
  if (!tx.has("offeredKeys")) return null;
  const candidates = keyCandidates(tx.store, owner);
  if (owner.r.leaving) return placeKey(candidates, key);
  // A server that has no function for an alarm has to be able to pass it on.
  if (key.placed && key.alarmMs === 0) return null;
  return candidates.find(({ name, node }) => name === to && !node.r.draining)?.node ?? null;
}

/** One slice of a dead server's keys. A key that has been claimed meanwhile is passed over. */
export function moveKeys(tx: Tx, command: Decoded<v1.IMoveKeys>): v1.ICommandResult {
  const node = tx.store.nodes.get(command.node);
  if (node === undefined)
    return fail(ErrorCode.UNKNOWN_NODE, `no file node named "${command.node}" is registered`);
  const keys = named(tx, command.keys).filter(
    (key) => key.owner === command.node && isOrphaned(tx.store, key),
  );
  if (command.drop)
    for (const key of keys)
      removeKey(tx, key, EventKind.keyExpired, `key ${key.key} is removed with ${key.owner}`);
  else for (const heir of bequeath(tx, node, keys)) countInTakeover(tx, node, heir);
  if (!hasKeysWaiting(tx, node)) endKeyTakeover(tx, node);
  return { takeover: { keys: keys.length } };
}
