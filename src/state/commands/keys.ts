import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { own } from "../ids.js";
import { dropEffect, tellOwner } from "../steps/effect-rows.js";
import { checkNode } from "../steps/fence.js";
import { keyFence } from "../steps/key-fence.js";
import { KeyRow } from "../tables/resume-keys.js";
import { fail, failed, type Tx } from "../tx.js";
import { bytesProblem, keyProblem } from "../validate.js";

/**
 * A file server takes a resume key: a new one, one whose owner is dead, or, naming its epoch, one that its owner gives up.
 * A key that exists keeps its state: the new owner reads it in the response.
 */
export function claimKey(tx: Tx, command: Decoded<v1.IClaimKey>): v1.ICommandResult {
  const node = command.node;
  const incarnation = command.nodeIncarnation;
  const rejected = checkNode(tx, node, incarnation);
  if (rejected !== null) return failed(rejected);
  const key = command.key;
  const problem = keyProblem(key) ?? bytesProblem("state", command.state, limits.keyStateBytesMax);
  if (problem !== null) return problem;
  const row = tx.store.keys.byName.get(key);
  if (row === undefined) return create(tx, command, key);
  if (row.owner === node && row.ownerIncarnation === incarnation)
    return { key: row.toRecord(), repeated: true };
  const owner = tx.store.nodes.get(row.owner);
  const orphaned = !owner?.up || owner.r.incarnation !== row.ownerIncarnation;
  const expected = command.expectEpoch;
  const allowed = expected === 0 ? orphaned : expected === row.epoch;
  if (!allowed)
    return fail(
      expected === 0 ? ErrorCode.NOT_OWNER : ErrorCode.STALE_EPOCH,
      `resume key "${key}" is owned by ${row.owner} at epoch ${row.epoch}`,
      { owner: tx.store.address(row.owner), epoch: row.epoch },
    );
  return take(tx, row, node, incarnation);
}

function create(tx: Tx, command: Decoded<v1.IClaimKey>, key: string): v1.ICommandResult {
  if (command.expectEpoch) return fail(ErrorCode.UNKNOWN_KEY, `no resume key "${key}" is known`);
  if (tx.store.keys.byName.size >= limits.keysMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `the cluster has ${limits.keysMax} resume keys, which is the limit`,
    );
  const row = new KeyRow(key, own(command.state));
  row.owner = command.node;
  row.ownerIncarnation = command.nodeIncarnation;
  row.epoch = 1;
  row.version = 1;
  row.timeoutMs = command.timeoutMs;
  row.changedRevision = tx.revision;
  tx.store.keys.add(row);
  tx.store.touch(row);
  tx.emit(EventKind.keyClaimed, "", `key ${key} claimed by ${row.owner}`);
  return { key: row.toRecord() };
}

function take(tx: Tx, row: KeyRow, node: string, incarnation: number): v1.ICommandResult {
  const from = row.owner;
  tx.store.keys.setOwner(row, node, incarnation);
  row.epoch++;
  row.deadlineMs = 0;
  row.changedRevision = tx.revision;
  tx.store.touch(row);
  for (const effect of tx.store.effects.ofKey(row.key)) {
    tx.store.effects.setOwner(effect, node, incarnation);
    effect.r.handedOver++;
    tx.store.touch(effect);
    tellOwner(tx, effect);
  }
  tx.emit(EventKind.keyMoved, from, `key ${row.key} moved from ${from} to ${node}`, { key: row.toRecord() });
  return { key: row.toRecord() };
}

/** Replaces the state under a resume key. The hottest command: no event, and the response does not carry the state back. */
export function storeKey(tx: Tx, command: Decoded<v1.IStoreKey>): v1.ICommandResult {
  const key = command.key;
  const found = keyFence(tx, key, command.node, command.nodeIncarnation, command.epoch);
  if ("error" in found) return found;
  const { row } = found;
  const problem = bytesProblem("state", command.state, limits.keyStateBytesMax);
  if (problem !== null) return problem;
  const expected = command.expectVersion;
  if (expected !== 0 && expected !== row.version)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `resume key "${key}" is at version ${row.version}, not ${expected}`,
    );
  row.state = own(command.state);
  row.version++;
  row.changedRevision = tx.revision;
  tx.store.touch(row);
  return {
    key: { key, epoch: row.epoch, version: row.version, owner: row.owner, changedRevision: tx.revision },
  };
}

/** The owner needs a key no more. */
export function releaseKey(tx: Tx, command: Decoded<v1.IReleaseKey>): v1.ICommandResult {
  const key = command.key;
  const found = keyFence(tx, key, command.node, command.nodeIncarnation, command.epoch);
  if ("error" in found) return found;
  const open = tx.store.effects.ofKey(key)[0];
  if (open !== undefined)
    return fail(ErrorCode.PRECONDITION_FAILED, `effect ${open.r.id} under the key has no outcome yet`);
  tx.store.keys.remove(found.row);
  tx.store.drop(found.row);
  tx.emit(EventKind.keyReleased, "", `key ${key} released by ${found.row.owner}`);
  return {};
}

/** No server took over an orphaned key in time. Names epoch and deadline: a claim that was committed first wins. */
export function expireKey(tx: Tx, command: Decoded<v1.IExpireKey>): v1.ICommandResult {
  const row = tx.store.keys.byName.get(command.key);
  if (row === undefined) return fail(ErrorCode.UNKNOWN_KEY, `no resume key "${command.key}" is known`);
  const same = row.epoch === command.epoch && row.deadlineMs === command.deadlineMs;
  if (!same || row.deadlineMs === 0 || tx.nowMs < row.deadlineMs)
    return fail(ErrorCode.NO_CHANGE, `resume key "${row.key}" was claimed, or is not due yet`);
  for (const effect of tx.store.effects.ofKey(row.key)) dropEffect(tx, effect);
  tx.store.keys.remove(row);
  tx.store.drop(row);
  tx.emit(EventKind.keyExpired, "", `key ${row.key} expired; ${row.owner} is gone`);
  return {};
}
