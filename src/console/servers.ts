import { failoverRow, pauseText } from "../admin/failovers.js";
import type { Decoded } from "../wire/decoded.js";
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { groupOf } from "../wire/server-record.js";
import { unreachableOwners } from "../wire/unreachable-owners.js";
import { list } from "./headline.js";
import type { GroupView, KeyMoveView, ServerView, Silence } from "./picture.js";

const MOVES_SHOWN = 3;

/** The foreign file servers among the nodes, by group and name. `records` has the latest first. */
export function groupViews(
  { nodes, extras = [] }: Pick<Decoded<v1.IListNodesReply>, "nodes"> & Partial<Decoded<v1.IListNodesReply>>,
  records: readonly Decoded<v1.IFailoverRecord>[],
): GroupView[] {
  const extraOf = new Map(extras.map((extra) => [extra.name, extra]));
  const reports = new Map(unreachableOwners(nodes).map(({ owner, reports }) => [owner, reports]));
  const view = ({ name, grpcAddress, status, cordoned }: Decoded<v1.INodeRecord>): ServerView => ({
    name,
    address: grpcAddress,
    state: status !== v1.NodeStatus.NODE_UP ? "down" : cordoned ? "drained" : "up",
    keys: extraOf.get(name)?.keys ?? 0,
    silence: silenceOf(extraOf.get(name) ?? {}),
    unreachableFrom: reports.get(name) ?? [],
  });
  const foreign = nodes.filter((node) => node.foreign).sort((a, b) => a.name.localeCompare(b.name));
  return [...new Set(foreign.map(groupOf))].sort().map((name) => {
    const servers = foreign.filter((node) => groupOf(node) === name).map(view);
    const names = new Set(servers.map((server) => server.name));
    const moves = records.filter(
      ({ from, to, keys }) => keys > 0 && [from, ...to].some((each) => names.has(each)),
    );
    return { name, servers, moves: moves.slice(0, MOVES_SHOWN).map(keyMoveView) };
  });
}

export function silenceOf({
  silent,
  expiresInMs,
}: Pick<v1.INodeExtra, "silent" | "expiresInMs">): Silence | null {
  return silent ? { expiresInMs: expiresInMs || null } : null;
}

function keyMoveView(record: Decoded<v1.IFailoverRecord>): KeyMoveView {
  const row = failoverRow(record);
  return {
    id: row.id,
    atMs: Date.parse(row.when) || 0,
    text: `${count(row.keys, "key")} from ${list(row.formerOwners)} to ${list(row.to)} (${row.kind === "failover" ? row.cause : row.kind})`,
    pause: pauseText(row),
  };
}
