import { HoldfastError } from "../wire/errors.js";
import { stepAside } from "./elections.js";
import { repeatUnanswered } from "./forwarding.js";
import { demotionReason, waitedFor } from "./health.js";
import { doDuties } from "./leader-duties.js";
import { checkWaits } from "./leadership.js";
import { lookWhetherToStand } from "./meetings.js";
import type { Member } from "./member.js";
import { exchangeReports } from "./peer-reports.js";
import { compareStates } from "./state-comparison.js";
import { successionReason } from "./succession.js";
import { hasWork } from "./turn.js";
import { writeState } from "./writing.js";

/** Gauges are set this often; counting more often would only cost. */
const TICKS_PER_MEASURE = 25;
/** An event loop that was held for so long counts against a leader. */
const STALL_MS = 200;

/**
 * Time until the next tick. While no call waits here, several ticks of the core pass in one go, so that an idle node wakes up less
 * often: a leader has to be heard only three times in an election timeout, and its followers have to notice when it is not.
 */
export function untilNextTick(member: Member): number {
  const { rest, role, book, reads, transfers, waits, config } = member;
  const waiting =
    book.size +
    reads.size +
    transfers.size +
    waits.handovers.length +
    waits.changes.length +
    waits.spreading.length;
  const isLed = role.isLeader
    ? role.ready
    : role.leaderId !== 0 && rest.heardMs >= rest.lookedMs - config.tickMs;
  const atRest = Math.max(config.heartbeatTicks, Math.floor(config.electionTicks / 3));
  rest.ticks = waiting === 0 && isLed ? atRest : 1;
  rest.lookedMs = member.clock.monotonicMs();
  return rest.ticks * config.tickMs;
}

/** Ticks before the leader was heard are forgotten with that. */
function ticksPassed({ rest, role, config }: Member, nowMs: number): number {
  if (rest.ticks === 1) return 1;
  // A tick may come early.
  const passed = Math.min(rest.ticks, Math.round((nowMs - rest.lookedMs) / config.tickMs));
  return role.isLeader ? passed : Math.min(passed, Math.floor((nowMs - rest.heardMs) / config.tickMs));
}

/** All that a member does because time passes. */
export function tick(member: Member): void {
  if (member.dead !== null) return;
  const { raft, book, reads } = member;
  const nowMs = member.clock.monotonicMs();
  lookWhetherToStand(member);
  compareStates(member, nowMs);
  for (let left = ticksPassed(member, nowMs); left > 0; left--) raft.tick();
  reads.paused = false;
  book.expire(nowMs, () => waitedFor(member, "the command was not forwarded to a leader in time"));
  reads.expire(nowMs, () =>
    HoldfastError.fromDetail(waitedFor(member, "the read was not confirmed in time")),
  );
  checkWaits(member, nowMs);
  repeatUnanswered(member);
  writeState(member);
  const outranked = exchangeReports(member, nowMs) ? successionReason(member) : null;
  if (member.role.isLeader) {
    const reason = outranked ?? demotionReason(member, nowMs);
    if (reason !== null) stepAside(member, reason);
  }
  doDuties(member);
  if (++member.ticks % TICKS_PER_MEASURE === 0) measure(member);
  if (hasWork(member)) member.scheduleNow();
}

function measure({ meter, raft, stateWrites, reads }: Member): void {
  meter.gauge("raft_log_entries", raft.status().lastIndex - stateWrites.cut);
  meter.gauge("reads_pending", reads.size);
}

/** The loop was blocked: messages that arrived meanwhile have not been read yet. */
export function stalled({ dead, fitness, clock, meter, raft }: Member, lateMs: number): void {
  if (dead !== null) return;
  if (lateMs >= STALL_MS) {
    fitness.lastStallMs = clock.monotonicMs();
    fitness.stallsMs.push(fitness.lastStallMs);
  }
  fitness.disk.loopStalled(lateMs);
  meter.count("event_loop_stalls");
  raft.stalled();
}
