import type { v1 } from "../../wire/index.js";
import { idOf } from "../ids.js";
import type { NodeRow, OperationRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { BULK_CLOSES } from "./bulk-close.js";

/** Notes how far one item of an operation has come. Nothing is noted for an unknown operation. */
export function noteItem(
  tx: Tx,
  operationId: string,
  sessionId: number,
  state: "waiting" | "frozen" | "moved" | "failed",
  more: Partial<v1.IOperationItem> = {},
): void {
  const operation = tx.store.operations.get(operationId);
  if (operation === undefined) return;
  const handleId = idOf(more.handleId);
  const items = operation.r.items;
  const at = items.findIndex(
    (item) => item.sessionId === sessionId && (handleId === "" || idOf(item.handleId) === handleId),
  );
  const item = items[at];
  if (item === undefined) return;
  operation.r.items = items.with(at, { ...item, ...more, state });
  tx.store.touch(operation);
}

export function waitsFor({ r }: OperationRow, node: NodeRow): boolean {
  return (
    r.state === "running" && r.items.some(({ from, state }) => from === node.r.name && state !== "moved")
  );
}

/**
 * Records a revocation in each forced operation that waits for the node. The counts are taken now: the operation may end
 * before the node is declared down, if the owner releases a session with the rest of its lease.
 */
export function noteRevokedOwner(tx: Tx, node: NodeRow): void {
  for (const operation of tx.store.operations.values()) {
    const { r } = operation;
    if (!r.listsRevokedOwners || !waitsFor(operation, node)) continue;
    r.revokedOwners = [...r.revokedOwners, revokedOwner(tx, node)];
    tx.store.touch(operation);
  }
}

function revokedOwner({ store }: Tx, { r: { name, revokedFor } }: NodeRow): v1.IRevokedOwner {
  const sessions = [...store.sessions.ofOwner(name)];
  const closed = sessions
    .filter(({ fragile }) => fragile > 0)
    .flatMap(({ handles }) => [...handles])
    .filter((handle) => handle.isOpen && !BULK_CLOSES.lost.survives(store, handle));
  return {
    node: name,
    cause: revokedFor,
    sessions: sessions.filter(({ r }) => r.replacedBy === 0).length,
    keys: store.keys.ofOwner(name).size,
    closedHandles: closed.length,
    releasedLocks: closed.reduce((sum, { locks }) => sum + locks.size, 0),
  };
}
