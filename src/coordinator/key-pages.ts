import type { View } from "../access/views.js";
import { groupOf, type StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { unresolvedKeys } from "./key-checks.js";

/** Keys examined between two yields to the event loop. */
const SLICE = 20_000;
/** A page ends before its states exceed this. */
const STATE_BYTES_MAX = 1024 * 1024;

/** One page of the resume keys that the caller may see. Keys are unordered in the state, so each is examined. */
export async function keyPage(
  state: StateView,
  query: v1.IKeysQuery,
  view: View,
  pause: () => Promise<void>,
): Promise<{ keys: v1.IResumeKeyRecord[]; nextKey: string }> {
  const size = Math.min(query.limit || limits.pageMax, limits.pageMax);
  const [prefix, after] = [query.prefix ?? "", query.after ?? ""];
  const isWanted = (node: v1.INodeRecord) =>
    view.hasKeysOf(node.name) && (typeof query.group !== "string" || groupOf(node) === query.group);
  const owners = new Set([...state.nodes()].filter(isWanted).map(({ name }) => name));
  const only = query.unresolved ? unresolvedKeys(state) : undefined;
  let names = new Set<string>();
  /** Names after this one cannot be on the page. */
  let last: string | undefined;
  let examined = 0;
  for (const { key, owner } of state.keyHeads(query.node ?? "")) {
    if (++examined % SLICE === 0) await pause();
    if (only?.has(key) === false) continue;
    if (key <= after || (last !== undefined && key > last) || !key.startsWith(prefix) || !owners.has(owner))
      continue;
    if (names.add(key).size <= 2 * size) continue;
    const first = [...names].sort().slice(0, size + 1);
    [names, last] = [new Set(first), first.at(-1)];
  }
  const sorted = [...names].sort();
  const keys: v1.IResumeKeyRecord[] = [];
  let [taken, bytes] = [0, 0];
  while (taken < Math.min(size, sorted.length) && bytes < STATE_BYTES_MAX) {
    const record = state.key(sorted[taken++] ?? "");
    if (record === undefined || !owners.has(record.owner ?? "")) continue;
    keys.push(query.withState ? record : { ...record, state: null });
    if (query.withState) bytes += record.state?.length ?? 0;
  }
  return { keys, nextKey: taken < sorted.length ? (sorted[taken - 1] ?? "") : "" };
}
