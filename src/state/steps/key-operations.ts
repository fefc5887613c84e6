/** What an operator's transfer means for a resume key. */
import type { v1 } from "../../wire/index.js";
import { isInItem, movesKeys } from "../rules/key-items.js";
import type { Store } from "../store.js";
import type { NodeRow, OperationRow } from "../tables/records.js";
import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";
import { moveKey } from "./key-rows.js";
import { isPeerOf, keyCandidates, placeKey } from "./placement.js";

/** The running operations that move keys, oldest first. Each has one item. */
export function keyOperations({ operations }: Store): OperationRow[] {
  return [...operations.values()]
    .filter(({ r }) => r.state === "running" && r.items.some(movesKeys))
    .sort((a, b) => a.r.failoverId - b.r.failoverId);
}

/** A key's way under an operation. */
export interface KeyTransfer {
  readonly operation: OperationRow;
  readonly to: NodeRow;
}

/** Null: none of these operations moves the key, or its target cannot take it. */
export function transferOf(
  store: Store,
  operations: readonly OperationRow[],
  key: KeyRow,
): KeyTransfer | null {
  const owner = store.nodes.get(key.owner);
  for (const operation of operations) {
    const [item = {}] = operation.r.items;
    if (owner === undefined || !isInItem(key, item)) continue;
    const to = item.to ? store.nodes.get(item.to) : placeKey(keyCandidates(store, owner), key);
    if (to?.up && !to.r.callsOnly && isPeerOf(to.r, owner.r)) return { operation, to };
  }
  return null;
}

/** Moves the key, and counts it in the records of its operation. */
export function transferKey(tx: Tx, key: KeyRow, { operation, to }: KeyTransfer): void {
  moveKey(tx, key, to);
  const [item = {}] = operation.r.items;
  key.placed = Boolean(item.to) && tx.has("keyLifetimes");
  const moved: v1.IOperationItem = item.key ? { state: "moved", epochAfter: key.epoch } : {};
  operation.r.items = [{ ...item, ...moved, keysMoved: (item.keysMoved ?? 0) + 1 }];
  tx.store.touch(operation);
  countKey(tx, operation.r.failoverId, to);
}

/** Counts a moved key in the record of a failover or transfer, if that is still kept. */
export function countKey(tx: Tx, failoverId: number, to: NodeRow): void {
  const failover = tx.store.failovers.get(failoverId);
  if (failover === undefined) return;
  const { r } = failover;
  r.keys++;
  if (!r.to.includes(to.r.name)) r.to = [...r.to, to.r.name].sort();
  tx.store.touch(failover);
}
