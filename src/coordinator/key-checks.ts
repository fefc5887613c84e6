/** What a coordinator checks about resume keys outside the log. */
import { groupOf, type StateView } from "../state/index.js";
import { CLUSTER, type Condition, conditionIf } from "../wire/conditions.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { count } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import { type UnreachableOwner, unreachableOwners } from "../wire/unreachable-owners.js";

/** Rejects a query for a key that is not of the group which the query names. */
export function keyGroupProblem(state: StateView, { key, keyGroup }: v1.IStateQuery): v1.IErrorDetail | null {
  if (typeof keyGroup !== "string") return null;
  const owner = state.node(state.key(key ?? "")?.owner ?? "");
  if (owner === undefined || groupOf(owner) === keyGroup) return null;
  return errorDetail(ErrorCode.PERMISSION_DENIED, `resume key "${key}" is of another group`);
}

export function keyCounts(state: StateView): v1.IKeyCount[] {
  return [...state.nodes()]
    .filter(({ foreign }) => foreign)
    .map(({ name }) => ({ node: name, keys: state.loadOf(name).keys, requests: state.requestKeysOf(name) }))
    .filter(({ keys }) => keys > 0);
}

/** The names of the keys with an effect that its owner could not settle. */
export function unresolvedKeys(state: StateView): Set<string> {
  const keys = new Set<string>();
  for (const { key, unresolved } of state.effects()) if (unresolved) keys.add(key);
  return keys;
}

/** The text names no key, since every client may read it. */
export function keyConditions(state: StateView): Condition[] {
  const keys = unresolvedKeys(state);
  const servers = [...new Set([...keys].flatMap((key) => state.key(key)?.owner || []))].sort();
  const blocked = `${count(keys.size, "resume key")} of ${servers.join(", ")}`;
  const text = keys.size === 0 ? "" : `an intent that cannot be resolved blocks ${blocked}`;
  return [
    ...conditionIf("KEY_INTENT_UNRESOLVED", text, CLUSTER),
    ...conditionIf(
      "KEY_OWNER_UNREACHABLE",
      unreachableOwners([...state.nodes()])
        .map(inWords)
        .sort()
        .join("; "),
      CLUSTER,
    ),
  ];
}

function inWords({ owner, address, reports }: UnreachableOwner): string {
  const peers = reports.map(({ peer, cause }) => `${peer} (${cause})`).sort();
  return `${owner} cannot be reached at ${address} by ${peers.join(", ")}`;
}
