import type { v1 } from "../../wire/index.js";
import { NO_LEAD_US, type Pause } from "../rules/pause-phases.js";
import type { FailoverRecord } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";

/**
 * How clusters of version 1 record a pause: what none of the processes has measured is added to the phase beside it. An
 * entry of such a log has to come to the same figures for ever, so nothing here may change.
 */

/** As much of a difference is believed to lie between processes; beyond that a client has waited for something else. */
const BETWEEN_US_MAX = 100_000;

function between(us: number): number {
  return Math.min(BETWEEN_US_MAX, Math.max(0, us));
}

interface MovePhases {
  readonly detectUs: 0;
  readonly electUs: 0;
  readonly fenceUs: number;
  readonly reassignUs: number;
  readonly reclaimUs: number;
  readonly betweenUs: 0;
}

/** The phases of a planned move. */
export function fittedMove(item: v1.IOperationItem, pause: Pause): MovePhases {
  const phases = item.reclaimUs ? releasedLate(item, pause.reassignUs) : moved(item, pause);
  return { detectUs: 0, electUs: 0, ...phases, betweenUs: 0 };
}

function moved(item: v1.IOperationItem, pause: Pause) {
  const { leadUs, clientGapUs } = pause;
  let reassignUs = Math.max(pause.reassignUs, item.reassignUs ?? 0);
  let fenceUs = item.fenceUs ?? 0;
  if (leadUs > 0) {
    const mostUs = Math.max(leadUs, clientGapUs - pause.reclaimUs);
    fenceUs = Math.min(fenceUs, Math.max(0, mostUs - reassignUs));
    reassignUs = Math.min(reassignUs, mostUs);
  }
  reassignUs += between(leadUs - fenceUs - reassignUs);
  return { fenceUs, reassignUs, reclaimUs: fitted(pause, fenceUs + reassignUs) };
}

/** Reclaim as the client's own figure has it, within the same bound both ways, and never nothing. */
function fitted({ clientGapUs, reclaimUs }: Pause, beforeUs: number): number {
  if (clientGapUs === 0) return reclaimUs;
  const missingUs = clientGapUs - beforeUs - reclaimUs;
  return missingUs >= 0
    ? reclaimUs + between(missingUs)
    : Math.max(Math.min(1, reclaimUs), reclaimUs - between(-missingUs));
}

/** The former owner's figure comes last: it divides again what was told before. */
function releasedLate(item: v1.IOperationItem, releaseUs: number) {
  const togetherUs = (item.fenceUs ?? 0) + (item.reassignUs ?? 0);
  const reassignUs = Math.min(releaseUs, togetherUs);
  return { fenceUs: togetherUs - reassignUs, reassignUs, reclaimUs: item.reclaimUs ?? 0 };
}

/** The phases of a takeover: the client's last response is a sign of life of its owner as well. */
export function fitTakeover(record: FailoverRecord, session: SessionRow, pause: Pause): void {
  if (pause.leadUs > NO_LEAD_US) align(record, pause.leadUs);
  if (pause.reclaimUs === 0) return;
  const beforeUs = record.detectUs + record.electUs + record.fenceUs + record.reassignUs;
  const reclaimUs = pause.reclaimUs + between(pause.clientGapUs - beforeUs - pause.reclaimUs);
  if (reclaimUs <= record.reclaimUs) return;
  record.reclaimUs = reclaimUs;
  record.slowestSession = session.r.id;
}

function align(record: FailoverRecord, leadUs: number): void {
  const knownUs = record.detectUs + record.electUs + record.fenceUs;
  if (knownUs === 0) {
    record.detectUs = Math.max(0, leadUs - record.reassignUs);
    return;
  }
  let excessUs = knownUs + record.reassignUs - leadUs;
  if (excessUs < 0) {
    const moreUs = Math.min(-excessUs, record.detectSlackUs);
    record.detectUs += moreUs;
    record.detectSlackUs -= moreUs;
    return;
  }
  record.detectSlackUs = 0;
  for (const phase of ["detectUs", "electUs", "fenceUs"] as const) {
    if (excessUs <= 0) return;
    const cutUs = Math.min(excessUs, record[phase]);
    record[phase] -= cutUs;
    excessUs -= cutUs;
  }
}
