/** The checks that compare nodes, and the verdict on a cluster. `status`, the console and every node run the same ones. */
import { CLUSTER, completed, type Condition, condition, ofNode, SEVERITIES } from "../wire/conditions.js";
import { duration } from "../wire/format.js";
import { LOCAL_CLUSTER_ID } from "../wire/local-cluster-id.js";
import { type AskedCluster, askAny, within } from "./ask.js";
import { collectStatus, hasQuorum, LOOK_MS, type StatusRow } from "./status.js";
import { servesFiles } from "../wire/serves-files.js";
import { type Registered, unservedClients } from "../wire/unserved.js";
import { virtualIpConditions } from "./virtual-ip.js";

/** What is known of a cluster at one moment. */
export interface Observation {
  readonly rows: readonly StatusRow[];
  readonly quorum: boolean;
  /** What the log says, which also knows the nodes that are down. Empty if no node has told. */
  readonly registered: readonly Registered[];
}

/** A condition as people and programs get it; keys are those of the JSON. */
export interface ListedCondition extends Condition {
  /** The nodes that report it; none for what only a comparison shows. */
  readonly nodes: readonly string[];
}

export type Verdict = "healthy" | "degraded" | "unavailable";

export interface Health extends Observation {
  /** The worst first. */
  readonly conditions: readonly ListedCondition[];
  readonly verdict: Verdict;
}

/** Asks every node, and judges the cluster. `minorityMs`: the wait for a quorum while half of the nodes or more do not respond. */
export async function clusterHealth(cluster: AskedCluster, minorityMs = LOOK_MS): Promise<Health> {
  const rows = await collectStatus(cluster);
  const endpoints = rows.filter(({ error }) => error === null).map(({ address }) => address);
  const responding = within({ ...cluster, endpoints }, LOOK_MS);
  const isMinority = 2 * endpoints.length <= rows.filter(({ node }) => node !== "").length;
  const [quorum, listed] = await Promise.all([
    hasQuorum(isMinority ? within(responding, minorityMs) : responding),
    endpoints.length > 0 ? askAny(responding, "ListNodes", { stale: true }).catch(() => null) : null,
  ]);
  const keys = new Map(listed?.extras.map((extra) => [extra.name, extra.keys]));
  const registered = (listed?.nodes ?? []).map((node) => ({ node, keys: keys.get(node.name) ?? 0 }));
  return healthOf({ rows, quorum, registered });
}

/** Users' own file servers do not count: their clients do not depend on a file node. */
export function hasFileNodes({ rows, registered }: Observation): boolean {
  return rows.some(isFileNode) || registered.some(({ node }) => !node.foreign && !!node.shares?.length);
}

export function healthOf(seen: Observation): Health {
  const rows = withStrangersMarked(seen.quorum ? seen.rows.filter((row) => !isNowhere(row)) : seen.rows);
  const across = conditionsAcross(seen).map((each) => ({ ...each, nodes: [] }));
  const rank = ({ severity }: Condition) => SEVERITIES.indexOf(severity);
  const conditions = [...across, ...reportedBy(rows)].sort((a, b) => rank(a) - rank(b));
  const worst = conditions[0]?.severity;
  const verdict = worst === "critical" ? "unavailable" : worst === "error" ? "degraded" : "healthy";
  return { ...seen, rows, conditions, verdict };
}

/** What no node knows by itself. */
export function conditionsAcross(seen: Observation): Condition[] {
  const { rows } = seen;
  return [
    ...availability(seen),
    ...(seen.quorum ? unservedClients(seen.registered) : []),
    ...rows.flatMap((row) => absence(row, seen)),
    ...mixedClusters(rows),
    ...virtualIpConditions(rows),
    ...pause(rows),
    ...differences(rows),
    ...openToAnybody(rows),
    ...upgradeInProgress(rows),
  ].map((each) => completed(each, ""));
}

