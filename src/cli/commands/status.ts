import { setTimeout as sleep } from "node:timers/promises";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, fineDuration, localTime, size } from "../../wire/format.js";
import { type Column, figure, printListing } from "../output.js";
import { collectStatus, hasQuorum, noNodeServes, type StatusRow } from "../../admin/status.js";
import { heldBy, virtualIpOf } from "../../admin/virtual-ip.js";
import { quoted } from "../../wire/shell.js";

const COLUMNS: readonly Column<StatusRow>[] = [
  { title: "NODE", show: (row) => row.node },
  { title: "ADDRESS", long: true, show: (row) => row.address },
  { title: "ROLE", show: (row) => row.role },
  { title: "HEALTH", show: (row) => row.health },
  { title: "TERM", right: true, wide: true, show: (row) => row.term },
  { title: "COMMIT", right: true, show: (row) => row.commit },
  { title: "APPLIED", right: true, wide: true, show: (row) => row.applied },
  { title: "LAG", right: true, show: (row) => row.lagEntries },
  { title: "SESSIONS", right: true, show: (row) => row.sessionsOwned },
  { title: "FSYNC p99", right: true, wide: true, show: (row) => milliseconds(row.fsyncP99Ms) },
  { title: "LOOP p99", right: true, wide: true, show: (row) => milliseconds(row.loopP99Ms) },
  { title: "SNAPSHOT", right: true, wide: true, show: (row) => row.snapshotIndex },
  { title: "LEASE", right: true, wide: true, show: (row) => milliseconds(row.leaseLeftMs) },
  { title: "UPTIME", right: true, wide: true, show: (row) => figure(row.uptimeMs, duration) },
  { title: "MEMORY", right: true, wide: true, show: (row) => figure(row.rssBytes, size) },
  { title: "INCARNATION", right: true, wide: true, show: (row) => row.incarnation },
  { title: "HTTP", wide: true, show: (row) => row.httpAddress },
  { title: "VERSION", wide: true, show: (row) => row.build || row.version },
  { title: "LEVEL", right: true, wide: true, show: (row) => row.level },
  { title: "CERTIFICATE", right: true, wide: true, show: (row) => daysLeft(row.certificateDaysLeft) },
  { title: "LAST ELECTION", wide: true, show: (row) => row.lastElectionCause },
  {
    title: "ERRORS",
    text: true,
    show: (row) => [row.error, ...row.errors].filter((each) => each !== null).join("; "),
  },
];

const VIRTUAL_IP: Column<StatusRow> = {
  title: "VIRTUAL IP",
  show: (row) =>
    row.virtualIps.length > 1 ? `${heldBy(row).length} of ${row.virtualIps.length}` : heldBy(row)[0],
};

function daysLeft(days: number | null): string {
  return days === null ? "-" : `${Math.floor(days)} d`;
}

function milliseconds(value: number | null): string {
  return value === null ? "-" : fineDuration(Math.max(0, value));
}

/** `holdfast status --watch`: the same again and again, until Ctrl-C; the exit code is the last verdict. */
export async function watchStatus(context: CliContext, everyMs: number): Promise<number> {
  let code: number = EXIT.ok;
  const stop = new AbortController();
  process.once("SIGINT", () => stop.abort());
  while (!stop.signal.aborted) {
    const lines: string[] = [];
    const keep = (text: string) => void lines.push(text);
    code = await status({ ...context, out: keep, say: keep });
    // Written at once, or the terminal would flicker.
    process.stdout.cork();
    if (process.stdout.isTTY) process.stdout.write("\u001b[H\u001b[2J");
    context.out(`${localTime(Date.now())}\n${lines.join("\n")}\n`);
    process.stdout.uncork();
    await sleep(everyMs, undefined, { signal: stop.signal }).catch(() => undefined);
  }
  return code;
}

/** `holdfast status`: every node, reachable or not; the exit code is the verdict on the cluster. */
export async function status(context: CliContext): Promise<number> {
  const all = await collectStatus(context);
  const responding = all.filter((row) => row.error === null).map((row) => row.address);
  const quorum = await hasQuorum({ ...context, endpoints: responding });
  const [rows, nowhere] = quorum ? withoutNowhere(all) : [all, []];
  markStrangers(rows);
  const differing = usersDiffer(rows);
  const version = Math.max(...rows.map((row) => row.clusterLevel ?? 0)) || null;
  const virtualIp = virtualIpOf(rows);
  printListing(context, {
    kind: "Status",
    columns: virtualIp === null ? COLUMNS : [...COLUMNS.slice(0, -1), VIRTUAL_IP, ...COLUMNS.slice(-1)],
    rows,
    extra: {
      cluster: rows.find((row) => row.clusterId !== "")?.clusterId ?? null,
      quorum,
      level: version,
      virtualIp,
    },
  });
  const pause = rows.find((row) => row.pause !== null)?.pause ?? null;
  if (pause !== null)
    context.say(
      `failovers are paused for ${duration(pause.leftMs)} more (${[pause.requestedBy, pause.reason].filter(Boolean).join(": ")}). Next: holdfast resume`,
    );
  const mixed = upgradeInProgress(rows, version ?? 1);
  if (mixed !== null) context.say(mixed);
  if (differing !== null) context.say(differing);
  const open = openToAnybody(rows);
  if (open !== null) context.say(open);
  if (virtualIp?.warning) context.say(`warning: ${virtualIp.warning}`);
  for (const line of [...linesOf(rows, "note"), ...linesOf(rows, "warning")]) context.say(line);
  if (nowhere.length > 0)
    context.say(
      `no response from ${nowhere.join(", ")}, and the cluster has no node there. Next: correct --endpoints or HOLDFAST_ENDPOINTS`,
    );
  if (!quorum) {
    if (rows.every((row) => row.error !== null)) {
      context.say(
        "no node responds. Next: start the cluster (holdfast up), or name its nodes with --endpoints host:port,host:port",
      );
      return EXIT.unavailable;
    }
    context.say(
      "no quorum: nothing can be changed. Next: start the nodes that are down (holdfast node --config FILE)",
    );
    return EXIT.unavailable;
  }
  if (await noNodeServes({ ...context, endpoints: responding }, rows)) {
    context.say("no node serves files: clients wait. Next: repair what the nodes report above");
    return EXIT.unavailable;
  }
  const verdict = degraded(rows);
  if (verdict === null) return virtualIp?.warning ? EXIT.degraded : EXIT.ok;
  context.say(verdict);
  return EXIT.degraded;
}

