/** The uids and gids that the nodes have for a user. */
import { type AskedCluster, askAllNodes, askOne, nobody } from "./ask.js";

export interface NodeIds {
  readonly node: string;
  readonly ids: { readonly uid: number; readonly gid: number; readonly gids: readonly number[] } | null;
  readonly problem: string;
}

/** A node whose name service hangs responds after 5 s, with the ids that it had. */
const TIMEOUT_MIN_MS = 7_000;

/** A row for each file node. Throws if no node responds. */
export async function idsAtNodes(cluster: AskedCluster, user: string): Promise<NodeIds[]> {
  const timeoutMs = Math.max(cluster.timeoutMs, TIMEOUT_MIN_MS);
  const responses = await askAllNodes(cluster, (address) =>
    askOne(address, "LookUpIds", { user }, timeoutMs),
  );
  if (responses.every((response) => "error" in response)) throw nobody(responses);
  const rows = responses.flatMap((response): NodeIds[] => {
    const node = response.name || response.address;
    if ("error" in response) return [{ node, ids: null, problem: response.error.message }];
    const { servesFiles, found, uid, gid, gids, problem } = response.value;
    return servesFiles ? [{ node, ids: found ? { uid, gid, gids } : null, problem }] : [];
  });
  return rows.sort((a, b) => a.node.localeCompare(b.node));
}
