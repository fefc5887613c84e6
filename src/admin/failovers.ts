import type { Decoded } from "../wire/decoded.js";
import { fineDuration, num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";

export type FailoverRow = ReturnType<typeof failoverRow>;

/** The cluster does not see a key's client, so it measures no pause when an owner hands keys over. */
export function pauseText({ keys, pauseMs }: FailoverRow): string {
  return keys > 0 && pauseMs === 0 ? "-" : fineDuration(pauseMs);
}

/** When the quorum was lost, and when it was back. */
export function outageRow(record: Decoded<v1.IFailoverRecord>) {
  const { id, when, pauseMs, cause } = failoverRow(record);
  return { id, when, until: new Date(Date.parse(when) + pauseMs).toISOString(), pauseMs, cause };
}

/** A record as `holdfast failovers` and the console show it; keys are those of the JSON. */
export function failoverRow(record: Decoded<v1.IFailoverRecord>) {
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
    keys: record.keys,
    formerOwners: record.from.split(",").filter(Boolean),
    requestedBy: record.requestedBy,
    key: record.key,
    handlesClosed: record.handlesClosed,
  };
}
