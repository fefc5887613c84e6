import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { keyEndMs } from "../../wire/key-end.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { own } from "../ids.js";
import { addEffect } from "../steps/effect-rows.js";
import { checkNode } from "../steps/fence.js";
import { outsiderProblem } from "../steps/groups.js";
import { restartTtl } from "../steps/key-expiry.js";
import { inOrder, keyFence, overtaken } from "../steps/key-fence.js";
import { isOrphaned, keyEvent, moveKey, noteSequence, removeKey } from "../steps/key-rows.js";
import { countInTakeover } from "../steps/key-takeover.js";
import { groupOf, keyCandidates, placeText } from "../steps/placement.js";
import { nextKeyEpoch } from "../steps/tokens.js";
import type { NodeRow } from "../tables/records.js";
import { KeyRow } from "../tables/resume-keys.js";
import { fail, failed, type Tx } from "../tx.js";
import { bytesProblem, keyProblem, type Problem } from "../validate.js";

const RECALL_POLL_MS = 100;

/**
 * A file server takes a resume key: a new one, or one of its group whose owner is dead. By naming the epoch it asks a living owner.
 * A key that exists keeps its state: the new owner reads it in the response.
 */
export function claimKey(tx: Tx, command: Decoded<v1.IClaimKey>): v1.ICommandResult {
  const node = command.node;
  const incarnation = command.nodeIncarnation;
  const rejected = checkNode(tx, node, incarnation);
  if (rejected !== null) return failed(rejected);
  const key = command.key;
  const hasLifetimes = tx.has("keyLifetimes");
  const problem =
    keyProblem(key) ??
    bytesProblem("state", command.state, limits.keyStateBytesMax) ??
    (hasLifetimes ? bytesProblem("intent", command.intent, limits.keyStateBytesMax) : null);
  if (problem !== null) return problem;
  const row = tx.store.keys.byName.get(key);
  const claimant = tx.store.nodes.get(node) as NodeRow;
  const owner = tx.store.nodes.get(row?.owner ?? node) ?? claimant;
  // A key that the claimant's group had before its name was another group's stays with it.
  const isOwn = row !== undefined && groupOf(owner.r) === groupOf(claimant.r);
  const closed = command.outsider && !isOwn ? outsiderProblem(tx, key) : null;
  if (closed !== null) return closed;
  if (tx.has("orderedKeys") && command.deniedGroups.includes(groupOf(owner.r)))
    return fail(ErrorCode.PERMISSION_DENIED, `resume key "${key}" is of a group that ${node} is not in`);
  const latest = claimant.r.keySequence;
  noteSequence(tx, claimant, command.sequence);
  if (hasLifetimes && groupOf(owner.r) !== groupOf(claimant.r))
    return fail(ErrorCode.PERMISSION_DENIED, `resume key "${key}" is of a group that ${node} is not in`, {
      next: "all groups share one name space: begin each key with the name of its group",
    });
  if (row?.owner === node && row.ownerIncarnation === incarnation)
    return inOrder(tx, row, command, owned, owned);
  // The key that would remember this server's later commands is gone, or another's.
  if (command.sequence !== 0 && command.sequence <= latest) return overtaken(key, command.sequence, latest);
  const elsewhere = command.despiteDrain && tx.has("passingKeys") ? null : drainedTo(tx, claimant, key, row);
  if (elsewhere !== null) return elsewhere;
  if (row === undefined) return create(tx, command, key);
  const orphaned = isOrphaned(tx.store, row);
  const expected = command.expectEpoch;
  const allowed = expected === 0 ? orphaned : expected === row.epoch;
  if (!allowed) {
    const rejection = fail(
      expected === 0 ? ErrorCode.NOT_OWNER : ErrorCode.STALE_EPOCH,
      `resume key "${key}" is owned by ${row.owner} at epoch ${row.epoch}`,
      { owner: tx.store.address(row.owner), epoch: row.epoch },
    );
    if (!hasLifetimes) return rejection;
    // A peer can then give a stored response, and sees whether the owner is at work.
    const effects = tx.store.effects.ofKey(key).map(({ r }) => ({ id: r.id }));
    return { ...rejection, key: row.toRecord(), effects };
  }
  if (hasLifetimes && !orphaned) return recall(tx, row, owner, claimant);
  moveKey(tx, row, claimant);
  if (orphaned) countInTakeover(tx, owner, claimant);
  return granted(tx, row, command);
}

