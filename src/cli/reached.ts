import type { v1 } from "../wire/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type Response, askEach, askFirst, within } from "../admin/ask.js";
import type { CliContext } from "./context.js";

/** Longest wait for the other nodes to say to which cluster they belong, once one has said it. */
const ASK_MS = 1_000;

/** The cluster that a command has reached. */
export interface Reached {
  /** Without the endpoints that lead to another cluster. */
  readonly context: CliContext;
  /** For people: name and the beginning of the random id. */
  readonly cluster: string;
}

interface Group {
  readonly cluster: string;
  readonly addresses: string[];
}

/** A cluster as people tell it from others: names come from example files. */
export function clusterLabel({ clusterId, clusterUid }: v1.INodeState): string {
  return clusterUid ? `${clusterId} (${clusterUid.slice(0, 8)})` : (clusterId ?? "");
}

/**
 * Looks to which cluster the endpoints lead, before something is changed there. Those that lead elsewhere than most are left
 * out; where there is no "most", nothing is done. A node that knows no random id yet belongs to any.
 */
export async function reach(context: CliContext): Promise<Reached> {
  // The first response has the whole timeout. Otherwise a slow cluster would be changed without this check.
  const first = await askFirst(context, "GetStatus", {});
  const endpoints = context.endpoints.filter((address) => address !== first.address);
  const others = await askEach(within({ ...context, endpoints }, ASK_MS), "GetStatus");
  return chosen(context, [first, ...others]);
}

/** The choice that `reach` makes by these answers. */
export function chosen(context: CliContext, responses: readonly Response<v1.INodeState>[]): Reached {
  const groups = new Map<string, Group>();
  let unnamed = "";
  for (const response of responses) {
    if (!("value" in response)) continue;
    const cluster = clusterLabel(response.value);
    const uid = response.value.clusterUid;
    if (!uid) unnamed = cluster;
    else if (groups.has(uid)) groups.get(uid)?.addresses.push(response.address);
    else groups.set(uid, { cluster, addresses: [response.address] });
  }
  const [most, next] = [...groups.values()].sort((a, b) => b.addresses.length - a.addresses.length);
  if (most === undefined || next === undefined) return { context, cluster: most?.cluster ?? unnamed };
  const list = [...groups.values()].map(({ cluster, addresses }) => `${cluster} at ${addresses.join(", ")}`);
  if (most.addresses.length === next.addresses.length)
    throw new HoldfastError(
      ErrorCode.WRONG_CLUSTER,
      `the endpoints lead to different clusters: ${list.join("; ")}`,
      { next: "name the nodes of one of them with --endpoints host:port,host:port" },
    );
  const strange = [...groups.values()]
    .filter((group) => group !== most)
    .flatMap(({ addresses }) => addresses);
  context.say(`${strange.join(", ")} ignored: not in cluster ${most.cluster}`);
  const endpoints = context.endpoints.filter((address) => !strange.includes(address));
  return { context: { ...context, endpoints }, cluster: most.cluster };
}