/** Each condition of the nodes once, with the nodes that report it. */
function reportedBy(rows: readonly StatusRow[]): ListedCondition[] {
  const all = rows.flatMap(({ node, conditions }) => conditions.map((each) => ({ ...each, nodes: [node] })));
  return united(all, ({ code, subject, text, next }) => [code, subject, text, next]);
}

/** For people: what several nodes say of themselves in the same words is one line, with the subject of the first. */
export function linesOnce(conditions: readonly ListedCondition[]): ListedCondition[] {
  return united(conditions, ({ code, text }) => [code, text]);
}

function united(all: readonly ListedCondition[], keyOf: (each: Condition) => string[]): ListedCondition[] {
  const listed = new Map<string, ListedCondition>();
  for (const each of all) {
    const key = JSON.stringify(keyOf(each));
    const first = listed.get(key) ?? each;
    listed.set(key, { ...first, nodes: [...new Set([...first.nodes, ...each.nodes])] });
  }
  return [...listed.values()];
}

const isFileNode = ({ roles }: StatusRow): boolean => roles.includes("file-node");

/** An endpoint at which there was a node once is no fault of the cluster. */
const isNowhere = ({ node, error }: StatusRow): boolean => node === "" && error !== null;

function availability(seen: Observation): Condition[] {
  const { rows, quorum } = seen;
  if (rows.every(({ error }) => error !== null)) {
    const next = "start the cluster (holdfast up), or name its nodes with --endpoints host:port,host:port";
    return [condition("NO_NODE_RESPONDS", "no node responds", CLUSTER, next)];
  }
  if (!quorum) {
    const empty = rows.filter(({ error, clusterUid }) => error === null && clusterUid === "");
    const next =
      empty.length > 0 && rows.some(({ clusterUid }) => clusterUid !== "")
        ? `mount the data disks of ${empty.map(({ node }) => node).join(", ")}; if they are lost, see "The majority is lost" in docs/operating/recovery.md`
        : "start the nodes that are down (holdfast node --config FILE)";
    return [condition("QUORUM_LOST", "no quorum: nothing can be changed", CLUSTER, next)];
  }
  if (rows.some(servesFiles) || !hasFileNodes(seen)) return [];
  return [condition("NO_NODE_SERVES", "no node serves files: clients wait", CLUSTER)];
}

function absence(row: StatusRow, { rows, quorum }: Observation): Condition[] {
  const { node, address, error } = row;
  if (isNowhere(row)) {
    const text = `no response from ${address}, and the cluster has no node there`;
    return quorum ? [condition("ENDPOINT_UNKNOWN", text, `address/${address}`)] : [];
  }
  if (error !== null) {
    // Pods, and the nodes of `holdfast up`, are no services of systemd.
    const isOfUp = address.startsWith("127.") && rows.some(({ clusterId }) => clusterId === LOCAL_CLUSTER_ID);
    const ofPod = address.includes(".svc.") ? `kubectl logs ${node}, which says why it does not run` : "";
    const next = isOfUp ? "start it again, with the command that holdfast up has printed" : ofPod;
    return [condition("NODE_UNREACHABLE", `${node} does not respond: ${error}`, ofNode(node), next)];
  }
  // A node that is unhealthy for any other reason reports an error.
  const isStopping = row.health !== "ok" && row.errors.length === 0;
  return isStopping ? [condition("NODE_STOPPING", `${node} is stopping`, ofNode(node))] : [];
}

const isMixed = (rows: readonly StatusRow[]): boolean =>
  new Set(rows.map(({ clusterUid }) => clusterUid).filter(Boolean)).size > 1;

const MIXED = "these nodes belong to different clusters";

/** Nodes of two clusters are never one healthy cluster, however well each of them is. */
function mixedClusters(rows: readonly StatusRow[]): Condition[] {
  return isMixed(rows) ? [condition("CLUSTERS_MIXED", MIXED, CLUSTER)] : [];
}

