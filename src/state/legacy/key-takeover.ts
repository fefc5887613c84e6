/** Below cluster version 13, all resume keys of a node change hands in one entry, and their effects follow separately. */
import { EventKind } from "../events.js";
import { keyCandidates, placeText } from "../steps/placement.js";
import type { NodeRow } from "../tables/records.js";
import type { Tx } from "../tx.js";

export function reownKeysAtOnce(tx: Tx, node: NodeRow, heir: NodeRow | null, to: Set<string>): number {
  const keys = tx.store.keys.ofOwner(node.r.name);
  if (keys.size === 0) return 0;
  const candidates = heir === null ? keyCandidates(tx.store, node) : [];
  let moved = 0;
  for (const key of [...keys].sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const target = heir ?? placeText(candidates, key.key);
    if (target === null) {
      key.deadlineMs = key.timeoutMs === 0 ? 0 : tx.nowMs + key.timeoutMs;
      if (key.deadlineMs !== 0) tx.store.deadlines.schedule(key, key.deadlineMs);
    } else {
      moved++;
      to.add(target.r.name);
      tx.store.keys.setOwner(key, target.r.name, target.r.incarnation);
      key.epoch++;
      key.deadlineMs = 0;
      tx.emit(EventKind.keyMoved, target.r.name, `key ${key.key} moved from ${node.r.name}`, {
        key: key.toRecord(),
      });
    }
    key.changedRevision = tx.revision;
    tx.store.touch(key);
  }
  return moved;
}
