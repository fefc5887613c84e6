/** What operators ask about resume keys and the file servers that own them. */
import type { View } from "../access/views.js";
import { unknownNode } from "../coordinator/index.js";
import { entryPage } from "../coordinator/entry-pages.js";
import { keyPage } from "../coordinator/key-pages.js";
import type { StateView } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { quoted } from "../wire/shell.js";

/** Resume keys, page by page, with their owners. */
export function listKeys(state: StateView, request: v1.IListKeysRequest, view: View): v1.IListKeysReply {
  if (request.entriesOf) {
    if (!view.hasKeysOf(state.key(request.entriesOf)?.owner)) return {};
    const { entries, nextEntry = "" } = entryPage(state, request.entriesOf, request.pageToken ?? "");
    return { entries, nextPageToken: nextEntry };
  }
  const query = { ...request.query, after: request.pageToken || (request.query?.after ?? "") };
  // A misspelled name would look like a server that owns nothing.
  if (query.node && state.node(query.node) === undefined) throw unknownNode(state, query.node);
  const { keys, nextKey } = keyPage(state, query, view);
  const owners = [...new Set(keys.map(({ owner }) => owner ?? ""))].flatMap((name) => state.node(name) ?? []);
  const sized = keys.map((key) => ({ ...key, stateBytes: state.key(key.key ?? "")?.state?.length ?? 0 }));
  return { keys: sized, owners: owners.map(view.node), nextPageToken: nextKey };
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
  const keys: string[] = [];
  for (const { key } of state.keyHeads(name)) if (keys.push(key) === limits.keysPerEntryMax) break;
  return keys;
}
