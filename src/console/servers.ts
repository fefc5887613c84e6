import type { Decoded } from "../wire/decoded.js";
import { v1 } from "../wire/index.js";
import type { ServerView } from "./picture.js";

/** The foreign file servers among the nodes, by group and name. */
export function serverViews({
  nodes,
  extras = [],
}: Pick<Decoded<v1.IListNodesReply>, "nodes"> & Partial<Decoded<v1.IListNodesReply>>): ServerView[] {
  const keys = new Map(extras.map((extra) => [extra.name, extra.keys]));
  return nodes
    .filter(({ foreign }) => foreign)
    .map(
      ({ name, labels, grpcAddress, status, cordoned }): ServerView => ({
        name,
        group: labels?.["group"] ?? "",
        address: grpcAddress,
        state: status !== v1.NodeStatus.NODE_UP ? "down" : cordoned ? "drained" : "up",
        keys: keys.get(name) ?? 0,
      }),
    )
    .sort((a, b) => a.group.localeCompare(b.group) || a.name.localeCompare(b.name));
}
