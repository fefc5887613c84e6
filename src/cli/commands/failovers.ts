import { askAny } from "../../admin/ask.js";
import { type FailoverRow, failoverRow, outageRow, pauseText } from "../../admin/failovers.js";
import { usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { count, duration, fineDuration, localTime, printable } from "../../wire/format.js";
import { type Column, figure, isForPrograms, printListing } from "../output.js";

/** A phase of a failover, in the order of time, and what it covers. */
const PHASES = [
  {
    key: "detectMs",
    name: "detect",
    what: "from the last heartbeat until the node's crash was reported or its lease ended",
  },
  { key: "electMs", name: "elect", what: "the part of that time without a leader" },
  {
    key: "fenceMs",
    name: "fence",
    what: "lease margin, stop request and fence; in a planned move, from the freeze until no call was in flight",
  },
  { key: "reassignMs", name: "reassign", what: "from proposing the new owner until it was applied" },
  {
    key: "reclaimMs",
    name: "reclaim",
    what: "from then until the client's first response from the new owner",
  },
  {
    key: "betweenMs",
    name: "between",
    what: "transit between processes, which none of them measured",
  },
] as const;

const FAILOVER_COLUMNS: readonly Column<FailoverRow>[] = [
  { title: "ID", right: true, show: (row) => row.id },
  { title: "WHEN", show: (row) => localTime(Date.parse(row.when)) },
  { title: "KIND", wide: true, show: (row) => row.kind },
  { title: "FROM", show: (row) => row.from },
  { title: "TO", long: true, show: (row) => row.to.join(",") },
  ...PHASES.map(
    ({ key, name }): Column<FailoverRow> => ({
      title: name.toUpperCase(),
      right: true,
      wide: true,
      show: (row) => fineDuration(row[key]),
    }),
  ),
  { title: "PAUSE", right: true, show: pauseText },
  { title: "CLIENT PAUSE", right: true, wide: true, show: (row) => figure(row.clientGapMs, fineDuration) },
  { title: "SESSIONS", right: true, show: (row) => row.sessions },
  { title: "HANDLES", right: true, wide: true, show: (row) => row.handles },
  { title: "BACK", right: true, wide: true, show: (row) => row.back },
  { title: "MOVED AGAIN", right: true, wide: true, show: (row) => row.movedOn },
  { title: "IDLE", right: true, wide: true, show: (row) => row.idle },
  { title: "LOST", right: true, show: (row) => row.lost },
  { title: "CAUSE", text: true, show: (row) => row.cause },
  { title: "OPERATION", wide: true, show: (row) => row.operation },
  { title: "REASON", wide: true, show: (row) => row.reason },
  { title: "REV", right: true, wide: true, show: (row) => row.revision },
  { title: "KEYS", right: true, show: (row) => row.keys },
  { title: "CLOSED", right: true, show: (row) => row.handlesClosed },
  { title: "BY", wide: true, show: (row) => row.requestedBy },
];

/** `holdfast failovers [list | show ID]`. */
export async function failovers(context: CliContext, id = ""): Promise<number> {
  if (id !== "" && !/^\d{1,15}$/.test(id))
    throw usageError(`${id} is not a failover id`, "holdfast failovers");
  const reply = await askAny(context, "ListFailovers", { stale: context.stale, id });
  const outages = reply.outages.map(outageRow);
  // Programs get the outages in a list of their own.
  const rows = [...reply.failovers, ...(isForPrograms(context) ? [] : reply.outages)].map(failoverRow);
  if (!isForPrograms(context)) rows.sort((a, b) => a.when.localeCompare(b.when));
  const [only] = rows;
  if (id !== "" && only !== undefined && !isForPrograms(context)) {
    context.out(outages[0] ? outageStory(outages[0]) : story(only));
    return EXIT.ok;
  }
  printListing(context, {
    kind: "FailoverList",
    columns: FAILOVER_COLUMNS,
    rows,
    extra: { revision: reply.revision, outages },
    empty: "no failover yet",
  });
  return EXIT.ok;
}

function outageStory({ id, when, until, pauseMs, cause }: ReturnType<typeof outageRow>): string {
  return `outage ${id} (${cause}), ${when}\nThe quorum was back at ${until}, after ${precise(pauseMs)}`;
}

/** One record in words, with a line for each phase. */
function story(row: FailoverRow): string {
  const line = (name: string, value: string, what = "") =>
    `  ${name.padEnd(10)}${value.padStart(11)}${what === "" ? "" : `   ${what}`}`;
  const idle = row.idle === 0 ? "" : `${row.idle} had no durable handle to reclaim, `;
  const counts = `${row.back} reconnected, ${row.movedOn} moved again, ${idle}${row.lost} did not reconnect, ${row.awaited} ${row.awaited === 1 ? "is" : "are"} awaited`;
  const way = `from ${row.formerOwners.join(", ") || "no node"} to ${row.to.join(", ") || "no node"}`;
  const operation = row.operation === "" ? "" : `, operation ${row.operation}`;
  return [
    `${row.kind} ${row.id} (${row.cause}${operation})${row.when === "" ? "" : `, ${row.when}`}`,
    row.keys > 0
      ? `${count(row.keys, "resume key")}, ${way}`
      : `${count(row.sessions, "session")} with ${count(row.handles, "handle")}, ${way}; ${counts}`,
    ...(row.key === "" ? [] : [`Key: ${printable(row.key)}`]),
    ...(row.handlesClosed === 0 ? [] : [`Closed: ${count(row.handlesClosed, "non-persistent handle")}`]),
    ...(row.requestedBy === "" ? [] : [`Requested by: ${printable(row.requestedBy)}`]),
    ...(row.reason === "" ? [] : [`Reason: ${row.reason}`]),
    "",
    ...PHASES.map(({ key, name, what }) => line(name, precise(row[key]), what)),
    line("together", precise(row.pauseMs), pauseOf(row)),
    line("client pause", row.clientGapMs === null ? "-" : precise(row.clientGapMs), reportedBy(row)),
  ].join("\n");
}

function precise(ms: number): string {
  return ms < 10_000 ? `${ms.toFixed(1)} ms` : duration(ms);
}

function pauseOf(row: FailoverRow): string {
  if (row.slowestSession === "") return "until the takeover: no client had reconnected yet";
  return `of session ${row.slowestSession}, which waited longest of ${row.measured} measured`;
}

function reportedBy(row: FailoverRow): string {
  return row.clientGapMs === null
    ? "no client has reported its pause"
    : "the longest, by the client's own clock";
}
