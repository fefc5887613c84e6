import type { View } from "../access/views.js";
import { groupOf, type KeyHead, type StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { unresolvedKeys } from "./key-checks.js";

/** A page of movable keys ends after so many others, also if it is empty then. */
const SKIPPED_MAX = 20_000;
/** A page ends before its states exceed this. */
const STATE_BYTES_MAX = 1024 * 1024;

/** One page of the resume keys that the caller may see. */
export function keyPage(
  state: StateView,
  query: v1.IKeysQuery,
  view: View,
): { keys: v1.IResumeKeyRecord[]; nextKey: string } {
  const size = Math.min(query.limit || limits.pageMax, limits.pageMax);
  const [prefix, after] = [query.prefix ?? "", query.after ?? ""];
  const isWanted = (node: v1.INodeRecord) =>
    (!query.node || node.name === query.node) &&
    view.hasKeysOf(node.name) &&
    (typeof query.group !== "string" || groupOf(node) === query.group);
  const owners = [...state.nodes()].filter(isWanted).map(({ name }) => name);
  const from = after < prefix ? prefix : after;
  const heads = query.unresolved ? unresolvedFrom(state, owners, from) : state.keysInOrder(owners, from);
  const keys: v1.IResumeKeyRecord[] = [];
  let [last, bytes, skipped] = ["", 0, 0];
  for (const { key, placed, oneRequest } of heads) {
    if (key === after) continue;
    if (!key.startsWith(prefix)) break;
    if (keys.length === size || bytes >= STATE_BYTES_MAX || skipped === SKIPPED_MAX)
      return { keys, nextKey: last };
    last = key;
    const record = query.movable && (placed || oneRequest) ? undefined : state.key(key);
    if (record === undefined) skipped++;
    else keys.push(query.withState ? record : { ...record, state: null });
    if (query.withState) bytes += record?.state?.length ?? 0;
  }
  return { keys, nextKey: "" };
}

function unresolvedFrom(state: StateView, owners: readonly string[], from: string): KeyHead[] {
  return [...unresolvedKeys(state)]
    .filter((key) => key >= from)
    .sort()
    .flatMap((key) => (state.key(key) as KeyHead | undefined) ?? [])
    .filter(({ owner }) => owners.includes(owner));
}
