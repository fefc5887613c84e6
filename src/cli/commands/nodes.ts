import { v1 } from "../../wire/index.js";
import { askAny } from "../../admin/ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { num } from "../../wire/format.js";
import { printListing, type Column } from "../output.js";
import { enumName, listRequest, type ListFilters } from "./filters.js";
import { byNode, collectStatus } from "../../admin/status.js";

type NodeRow = ReturnType<typeof nodeRow>;

const NODE_COLUMNS: readonly Column<NodeRow>[] = [
  { title: "NODE", show: (row) => row.node },
  { title: "STATUS", show: (row) => row.status },
  { title: "ADDRESS", long: true, show: (row) => row.address },
  { title: "SESSIONS", right: true, show: (row) => row.sessions },
  { title: "HANDLES", right: true, show: (row) => row.handles },
  { title: "KEYS", right: true, wide: true, show: (row) => row.keys },
  { title: "SHARES", long: true, show: (row) => row.shares.join(",") },
  { title: "INCARNATION", right: true, wide: true, show: (row) => row.incarnation },
  { title: "HTTP", wide: true, show: (row) => row.httpAddress },
  { title: "WEIGHT", right: true, wide: true, show: (row) => row.weight },
  {
    title: "LABELS",
    wide: true,
    show: (row) =>
      Object.entries(row.labels)
        .map(([k, v]) => `${k}=${v}`)
        .join(","),
  },
  { title: "REV", right: true, wide: true, show: (row) => row.changedRevision },
  {
    title: "WHY",
    text: true,
    show: (row) => [row.reason, row.error ?? ""].filter((each) => each !== "").join("; "),
  },
];

/** `holdfast nodes`: file nodes with what they own; one that cannot be reached is a row with its error. */
export async function nodes(context: CliContext, filters: ListFilters): Promise<number> {
  const reply = await askAny(context, "ListNodes", listRequest(context, filters));
  const live = await collectStatus(context);
  const errorOf = new Map(live.map((row) => [row.node, row.error]));
  const extras = new Map(reply.extras.map((extra) => [extra.name, extra]));
  const listed = reply.nodes;
  const rows = listed.map((node) =>
    nodeRow(node, extras.get(node.name), nodeStatus(node), errorOf.get(node.name) ?? null),
  );
  for (const { node: name, address: grpcAddress, error } of live)
    if (error !== null && !listed.some((known) => known.name === name))
      rows.push({ ...nodeRow({ name, grpcAddress }, undefined, "unknown", error), weight: 0 });
  // A node lists them as they registered, and after its restart by name.
  rows.sort(byNode);
  printListing(context, {
    kind: "NodeList",
    columns: NODE_COLUMNS,
    rows,
    extra: { revision: reply.revision },
    empty: "no file node has registered yet. Next: holdfast status",
  });
  return rows.some((row) => row.error !== null) ? EXIT.degraded : EXIT.ok;
}

function nodeStatus({ status, cordoned, draining }: v1.INodeRecord): string {
  const words = [enumName(v1.NodeStatus, status, "NODE_")];
  if (cordoned) words.push("cordoned");
  if (draining) words.push("draining");
  return words.join(",");
}

function nodeRow(
  node: v1.INodeRecord,
  owned: v1.INodeExtra | undefined,
  status: string,
  error: string | null,
) {
  return {
    node: node.name ?? "",
    status,
    address: node.grpcAddress ?? "",
    httpAddress: node.httpAddress ?? "",
    incarnation: node.incarnation,
    sessions: num(owned?.sessions),
    handles: num(owned?.handles),
    keys: num(owned?.keys),
    shares: node.shares ?? [],
    cordoned: node.cordoned ?? false,
    draining: node.draining ?? false,
    weight: node.weight || 100,
    labels: node.labels ?? {},
    reason: node.reason ?? "",
    changedRevision: node.changedRevision,
    error,
  };
}
