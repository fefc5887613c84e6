/** The groups that the cluster has seen. A group stays when its servers have gone, so that its names are never free for others. */
import { prefixOf, privateNames } from "../../wire/group-names.js";
import { groupOf } from "../../wire/server-record.js";
import { GroupRow } from "../tables/records.js";
import { failed, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";

export function addGroup(tx: Tx, name: string): void {
  if (name === "" || tx.store.groups.has(name) || !tx.has("groupNames")) return;
  tx.store.groups.add(name);
  tx.store.touch(new GroupRow(name));
}

/** For the servers that have registered at an earlier cluster version. */
export function addGroupsOfServers(tx: Tx): void {
  for (const { r } of tx.store.nodes.values()) if (r.foreign) addGroup(tx, groupOf(r));
}

/** For a caller that is not in the group which would own this name. */
export function outsiderProblem(tx: Tx, name: string): Problem {
  const group = prefixOf(name);
  return tx.store.groups.has(group) ? failed(privateNames(group)) : null;
}
