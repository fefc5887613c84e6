import { setTimeout as sleep } from "node:timers/promises";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, fineDuration, localTime, printable, size } from "../../wire/format.js";
import { type Column, figure, printListing } from "../output.js";
import {
  clusterHealth,
  clusterVersion,
  linesOnce,
  type ListedCondition,
} from "../../admin/cluster-health.js";
import { appGroupLine, appGroupsOf } from "../../admin/app-groups.js";
import type { StatusRow } from "../../admin/status.js";
import { heldBy, virtualIpOf } from "../../admin/virtual-ip.js";
import { quoted } from "../../wire/shell.js";
import { type ConditionCode, lineOf, SEVERITIES } from "../../wire/conditions.js";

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
  const { rows, quorum, conditions, verdict, registered } = await clusterHealth(context);
  const apps = appGroupsOf(registered);
  const virtualIp = virtualIpOf(rows);
  printListing(context, {
    kind: "Status",
    columns: virtualIp === null ? COLUMNS : [...COLUMNS.slice(0, -1), VIRTUAL_IP, ...COLUMNS.slice(-1)],
    rows,
    extra: {
      cluster: rows.find((row) => row.clusterId !== "")?.clusterId ?? null,
      quorum,
      level: clusterVersion(rows),
      virtualIp,
      verdict,
      conditions,
      ...(apps.length > 0 && { apps }),
    },
  });
  for (const app of apps) context.say(printable(appGroupLine(app)));
  // The worst comes last, where the eye ends.
  for (const severity of SEVERITIES.toReversed())
    for (const each of linesOnce(conditions)) if (each.severity === severity) context.say(lineFor(each));
  const summary = verdict === "degraded" ? degraded(rows) : null;
  if (summary !== null) context.say(summary);
  return EXIT_OF[verdict];
}

const EXIT_OF = { healthy: EXIT.ok, degraded: EXIT.degraded, unavailable: EXIT.unavailable } as const;

/** How the lines begin that scripts know from before they had a severity. */
const LABELS: Partial<Record<ConditionCode, string>> = {
  NO_NODE_RESPONDS: "",
  QUORUM_LOST: "",
  NO_NODE_SERVES: "",
  FAILOVERS_PAUSED: "",
  UPGRADE_IN_PROGRESS: "",
  USERS_DIFFER: "",
  RIGHTS_DIFFER: "",
  SHARES_DIFFER: "",
  ENDPOINT_UNKNOWN: "",
  VIRTUAL_IP_UNHELD: "warning",
  VIRTUAL_IP_DUPLICATED: "warning",
};

function lineFor(each: ListedCondition): string {
  const parts = [LABELS[each.code] ?? each.severity, each.nodes.join(", "), lineOf(each)];
  return printable(`${parts.filter(Boolean).join(": ")} [${each.code}]`);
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