function owned(tx: Tx, row: KeyRow, command: Decoded<v1.IClaimKey>): v1.ICommandResult {
  return { ...granted(tx, row, command), repeated: true };
}

/** Gives the claimant's key its time to live, and responds with all that the claimant needs to serve it. */
function granted(
  tx: Tx,
  row: KeyRow,
  { ttlMs, renews, intent, sequence }: Decoded<v1.IClaimKey>,
): v1.ICommandResult {
  if (!tx.has("keyLifetimes")) return { key: row.toRecord() };
  if (ttlMs !== 0 && row.provisional) {
    row.provisional = false;
    tx.store.touch(row);
  }
  if (renews || (ttlMs !== 0 && ttlMs !== row.ttlMs)) {
    row.ttlMs = ttlMs || row.ttlMs;
    restartTtl(tx, row);
  }
  const result = { key: row.toRecord(), begunEffectId: 0, effects: [] as v1.IEffectRecord[] };
  for (const { r } of tx.store.effects.ofKey(row.key)) {
    const isOfThisClaim = sequence ? r.request?.sequence === sequence : r.begunRevision === tx.revision;
    if (intent.length > 0 && isOfThisClaim && r.handedOver === 0) result.begunEffectId = r.id;
    else result.effects.push({ ...r });
  }
  return result;
}

/** A living owner may be inside an effect, so only its HandOverKey moves the key. */
function recall(tx: Tx, row: KeyRow, owner: NodeRow, claimant: NodeRow): v1.ICommandResult {
  const extras = { owner: tx.store.address(row.owner), epoch: row.epoch };
  if (!owner.r.handsOverKeys)
    return fail(
      ErrorCode.NOT_OWNER,
      `${row.owner} owns resume key "${row.key}", and cannot be asked for it`,
      {
        ...extras,
        next: `give ${row.owner} the option onRecall, or register it with hands_over_keys`,
      },
    );
  row.recalledBy = claimant.r.name;
  tx.store.touch(row);
  const text = `key ${row.key} is recalled by ${row.recalledBy}`;
  tx.emit(EventKind.keyRecalled, row.owner, text, keyEvent(tx, row));
  return fail(ErrorCode.FROZEN, `${row.owner} was asked for resume key "${row.key}"`, {
    ...extras,
    retryAfterMs: RECALL_POLL_MS,
  });
}

/** A server that drains or leaves gets no further keys while another can serve them: the client is sent there. */
function drainedTo(tx: Tx, claimant: NodeRow, key: string, row: KeyRow | undefined): Problem {
  const { draining, leaving } = claimant.r;
  if (!(draining || leaving) || !tx.has("orderedKeys") || (row && !isOrphaned(tx.store, row))) return null;
  const peer = placeText(keyCandidates(tx.store, claimant), key);
  if (peer === null) return null;
  return fail(
    ErrorCode.NOT_OWNER,
    `${claimant.r.name} is ${draining ? "draining" : "leaving"}; ${peer.r.name} takes new resume keys`,
    {
      owner: tx.store.address(peer.r.name),
    },
  );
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
  row.epoch = nextKeyEpoch(tx, 0);
  if (tx.has("orderedKeys")) {
    row.ownedRevision = tx.revision;
    row.sequence = command.sequence;
  }
  row.version = 1;
  row.timeoutMs = command.timeoutMs;
  row.changedRevision = tx.revision;
  if (tx.has("passingKeys")) {
    row.oneRequest = command.oneRequest;
    row.provisional = command.idleMs !== 0 && row.state.length === 0;
    if (row.provisional) row.ttlMs = command.idleMs;
    restartTtl(tx, row);
  }
  tx.store.keys.add(row);
  tx.store.touch(row);
  tx.emit(EventKind.keyClaimed, "", `key ${key} claimed by ${row.owner}`, keyEvent(tx, row));
  if (command.intent.length > 0 && tx.has("keyLifetimes"))
    addEffect(tx, {
      kind: v1.EffectKind.EFFECT_FOREIGN,
      owner: row.owner,
      ownerIncarnation: row.ownerIncarnation,
      key,
      description: command.intent,
      request: command.sequence ? { sequence: command.sequence } : null,
    });
  return granted(tx, row, command);
}

