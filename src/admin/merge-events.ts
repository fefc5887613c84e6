import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { hex, time } from "../wire/format.js";
import { CLUSTER } from "../wire/conditions.js";
import { FROM_RECORD } from "../wire/notable-events.js";

/** One event as `holdfast events` shows it; keys are those of the JSON. */
export interface EventRow {
  /** Null for a node that could not be asked. */
  readonly revision: number | null;
  readonly ordinal: number;
  readonly clusterTimeMs: number;
  /** RFC 3339; null where it is not known. */
  readonly time: string | null;
  readonly kind: string;
  readonly node: string;
  readonly session: string;
  readonly handle: string;
  readonly text: string;
  /** The nodes that saw it by themselves; empty for what is in the log. */
  readonly seenBy: readonly string[];
  /** Why a node could not be asked; null for an event. */
  readonly error: string | null;
  /** An event with which a condition begins or ends has both. One that is made from a record has the subject `FROM_RECORD`. */
  readonly code?: string;
  readonly subject?: string;
}

/** The kinds that every node notes of the same thing. */
const SEEN_BY_ALL: ReadonlySet<string> = new Set(["leader-changed", "leader-lost"]);

/** The row of an event. */
export function toRow(event: Decoded<v1.IEvent>, topic?: v1.IEventTopic): EventRow {
  return {
    revision: event.revision,
    ordinal: event.ordinal,
    clusterTimeMs: event.clusterTimeMs,
    time: time(event.wallMs),
    kind: event.kind,
    node: event.node,
    session: event.sessionId === 0 ? "" : String(event.sessionId),
    handle: hex(event.handleId),
    text: event.text,
    seenBy: event.seenBy ? [event.seenBy] : [],
    error: null,
    ...(topic?.code && { code: topic.code }),
    ...(topic?.subject && { subject: topic.subject }),
  };
}

/** The row of a node that could not be asked. */
export function unreachable(node: string, error: string): EventRow {
  const none = {
    revision: null,
    ordinal: 0,
    clusterTimeMs: 0,
    time: null,
    session: "",
    handle: "",
    seenBy: [],
  };
  return { ...none, kind: "unreachable", node, text: error, error };
}

/** The same for two rows that tell of one event. */
export function keyOf(row: EventRow): string {
  if (SEEN_BY_ALL.has(row.kind)) return `${row.kind} ${row.text}`;
  // A record has no place among the events of its revision.
  if (row.subject === FROM_RECORD) return `${FROM_RECORD} ${row.revision}`;
  const { revision, ordinal, kind, node, session, handle } = row;
  // Without a quorum the revision and the cluster time stand still, while a node can lose and regain its lease many times.
  const local = row.seenBy.length > 0 ? `${row.clusterTimeMs} ${row.time} ${row.text}` : "";
  return [revision, ordinal, kind, node, session, handle, local].join(" ");
}

/**
 * The events of several nodes as one list, in the order of revisions, then of time. What is in the log stands there once; what
 * a node saw by itself stands behind the revision at which it saw it; a change of leader stands there once, with all nodes that saw it.
 */
export function merge(lists: readonly (readonly EventRow[])[]): EventRow[] {
  const rows = new Map<string, EventRow>();
  for (const row of lists.flat()) {
    const key = keyOf(row);
    const there = rows.get(key);
    rows.set(key, there === undefined ? row : united(there, row));
  }
  for (const { kind, subject, revision } of lists.flat())
    if (kind === "failover" && subject !== FROM_RECORD) rows.delete(`${FROM_RECORD} ${revision}`);
  return withConditionsOnce([...rows.values()].sort(inOrder));
}

/** Nodes that report the same within this time have seen one change. It spans two of their comparisons of the cluster. */
const SAME_CHANGE_MS = 15_000;

/**
 * A condition that several nodes report, of the cluster or in the same words, begins and ends once, with all nodes that saw it.
 * No report moves ahead of the same node's earlier one, or a condition that has ended there would seem to go on.
 */
function withConditionsOnce(rows: readonly EventRow[]): EventRow[] {
  const kept: EventRow[] = [];
  const latest = new Map<string, number>();
  const latestOfNode = new Map<string, number>();
  for (const row of rows) {
    const key = JSON.stringify([row.kind, row.code, row.subject, row.subject === CLUSTER || row.text]);
    const keyOfNode = JSON.stringify([row.node, row.code, row.subject]);
    const at = latest.get(key) ?? -1;
    const first = kept[at];
    const apartMs = Math.abs(Date.parse(row.time ?? "") - Date.parse(first?.time ?? ""));
    const joins =
      first !== undefined && apartMs <= SAME_CHANGE_MS && at > (latestOfNode.get(keyOfNode) ?? -1);
    latestOfNode.set(keyOfNode, joins ? at : kept.length);
    if (joins) {
      kept[at] = united(first, row);
      continue;
    }
    if (row.code !== undefined) latest.set(key, kept.length);
    kept.push(row);
  }
  return kept;
}

function united(a: EventRow, b: EventRow): EventRow {
  if (a.seenBy.length === 0) return a;
  const [first, second] = inOrder(a, b) <= 0 ? [a, b] : [b, a];
  const seenBy = [...new Set([...first.seenBy, ...second.seenBy])];
  return { ...first, seenBy, node: seenBy.toSorted().join(",") };
}

function inOrder(a: EventRow, b: EventRow): number {
  return (
    (a.revision ?? Infinity) - (b.revision ?? Infinity) ||
    Number(a.seenBy.length > 0) - Number(b.seenBy.length > 0) ||
    a.clusterTimeMs - b.clusterTimeMs ||
    a.ordinal - b.ordinal ||
    // The cluster time of an idle node stands still.
    (a.time ?? "").localeCompare(b.time ?? "")
  );
}

/** What one node has answered. */
export interface Kept {
  readonly rows: readonly EventRow[];
  /** From where it goes on. */
  readonly resume: number;
}

/**
 * The part that is shown, and the token behind it. Without a start the latest are wanted; with one, the first, in whole
 * revisions. The token is the earliest of all nodes': what a node that is behind has yet to tell is not passed over, and
 * may be told twice.
 */
export function page(
  kept: readonly Kept[],
  from: number,
  limit: number,
): { readonly rows: EventRow[]; readonly resume: number; readonly cut: boolean } {
  const rows = merge(kept.map((each) => each.rows));
  const resume = Math.min(...kept.map((each) => each.resume));
  if (rows.length <= limit) return { rows, resume, cut: false };
  if (from === 0) return { rows: rows.slice(-limit), resume, cut: true };
  let end = limit;
  while (end < rows.length && rows[end]?.revision === rows[end - 1]?.revision) end += 1;
  const shown = rows.slice(0, end);
  return { rows: shown, resume: Math.min(resume, (shown.at(-1)?.revision ?? 0) + 1), cut: false };
}
