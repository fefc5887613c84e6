import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { type FailoverRow, failoverRow, outageRow, pauseText } from "../admin/failovers.js";
import type { EventRow } from "../admin/merge-events.js";
import { count, fineDuration } from "../wire/format.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import { list } from "./headline.js";
import type { MoveView, Phase, Unfinished } from "./picture.js";

/** What happened to the node that a record tells of. */
const WHAT: Record<string, string> = {
  failover: "failed",
  drain: "was drained",
};

/** The cause of a node that took its leave: the record is of the same kind as that of one that died. */
const LEFT = "orderly stop";

const UNFINISHED: Record<string, string> = { running: "is running", cancelled: "was cancelled" };

/** What a record does not tell. */
export interface Circumstances {
  /** The former owner is a foreign file server. */
  readonly isOfServer?: boolean;
  /** The resume keys that it still has, although it is down. */
  readonly orphans?: number;
  readonly unfinished?: Unfinished | undefined;
}

/** A record of a takeover or of a planned move, for people. */
export function moveView(
  record: Decoded<v1.IFailoverRecord>,
  { isOfServer = false, orphans = 0, unfinished }: Circumstances = {},
): MoveView {
  const row = failoverRow(record);
  const noun = isOfServer || row.keys > 0 ? "resume key" : "session";
  const what = record.cause === LEFT ? "was stopped" : WHAT[record.kind];
  // The record has phases all the same, but no client's pause ended with them.
  const hasNoPause = row.keys + row.sessions === 0 && (isOfServer || unfinished !== undefined);
  return {
    id: String(record.id),
    atMs: Date.parse(record.wallTime) || 0,
    from: row.formerOwners,
    what: `${row.from === "" ? "A node" : list(row.formerOwners)} ${what ?? `transferred ${noun}s`}`,
    where: [whereTo(row, noun, orphans), ...losses(row)].join(" "),
    ...(unfinished && unfinishedText(row, noun, unfinished)),
    cause: [row.cause.replace(/^operator/, (word) => userIn(row.requestedBy) || word), row.reason]
      .filter(Boolean)
      .join(": "),
    ...(hasNoPause
      ? { pauseMs: 0, pause: "-", phases: [] }
      : { pauseMs: row.pauseMs, pause: pauseText(row), phases: phasesOf(row) }),
    key: row.key,
    unfinished,
  };
}

/** A loss of the quorum, dated at its beginning. */
export function outageView(record: Decoded<v1.IFailoverRecord>): MoveView {
  const { id, when, until, pauseMs, cause } = outageRow(record);
  const pause = fineDuration(pauseMs);
  return {
    id,
    atMs: Date.parse(when),
    untilMs: Date.parse(until),
    from: [],
    what: "The quorum was lost",
    where: "No client was served.",
    cause,
    pauseMs,
    pause,
    phases: [{ kind: "elect", ms: pauseMs, time: pause, says: "without a leader" }],
  };
}

function unfinishedText(row: FailoverRow, noun: string, { state, error }: Unfinished) {
  const from = list(row.formerOwners);
  const moved = row.key === "" ? `${noun}s` : `resume key ${row.key}`;
  const subject = row.kind === "drain" ? `The drain of ${from}` : `The transfer of ${moved} from ${from}`;
  const nothing = state === "running" ? "Nothing has moved yet." : "Nothing moved.";
  return {
    what: `${subject} ${UNFINISHED[state] ?? state}`,
    where: [
      ...(error === "" ? [] : [`${error}.`]),
      row.keys + row.sessions === 0 ? nothing : whereTo(row, noun),
      ...losses(row),
    ].join(" "),
  };
}

export const LOCK_KINDS = ["lock-recalled", "lock-closed"];
/** The text of those events, if an operator has caused them. It is replicated, so it does not change. */
const BY_OPERATOR = /^lock (.*?) was (lost: )?(recalled|revoked|closed)(?: by (.*?))?(?:: (.*))?$/s;

/** The transfers and closes of named locks, which have no record but their events. Shared holders have an event each. */
export function lockTransfers(events: readonly EventRow[]): MoveView[] {
  const told = events.filter(({ kind, text }) => LOCK_KINDS.includes(kind) && BY_OPERATOR.test(text));
  return [...new Map(told.map((row) => [row.revision, row])).values()].map(({ revision, time, text }) => {
    const [, file = "", lost, how = "", who = "", reason] = BY_OPERATOR.exec(text) ?? [];
    const asked =
      how === "recalled" ? "Its holder was asked to release it." : "Its holder's renewals were ended.";
    return {
      id: `lock ${revision}`,
      atMs: Date.parse(time ?? "") || 0,
      from: [],
      what: `Lock ${file.replace(`${BUILT_IN_SHARE}:/${lockPath("")}`, "")} was ${how}`,
      where: lost ? "It was taken from its holder at once." : asked,
      cause: [userIn(who) || "operator", reason].filter(Boolean).join(": "),
      pauseMs: 0,
      pause: "-",
      phases: [],
    };
  });
}

const userIn = (principal: string) => principal.replace(/^user:/, "");

function whereTo({ formerOwners, sessions, keys, key, to }: FailoverRow, noun: string, orphans = 0): string {
  const [they, their] = formerOwners.length > 1 ? ["They", "Their"] : ["It", "Its"];
  // Without a peer, a server's keys stay where they are.
  if (keys === 0 && orphans > 0) return `No server has taken over its ${count(orphans, "resume key")}.`;
  if (keys + sessions === 0) return noun === "session" ? `${they} had no sessions.` : "No resume key moved.";
  return `${their} ${key === "" ? count(keys || sessions, noun) : `resume key ${key}`} moved to ${list(to)}.`;
}

function losses({ lost, handlesClosed }: FailoverRow): string[] {
  return [
    ...(lost > 0 ? [`${count(lost, "session")} expired, with all handles and locks.`] : []),
    ...(handlesClosed > 0 ? [`That closed ${count(handlesClosed, "non-persistent handle")}.`] : []),
  ];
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