/** Replaces the state under a resume key. The hottest command: no event, and the response does not carry the state back. */
export function storeKey(tx: Tx, command: Decoded<v1.IStoreKey>): v1.ICommandResult {
  const found = keyFence(tx, command.key, command.node, command.nodeIncarnation, command.epoch);
  return "error" in found ? found : inOrder(tx, found.row, command, store, stored);
}

function store(tx: Tx, row: KeyRow, command: Decoded<v1.IStoreKey>): v1.ICommandResult {
  const problem = bytesProblem("state", command.state, limits.keyStateBytesMax);
  if (problem !== null) return problem;
  const expected = command.expectVersion;
  if (expected !== 0 && expected !== row.version)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `resume key "${row.key}" is at version ${row.version}, not ${expected}`,
    );
  row.state = own(command.state);
  row.version++;
  if (row.provisional) {
    row.provisional = false;
    row.ttlMs = row.expiresMs = 0;
  }
  row.changedRevision = tx.revision;
  tx.store.touch(row);
  restartTtl(tx, row);
  return stored(tx, row);
}

function stored(_tx: Tx, { key, epoch, version, owner, changedRevision }: KeyRow): v1.ICommandResult {
  return { key: { key, epoch, version, owner, changedRevision } };
}

/** The owner needs a key no more. */
export function releaseKey(tx: Tx, command: Decoded<v1.IReleaseKey>): v1.ICommandResult {
  const found = keyFence(tx, command.key, command.node, command.nodeIncarnation, command.epoch);
  return "error" in found ? found : inOrder(tx, found.row, command, release, release);
}

function release(tx: Tx, row: KeyRow): v1.ICommandResult {
  const open = tx.store.effects.ofKey(row.key)[0];
  if (open !== undefined)
    return fail(ErrorCode.PRECONDITION_FAILED, `effect ${open.r.id} under the key has no outcome yet`);
  removeKey(tx, row, EventKind.keyReleased, `key ${row.key} released by ${row.owner}`);
  return {};
}

/** A key's time is over. The command names epoch and deadline, so a claim or a change that was committed first wins. */
export function expireKey(tx: Tx, command: Decoded<v1.IExpireKey>): v1.ICommandResult {
  const row = tx.store.keys.byName.get(command.key);
  if (row === undefined) return fail(ErrorCode.UNKNOWN_KEY, `no resume key "${command.key}" is known`);
  const same = row.epoch === command.epoch && keyEndMs(row) === command.deadlineMs;
  if (!same || tx.nowMs < command.deadlineMs)
    return fail(ErrorCode.NO_CHANGE, `resume key "${row.key}" was claimed, or is not due yet`);
  // An orphan's end is a loss that operators are shown. The end of a time to live is routine, as a release is.
  if (row.deadlineMs === command.deadlineMs)
    removeKey(tx, row, EventKind.keyExpired, `key ${row.key} expired; ${row.owner} is gone`);
  else removeKey(tx, row, EventKind.keyReleased, `key ${row.key} expired; its time to live is over`);
  return {};
}
