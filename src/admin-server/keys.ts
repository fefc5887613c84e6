/** What operators ask about resume keys and the file servers that own them. */
import type { View } from "../access/views.js";
import { unknownNode } from "../coordinator/index.js";
import { keyPage } from "../coordinator/key-pages.js";
import { type StateView, supports } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { quoted } from "../wire/shell.js";
import type { Pause } from "./lists.js";

/** Resume keys, page by page, with their owners. */
export async function listKeys(
  state: StateView,
  request: v1.IListKeysRequest,
  view: View,
  pause: Pause,
): Promise<v1.IListKeysReply> {
  const query = { ...request.query, after: request.pageToken || (request.query?.after ?? "") };
  // A misspelled name would look like a server that owns nothing.
  if (query.node && state.node(query.node) === undefined) throw unknownNode(state, query.node);
  const { keys, nextKey } = await keyPage(state, query, view, pause);
  const owners = [...new Set(keys.map(({ owner }) => owner ?? ""))].flatMap((name) => state.node(name) ?? []);
  return { keys, owners: owners.map(view.node), nextPageToken: nextKey };
}

/** Proposes an operator's command on keys, once every member can apply it. */
export function changeKeys(
  state: StateView,
  command: Pick<v1.ICommand, "removeKeys" | "dropIntents">,
  propose: (command: v1.ICommand) => Promise<v1.ICommandResult>,
): Promise<v1.ICommandResult> {
  if (supports(state.cluster(), "keyLifetimes")) return propose(command);
  throw new HoldfastError(
    ErrorCode.NOT_SUPPORTED,
    "keys and intents are removed from cluster version 14 on",
    {
      next: "holdfast status -o wide shows the older member",
    },
  );
}

/** Forgets a foreign file server that is gone for good. `propose` throws a rejection. */
export async function removeServer(
  state: () => StateView,
  request: v1.IRemoveServerRequest,
  propose: (command: v1.ICommand) => Promise<v1.ICommandResult>,
): Promise<v1.IRemoveServerReply> {
  const name = request.name ?? "";
  let keysDropped = 0;
  for (let keys = removable(state(), request); keys.length > 0; keys = removable(state(), request))
    keysDropped += (await propose({ moveKeys: { node: name, keys, drop: true } })).takeover?.keys ?? 0;
  await propose({ removeNode: { node: name } });
  return { keysDropped };
}

/** The next keys to drop. Throws if the server may not be removed. */
function removable(state: StateView, request: v1.IRemoveServerRequest): string[] {
  const name = request.name ?? "";
  const node = state.node(name);
  if (node === undefined) throw unknownNode(state, name);
  const rejection = (text: string, next: string) =>
    new HoldfastError(ErrorCode.PRECONDITION_FAILED, text, { next });
  if (!node.foreign)
    throw rejection(`${name} is one of the cluster's own nodes`, `holdfast members remove ${quoted(name)}`);
  if (node.status === v1.NodeStatus.NODE_UP)
    throw rejection(`${name} is up`, `holdfast drain ${quoted(name)}, and stop it`);
  const owned = state.loadOf(name).keys;
  if (owned > 0 && !request.dropKeys)
    throw rejection(
      `${name} has ${count(owned, "resume key")} that no server has taken over`,
      "start a server of its group, or add --drop-keys to delete them",
    );
  if (owned > 0 && !supports(state.cluster(), "orderedKeys"))
    throw rejection(
      "keys are dropped from cluster version 13 on",
      "holdfast status -o wide shows the older member",
    );
  const keys: string[] = [];
  for (const { key } of state.keyHeads(name)) if (keys.push(key) === limits.keysPerEntryMax) break;
  return keys;
}
