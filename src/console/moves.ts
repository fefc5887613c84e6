import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { count } from "../wire/format.js";
import { list } from "./headline.js";
import type { MoveView, Phase } from "./picture.js";

/** What happened to the node that a record tells of. */
const WHAT: Record<string, string> = {
  failover: "failed",
  drain: "was drained",
  transfer: "transferred sessions",
};

/** The cause of a node that took its leave: the record is of the same kind as that of one that died. */
const LEFT = "orderly stop";

/** A record of a takeover or of a planned move, for people. */
export function moveView(record: Decoded<v1.IFailoverRecord>): MoveView {
  const from = record.from;
  const sessions = record.sessions;
  const phases = phasesOf(record);
  const what = record.cause === LEFT ? "was stopped" : WHAT[record.kind];
  return {
    id: String(record.id),
    atMs: Date.parse(record.wallTime) || 0,
    what: `${from} ${what ?? "transferred sessions"}`,
    where:
      sessions === 0
        ? "It had no sessions."
        : `Its ${count(sessions, "session")} moved to ${list(record.to)}.`,
    cause: [record.cause, record.reason].filter(Boolean).join(": "),
    pauseMs: phases.reduce((all, { ms }) => all + ms, 0),
    phases,
  };
}

function phasesOf(record: Decoded<v1.IFailoverRecord>): Phase[] {
  const planned = record.kind !== "failover";
  const phases: Phase[] = [
    { kind: "wait", ms: record.detectUs / 1000, says: "failure detection" },
    {
      kind: "margin",
      ms: record.fenceUs / 1000,
      says: planned ? "calls in flight" : "fencing",
    },
    {
      kind: "move",
      ms: (record.reassignUs + record.reclaimUs + record.betweenUs) / 1000,
      says: "takeover and reconnect",
    },
  ];
  return phases.filter(({ ms }) => ms > 0);
}

/** How many sessions of a move have not found their client again yet. */
export function awaited(record: Decoded<v1.IFailoverRecord>): number {
  return Math.max(0, record.sessions - record.sessionsBack - record.sessionsLost);
}