/** Names the nodes that make a cluster with a quorum degraded; null when all are healthy. */
export function degraded(rows: readonly Pick<StatusRow, "node" | "address" | "health">[]): string | null {
  const unhealthy = rows.filter(({ health }) => health !== "ok");
  if (unhealthy.length === 0) return null;
  const states = unhealthy.map(({ node, address, health }) => `${node || address} is ${health}`);
  const named = unhealthy.find(({ node }) => node !== "");
  const next = named === undefined ? "holdfast members" : `holdfast explain node ${quoted(named.node)}`;
  return `degraded: the cluster works, but ${states.join(", ")}. Next: ${next}`;
}

/** Each note or warning once, with the nodes that give it. */
function linesOf(rows: readonly StatusRow[], kind: "note" | "warning"): string[] {
  return [...new Set(rows.flatMap((row) => row[`${kind}s`]))].map((text) => {
    const nodes = rows.filter((row) => row[`${kind}s`].includes(text)).map((row) => row.node);
    return `${kind}: ${nodes.join(", ")}: ${text}`;
  });
}

/** Endpoints at which there was a node once are no fault of the cluster. */
function withoutNowhere(rows: readonly StatusRow[]): [rows: StatusRow[], nowhere: string[]] {
  const isNowhere = ({ node, error }: StatusRow) => node === "" && error !== null;
  return [rows.filter((row) => !isNowhere(row)), rows.filter(isNowhere).map(({ address }) => address)];
}

/** What an operator should know while programs of several versions run together; null when they do not. */
function upgradeInProgress(rows: readonly StatusRow[], version: number): string | null {
  const newest = Math.max(...rows.map((row) => row.level ?? 0));
  const older = rows.filter((row) => row.level !== null && row.level < newest).map((row) => row.node);
  if (older.length === 0) return null;
  return `a rolling upgrade is in progress: the cluster version stays at ${version} until ${older.join(", ")} can run a newer one. Next: upgrade ${older.join(", ")}`;
}

/** Says so when a person may log in, or use a share, at one node and be rejected at the next, as after a failover; null when not. */
export function usersDiffer(rows: readonly StatusRow[]): string | null {
  const files = groupsBy(rows, "usersDigest");
  if (files !== null)
    return `the users files of the nodes differ (${files}): users may be rejected after a failover. Next: copy one file to every node`;
  const rights = groupsBy(rows, "rightsDigest");
  if (rights === null) return sharesDiffer(rows);
  return `users and writers of shares differ between nodes (${rights}): each node enforces its own. Next: make the configurations the same`;
}

/** Builds have different fields and defaults, so only nodes of one build are compared. */
function sharesDiffer(rows: readonly StatusRow[]): string | null {
  const files = rows.filter((row) => row.sharesDigest && row.roles.includes("file-node"));
  const groups = new Set(files.map((row) => row.build)).size > 1 ? null : groupsBy(files, "sharesDigest");
  if (groups === null) return null;
  return `the shares or their settings differ between nodes (${groups}). Next: compare holdfast shares list -o yaml at each, with --endpoints`;
}

/** Passwords guard SMB, WebDAV and the console. Only `tls` guards gRPC. Null: it does, or nobody has a password. */
export function openToAnybody(rows: readonly StatusRow[]): string | null {
  const open = rows.filter((row) => row.error === null && row.certificateDaysLeft === null);
  if (open.length === 0 || !rows.some((row) => row.hasUsers)) return null;
  const nodes = open.map((row) => row.node).join(", ");
  return `warning: gRPC is unauthenticated: any client that reaches ${nodes} can administer the cluster and use the shares without \`users\`. Next: set tls`;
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

/** Nodes of two clusters are never one healthy cluster, however well each of them is. */
function markStrangers(rows: readonly StatusRow[]): void {
  const clusters = new Map(
    rows.flatMap((row) => (row.clusterUid === "" ? [] : [[row.clusterUid, row.clusterId]])),
  );
  if (clusters.size < 2) return;
  for (const row of rows) {
    if (row.clusterUid === "") continue;
    row.errors = [
      `in cluster ${row.clusterId} (${row.clusterUid.slice(0, 8)}): these nodes belong to different clusters`,
      ...row.errors,
    ];
    row.health = "degraded";
  }
}
