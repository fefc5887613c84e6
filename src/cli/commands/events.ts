import type { v1 } from "../../wire/index.js";
import { NOTABLE_KINDS } from "../../wire/notable-events.js";
import { nobody } from "../../admin/ask.js";
import type { CliContext } from "../context.js";
import { Follower } from "../events/follow.js";
import { type EventRow, page, unreachable } from "../../admin/merge-events.js";
import { eventsOfAll, type Told } from "../../admin/read-events.js";
import { EXIT } from "../exit-codes.js";
import { localTime, printable, time } from "../../wire/format.js";
import type { Since } from "../since.js";
import { isForPrograms, printListing, SCHEMA_VERSION, type Column } from "../output.js";

/** Options of `holdfast events`. */
export interface EventOptions {
  readonly since?: Since;
  readonly follow?: boolean;
  /** Every kind, the opens and closes of clients too. */
  readonly all?: boolean;
  readonly kinds: readonly string[];
  readonly limit: number;
}

const COLUMNS: readonly Column<EventRow>[] = [
  { title: "REV", right: true, show: (row) => row.revision },
  { title: "WHEN", show: (row) => localTime(Date.parse(row.time ?? "")) },
  { title: "KIND", wide: true, show: (row) => row.kind },
  { title: "NODE", long: true, show: (row) => row.node },
  { title: "SESSION", right: true, wide: true, show: (row) => row.session },
  { title: "HANDLE", wide: true, show: (row) => row.handle },
  { title: "CLUSTER TIME", right: true, wide: true, show: (row) => row.clusterTimeMs },
  { title: "TEXT", text: true, show: textOf },
];

function textOf({ error, text, code }: EventRow): string {
  if (error !== null) return `unreachable: ${error}`;
  return code === undefined ? text : `${text} [${code}]`;
}

/** Where a node does not tell the date, as one of an earlier version: it is as long ago as its cluster time says. */
function dated(rows: readonly EventRow[], nowMs: number): EventRow[] {
  return rows.map((row) =>
    row.time !== null || row.clusterTimeMs === 0
      ? row
      : { ...row, time: time(Date.now() - Math.max(0, nowMs - row.clusterTimeMs)) },
  );
}

/**
 * `holdfast events`: what happened at all nodes, in the order of revisions; ends with the token from which a later call
 * goes on. A node that cannot be asked is a row with its error.
 */
export async function events(context: CliContext, options: EventOptions): Promise<number> {
  const { since } = options;
  const from = since !== undefined && "revision" in since ? since.revision : 0;
  const sinceMs = since !== undefined && "wallMs" in since ? since.wallMs : 0;
  const kinds = options.kinds.length > 0 || options.all === true ? options.kinds : NOTABLE_KINDS;
  const request: v1.IListEventsRequest = {
    fromRevision: from,
    kinds: [...kinds],
    limit: sinceMs === 0 ? options.limit : 0,
  };
  const told = await eventsOfAll(context, request);
  const responded = told.flatMap((each) => ("value" in each ? [each.value] : []));
  if (responded.length === 0) throw nobody(told.flatMap((each) => ("error" in each ? [each] : [])));
  const nowMs = Math.max(...responded.map((each) => each.clusterTimeMs));
  const fresh = responded.map((each) => ({
    ...each,
    rows: dated(each.rows, nowMs).filter((row) => Date.parse(row.time ?? "") >= sinceMs || sinceMs === 0),
  }));
  const { rows, resume, cut } = page(fresh, from, options.limit);
  const missing = told.flatMap((each) =>
    "error" in each ? [unreachable(each.name || each.address, each.error.message)] : [],
  );
  if (options.follow === true) return follow(context, request, told, [...rows, ...missing], resume);
  const compacted = cut || responded.some((each) => each.compacted);
  printListing(context, {
    kind: "EventList",
    columns: COLUMNS,
    rows: [...rows, ...missing],
    extra: { resumeRevision: resume, compacted, clusterTimeMs: nowMs },
    empty: nothing(options.kinds),
  });
  if (compacted) context.say("older events are no longer kept");
  if (kinds === NOTABLE_KINDS)
    context.say("opens, closes and similar events are hidden; --all shows every kind");
  context.say(`continue with --since ${resume}`);
  return EXIT.ok;
}

function nothing(kinds: readonly string[]): string {
  if (kinds.length === 0) return "no events are kept for that range";
  return `no events of kind ${kinds.join(" or ")} are kept for that range. Next: holdfast events --all shows which kinds there are`;
}

function follow(
  context: CliContext,
  request: v1.IListEventsRequest,
  told: readonly Told[],
  rows: readonly EventRow[],
  resume: number,
): Promise<number> {
  const follower = new Follower(request, (row) => printOne(context, row));
  context.say("following; Ctrl-C stops");
  for (const row of rows) follower.offer(row);
  // A silent node may have noted something meanwhile, under a revision that the others had passed.
  const unheard = request.fromRevision ? request.fromRevision : resume;
  for (const each of told) void follower.follow(each, "value" in each ? each.value.resume : unheard);
  return new Promise((resolve) => {
    process.once("SIGINT", () => {
      context.say(`continue with --since ${follower.stop()}`);
      resolve(EXIT.ok);
    });
  });
}

/** One event as one line: JSON documents one a line, so that a pipe can read them as they come. */
function printOne(context: CliContext, row: EventRow): void {
  if (isForPrograms(context)) {
    context.out(JSON.stringify({ schemaVersion: SCHEMA_VERSION, ...row }));
    return;
  }
  const where = [row.node, row.session === "" ? "" : `session ${row.session}`]
    .filter((each) => each !== "")
    .join(" ");
  context.out(
    `${row.revision ?? "-"}  ${localTime(Date.parse(row.time ?? ""))}  ${row.kind.padEnd(18)}  ${where}${where === "" ? "" : "  "}${printable(row.text)}`,
  );
}
