import { v1 } from "../../wire/index.js";
import { groupOf } from "../../wire/server-record.js";

/** The servers of a group that are up, `self` included. Its record has the group, which may be that of its certificate. */
export function serversOf(nodes: readonly v1.INodeRecord[], self: string): v1.INodeRecord[] {
  const own = nodes.find(({ name }) => name === self);
  return nodes.filter(
    (node) => own && node.foreign && node.status === v1.NodeStatus.NODE_UP && groupOf(node) === groupOf(own),
  );
}
