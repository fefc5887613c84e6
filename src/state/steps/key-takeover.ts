/**
 * The resume keys of an incarnation that has ended. A few move in the entry that ends it. Many would hold up every other client,
 * so the leader names them slice by slice in MoveKeys. A server that claims such a key does not wait for its slice.
 */
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { grantWaitLeftMs } from "../rules/grant-wait.js";
import type { Store } from "../store.js";
import type { FailoverRow, NodeRow } from "../tables/records.js";
import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";
import { countKey, keyOperations, transferKey, transferOf } from "./key-operations.js";
import { isOrphaned, moveKey } from "./key-rows.js";
import { keyCandidates, placeKey } from "./placement.js";

/** The keys that have an heir, or whose timeout has yet to start. Their order differs between members. */
function* waitingKeys(store: Store, node: NodeRow): Generator<KeyRow> {
  const hasHeir = node.up || keyCandidates(store, node).length > 0;
  for (const key of store.keys.ofOwner(node.r.name))
    if (isOrphaned(store, key) && (hasHeir || (key.timeoutMs !== 0 && key.deadlineMs === 0))) yield key;
}

export function hasKeysWaiting(tx: Tx, node: NodeRow): boolean {
  return tx.has("orderedKeys") && !waitingKeys(tx.store, node).next().done;
}

/** Moves the node's keys now if one entry can, and returns how many have gone to heirs. Their names are added to `heirs`. */
export function reownKeys(tx: Tx, node: NodeRow, heirs: Set<string>): number {
  const keys = tx.store.keys.ofOwner(node.r.name);
  if (keys.size === 0 || keys.size > limits.keysPerEntryMax) return 0;
  const moved = bequeath(
    tx,
    node,
    [...keys].sort((a, b) => (a.key < b.key ? -1 : 1)),
  );
  for (const heir of moved) heirs.add(heir.r.name);
  return moved.length;
}

/**
 * Each orphaned key goes where an operator wants it, or to the node's next incarnation, or to a peer. Returns the heir of each
 * that went in one of the last two ways. Without any heir its timeout starts. Large states end the slice early.
 */
export function bequeath(tx: Tx, node: NodeRow, keys: readonly KeyRow[]): NodeRow[] {
  const { store } = tx;
  const operations = keyOperations(store);
  const candidates = keyCandidates(store, node);
  const heirs: NodeRow[] = [];
  let bytes = 0;
  for (const key of keys) {
    if (bytes >= limits.keyBytesPerEntry) break;
    if (key.owner !== node.r.name || !isOrphaned(store, key)) continue;
    bytes += store.effects
      .ofKey(key.key)
      .reduce((sum, { r }) => sum + r.description.length, key.state.length);
    const transfer = transferOf(store, operations, key);
    const heir = node.up ? node : placeKey(candidates, key);
    if (transfer !== null) transferKey(tx, key, transfer);
    else if (heir === null) startTimeout(tx, key);
    else {
      moveKey(tx, key, heir);
      heirs.push(heir);
    }
  }
  return heirs;
}

function startTimeout(tx: Tx, key: KeyRow): void {
  if (key.timeoutMs === 0 || key.deadlineMs !== 0) return;
  key.deadlineMs = tx.nowMs + grantWaitLeftMs(tx.store.cluster.r, "keys", tx.nowMs) + key.timeoutMs;
  key.changedRevision = tx.revision;
  tx.store.deadlines.schedule(key, key.deadlineMs);
  // This puts it last among its owner's keys, so the next slice need not pass it.
  tx.store.keys.setOwner(key, key.owner, key.ownerIncarnation);
  tx.store.touch(key);
}

/** Records the keys that have moved at once, and begins the slices for those that wait. */
export function noteKeyTakeover(tx: Tx, node: NodeRow, failover: FailoverRow, moved: number): void {
  if (tx.has("orderedKeys")) failover.r.keys = moved;
  if (!hasKeysWaiting(tx, node)) return;
  node.r.keyTakeoverId = failover.r.id;
  tx.store.keyTakeovers.add(node);
  tx.store.touch(node);
}

/** A key of `node` has gone to `heir` after the entry that ended its incarnation. */
export function countInTakeover(tx: Tx, node: NodeRow, heir: NodeRow): void {
  countKey(tx, node.r.keyTakeoverId, heir);
}

export function endKeyTakeover(tx: Tx, node: NodeRow): void {
  if (node.r.keyTakeoverId === 0) return;
  node.r.keyTakeoverId = 0;
  tx.store.keyTakeovers.delete(node);
  tx.store.touch(node);
}

/** What the leader proposes as long as keys wait: one slice, however many servers have died. It is no larger than a window. */
export function keyTakeoverCommands(store: Store): v1.ICommand[] {
  const [node] = [...store.keyTakeovers].sort((a, b) => a.r.keyTakeoverId - b.r.keyTakeoverId);
  if (node === undefined) return [];
  const keys: string[] = [];
  let bytes = 0;
  for (const { key, state } of waitingKeys(store, node)) {
    bytes += state.length;
    if (keys.push(key) === limits.keysPerEntryMax || bytes >= limits.logWindowBytes) break;
  }
  return [{ moveKeys: { node: node.r.name, keys } }];
}
