/** Clients that find no node or no server, although the cluster has its quorum. */
import { CLUSTER, type Condition, condition } from "./conditions.js";
import { count } from "./format.js";
import { v1 } from "./index.js";
import { groupOf } from "./server-record.js";
import { quoted } from "./shell.js";

/** A node or a foreign file server as the log has it, with the number of its resume keys. */
export interface Registered {
  readonly node: v1.INodeRecord;
  readonly keys: number;
}

const isUp = ({ status }: v1.INodeRecord) => status === v1.NodeStatus.NODE_UP;
const acceptsSessions = (node: v1.INodeRecord) =>
  !node.foreign && isUp(node) && !node.cordoned && !node.draining;

export function unservedClients(registered: readonly Registered[]): Condition[] {
  return [...allCordoned(registered.map(({ node }) => node)), ...groupsWithoutServer(registered)];
}

/** What a cordon or a drain of this node does to clients, if no other node accepts their sessions. */
export function lastNodeHarms(nodes: readonly v1.INodeRecord[], name: string): string[] {
  const [only, other] = nodes.filter(acceptsSessions);
  if (only?.name !== name || other !== undefined) return [];
  return [
    `${name} is the last node that accepts sessions: programs cannot connect until you uncordon a node`,
  ];
}

function allCordoned(nodes: readonly v1.INodeRecord[]): Condition[] {
  const [first] = nodes.flatMap((node) => (!node.foreign && isUp(node) ? [node.name ?? ""] : [])).sort();
  if (first === undefined || nodes.some(acceptsSessions)) return [];
  const text = "no node accepts sessions: each is cordoned, drained or down";
  return [condition("NO_NODE_ACCEPTS_SESSIONS", text, CLUSTER, `holdfast uncordon ${quoted(first)}`)];
}

/** A drained server still takes orphans if it has no peer, so each server that is up counts. */
function groupsWithoutServer(registered: readonly Registered[]): Condition[] {
  const servers = registered.filter(({ node }) => node.foreign);
  const served = new Set(servers.flatMap(({ node }) => (isUp(node) ? [groupOf(node)] : [])));
  const orphans = new Map<string, number>();
  for (const { node, keys } of servers) {
    const group = groupOf(node);
    if (keys > 0 && !served.has(group)) orphans.set(group, (orphans.get(group) ?? 0) + keys);
  }
  return [...orphans].map(([group, keys]) => {
    const named = group === "" ? "the unnamed group" : `group ${group}`;
    const text = `${named} has ${count(keys, "orphaned resume key")}, and no server that is up`;
    return condition("KEYS_WITHOUT_SERVER", text, `group/${group}`);
  });
}
