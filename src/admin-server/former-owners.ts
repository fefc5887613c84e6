import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";

type Records = Pick<StateView, "failovers" | "operations">;

/**
 * The failover records as operators see them. A stored record names one former owner, but a transfer may take sessions from
 * several. Its operation lists them, and `from` here names them all, separated by commas. The operation also tells who asked
 * for it, which key it moved, and what it closed.
 */
export function failoversOf(state: Records) {
  const operations = new Map([...state.operations()].map((operation) => [operation.id, operation]));
  return [...state.failovers()].map((record) => {
    const { items = [], requestedBy = "" } = operations.get(record.operationId) ?? {};
    const moved = items.filter(({ state }) => state === "moved");
    return {
      ...record,
      // An owner that has kept its sessions is no former owner. Until a session has moved, the plan is all there is to show.
      from: ownersOf(moved.length > 0 ? moved : items).join(",") || record.from,
      requestedBy,
      key: items[0]?.key ?? "",
      handlesClosed: moved.reduce((sum, { fragileHandles }) => sum + (fragileHandles ?? 0), 0),
    };
  });
}

function ownersOf(items: readonly v1.IOperationItem[]): string[] {
  return [...new Set(items.map(({ from }) => from ?? ""))].sort();
}
