import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";

type Records = Pick<StateView, "failovers" | "operations">;

/**
 * The failover records as operators see them. A stored record names one former owner, but a transfer may take sessions from
 * several. Its operation lists them, and `from` here names them all, separated by commas.
 */
export function failoversOf(state: Records) {
  const operations = new Map([...state.operations()].map((operation) => [operation.id, operation]));
  return [...state.failovers()].map((record) => {
    const owners = ownersOf(operations.get(record.operationId)?.items ?? []);
    return { ...record, from: owners.join(",") || record.from };
  });
}

/** An owner that has kept its sessions is no former owner. Until a session has moved, the plan is all there is to show. */
function ownersOf(items: readonly v1.IOperationItem[]): string[] {
  const moved = items.filter(({ state }) => state === "moved");
  return [...new Set((moved.length > 0 ? moved : items).map(({ from }) => from ?? ""))].sort();
}