function withStrangersMarked(rows: readonly StatusRow[]): readonly StatusRow[] {
  if (!isMixed(rows)) return rows;
  return rows.map((row) => {
    if (row.clusterUid === "") return row;
    const error = `in cluster ${row.clusterId} (${row.clusterUid.slice(0, 8)}): ${MIXED}`;
    return { ...row, errors: [error, ...row.errors], health: "degraded" };
  });
}

function pause(rows: readonly StatusRow[]): Condition[] {
  const found = rows.find((row) => row.pause !== null)?.pause;
  if (!found) return [];
  const why = [found.requestedBy, found.reason].filter(Boolean).join(": ");
  return [
    condition(
      "FAILOVERS_PAUSED",
      `failovers are paused for ${duration(found.leftMs)} more (${why})`,
      CLUSTER,
    ),
  ];
}

/** The cluster's version, as the node that has applied the most knows it; null if none responds. */
export function clusterVersion(rows: readonly StatusRow[]): number | null {
  return Math.max(0, ...rows.map((row) => row.clusterLevel ?? 0)) || null;
}

function upgradeInProgress(rows: readonly StatusRow[]): Condition[] {
  const newest = Math.max(...rows.map((row) => row.level ?? 0));
  const older = rows.filter((row) => row.level !== null && row.level < newest).map((row) => row.node);
  if (older.length === 0) return [];
  const text = `a rolling upgrade is in progress: the cluster version stays at ${clusterVersion(rows) ?? 1} until ${older.join(", ")} can run a newer one`;
  return [condition("UPGRADE_IN_PROGRESS", text, CLUSTER, `upgrade ${older.join(", ")}`)];
}

/** Whether a person may log in, or use a share, at one node and be rejected at the next, as after a failover. */
export function differences(rows: readonly StatusRow[]): Condition[] {
  const found: Condition[] = [];
  const users = groupsBy(rows, "usersDigest");
  if (users !== null) {
    const text = `the users files of the nodes differ (${users}): users may be rejected after a failover`;
    found.push(condition("USERS_DIFFER", text, CLUSTER));
  }
  const rights = groupsBy(rows, "rightsDigest");
  if (rights !== null) {
    const text = `users and writers of shares differ between nodes (${rights}): each node enforces its own`;
    // The digest of the shares covers their users too, and would only repeat this.
    return [...found, condition("RIGHTS_DIFFER", text, CLUSTER)];
  }
  const files = rows.filter((row) => row.sharesDigest && isFileNode(row));
  // Builds have different fields and defaults, so only nodes of one build are compared.
  const shares = new Set(files.map((row) => row.build)).size > 1 ? null : groupsBy(files, "sharesDigest");
  if (shares !== null) {
    const next = "compare holdfast shares list -o yaml at each, with --endpoints";
    found.push(
      condition(
        "SHARES_DIFFER",
        `the shares or their settings differ between nodes (${shares})`,
        CLUSTER,
        next,
      ),
    );
  }
  return found;
}

/** Passwords guard SMB, WebDAV and the console. Only `tls` guards gRPC, which matters once a user has a password. */
function openToAnybody(rows: readonly StatusRow[]): Condition[] {
  const open = rows.filter((row) => row.error === null && row.certificateDaysLeft === null);
  if (open.length === 0 || !rows.some((row) => row.hasUsers)) return [];
  const nodes = open.map((row) => row.node).join(", ");
  const text = `gRPC is unauthenticated: any client that reaches ${nodes} can administer the cluster and use every file of every share`;
  return [condition("GRPC_UNAUTHENTICATED", text, CLUSTER)];
}

/** Nodes by what they say of something that should be the same everywhere; null when it is. */
function groupsBy(
  rows: readonly StatusRow[],
  field: "usersDigest" | "rightsDigest" | "sharesDigest",
): string | null {
  const nodes = new Map<string, string[]>();
  for (const row of rows)
    if (row.error === null) nodes.set(row[field], [...(nodes.get(row[field]) ?? []), row.node]);
  if (nodes.size < 2) return null;
  return [...nodes].map(([digest, names]) => `${names.join(", ")}: ${digest || "none"}`).join("; ");
}
