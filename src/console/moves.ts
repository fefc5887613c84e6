import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { type FailoverRow, failoverRow, pauseText } from "../admin/failovers.js";
import { count, fineDuration } from "../wire/format.js";
import { list } from "./headline.js";
import type { MoveView, Phase } from "./picture.js";

/** What happened to the node that a record tells of. */
const WHAT: Record<string, string> = {
  failover: "failed",
  drain: "was drained",
};

/** The cause of a node that took its leave: the record is of the same kind as that of one that died. */
const LEFT = "orderly stop";

/** A record of a takeover or of a planned move, for people. */
export function moveView(record: Decoded<v1.IFailoverRecord>): MoveView {
  const [moved, noun] = record.keys > 0 ? [record.keys, "resume key"] : [record.sessions, "session"];
  const row = failoverRow(record);
  const [they, their] = row.formerOwners.length > 1 ? ["They", "Their"] : ["It", "Its"];
  const what = record.cause === LEFT ? "was stopped" : WHAT[record.kind];
  return {
    id: String(record.id),
    atMs: Date.parse(record.wallTime) || 0,
    from: row.formerOwners,
    what: `${list(row.formerOwners)} ${what ?? `transferred ${noun}s`}`,
    where:
      moved === 0
        ? `${they} had no sessions.`
        : `${their} ${count(moved, noun)} moved to ${list(record.to)}.`,
    cause: [record.cause, record.reason].filter(Boolean).join(": "),
    pauseMs: row.pauseMs,
    pause: pauseText(row),
    phases: phasesOf(row),
  };
}

function phasesOf(row: FailoverRow): Phase[] {
  const phase = (kind: Phase["kind"], ms: number, says: string) => ({
    kind,
    ms,
    time: fineDuration(ms),
    says,
  });
  return [
    phase("wait", row.detectMs, "failure detection"),
    phase("elect", row.electMs, "election"),
    phase("margin", row.fenceMs, row.kind === "failover" ? "fencing" : "calls in flight"),
    phase("move", row.reassignMs + row.reclaimMs + row.betweenMs, "takeover and reconnect"),
  ].filter(({ ms }) => ms > 0);
}
