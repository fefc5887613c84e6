import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { askAny } from "../../admin/ask.js";
import { usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, fineDuration, localTime, num } from "../../wire/format.js";
import { type Column, figure, isForPrograms, printListing } from "../output.js";

/** A phase of a failover, in the order of time, and what it covers. */
const PHASES = [
  { key: "detectMs", name: "detect", what: "from the last heartbeat until the node's lease expired" },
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

type FailoverRow = ReturnType<typeof toRow>;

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
  { title: "PAUSE", right: true, show: (row) => fineDuration(row.pauseMs) },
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
];

/** A record as it is shown. */
export function toRow(record: Decoded<v1.IFailoverRecord>) {
  const ms = (us: number | null | undefined) => num(us) / 1_000;
  // Together the pause of the session that waited longest.
  const phases = {
    detectMs: ms(record.detectUs),
    electMs: ms(record.electUs),
    fenceMs: ms(record.fenceUs),
    reassignMs: ms(record.reassignUs),
    reclaimMs: ms(record.reclaimUs),
    betweenMs: ms(record.betweenUs),
  };
  const [sessions, back, gone] = [record.sessions, record.sessionsBack, record.sessionsLost];
  const [movedOn, idle] = [record.sessionsMovedOn, record.sessionsIdle];
  return {
    id: String(record.id),
    when: record.wallTime,
    kind: record.kind,
    cause: record.cause,
    from: record.from,
    to: record.to,
    ...phases,
    pauseMs: Math.round(Object.values(phases).reduce((sum, each) => sum + each, 0) * 1_000) / 1_000,
    // The longest that a client has reported by its own clock; null: none has.
    clientGapMs: record.clientGapUs === 0 ? null : ms(record.clientGapUs),
    sessions,
    handles: record.handles,
    // Whose clients came back; were moved again before that; had no durable handle to come back for; did not come in time, so
    // session and handles are closed.
    back,
    movedOn,
    idle,
    lost: Math.max(0, gone - movedOn - idle),
    // Whose clients may still come.
    awaited: Math.max(0, sessions - back - gone),
    measured: record.sessionsMeasured,
    slowestSession: record.slowestSession === 0 ? "" : String(record.slowestSession),
    operation: record.operationId,
    reason: record.reason,
    revision: record.revision,
  };
}

/** `holdfast failovers [list | show ID]`. */
export async function failovers(context: CliContext, id = ""): Promise<number> {
  if (id !== "" && !/^\d{1,15}$/.test(id))
    throw usageError(`${id} is not a failover id`, "holdfast failovers");
  const reply = await askAny(context, "ListFailovers", { stale: context.stale, id });
  const rows = reply.failovers.map(toRow);
  const [only] = rows;
  if (id !== "" && only !== undefined && !isForPrograms(context)) {
    context.out(story(only));
    return EXIT.ok;
  }
  printListing(context, {
    kind: "FailoverList",
    columns: FAILOVER_COLUMNS,
    rows,
    extra: { revision: reply.revision },
    empty: "no failover yet",
  });
  return EXIT.ok;
}

/** One record, told. */
function story(row: FailoverRow): string {
  const line = (name: string, value: string, what = "") =>
    `  ${name.padEnd(10)}${value.padStart(11)}${what === "" ? "" : `   ${what}`}`;
  const idle = row.idle === 0 ? "" : `${row.idle} had no durable handle to reclaim, `;
  const counts = `${row.back} reconnected, ${row.movedOn} moved again, ${idle}${row.lost} did not reconnect, ${row.awaited} are awaited`;
  const operation = row.operation === "" ? "" : `, operation ${row.operation}`;
  return [
    `${row.kind} ${row.id} (${row.cause}${operation})${row.when === "" ? "" : `, ${row.when}`}`,
    `${row.sessions} sessions with ${row.handles} handles, from ${row.from || "no node"} to ${row.to.join(", ") || "no node"}; ${counts}`,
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
