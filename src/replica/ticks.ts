import type { Clock, Scheduler, Timer } from "../runtime/api.js";
import { HoldfastError } from "../wire/errors.js";
import { stepAside } from "./elections.js";
import { repeatUnanswered } from "./forwarding.js";
import { demotionReason, waitedFor } from "./health.js";
import { doDuties } from "./leader-duties.js";
import { checkWaits } from "./leadership.js";
import { lookWhetherToStand } from "./meetings.js";
import type { Member } from "./member.js";
import { compareStates } from "./state-comparison.js";
import { hasWork } from "./turn.js";
import { writeState } from "./writing.js";

/** Gauges are set this often; counting more often would only cost. */
const TICKS_PER_MEASURE = 25;
/** An event loop that was held for so long counts against a leader. */
const STALL_MS = 200;

/** The ticks of the consensus core that pass at one tick of the member. */
export class Rest {
  /** How many were to pass at the next one. */
  ticks = 1;
  /** When the leader was last heard, and when this member last looked. */
  heardMs = 0;
  lookedMs = 0;
}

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
  if (member.role.isLeader) {
    const reason = demotionReason(member, nowMs);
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
  if (lateMs >= STALL_MS) fitness.stallsMs.push(clock.monotonicMs());
  meter.count("event_loop_stalls");
  raft.stalled();
}

/** What the ticker drives. */
export interface Ticked {
  /** Time has passed; this tick came so many milliseconds late. */
  tick(lateMs: number): void;
  /** The loop was blocked for `lateMs`: messages that arrived meanwhile have not been read yet. */
  stalled(lateMs: number): void;
  /** The next tick counts as its whole pause, and so must not come early. */
  isExact?(): boolean;
}

/**
 * Ticks that know when they are late, `pauseMs` apart. After a stall of the event loop an overdue timer fires before the
 * heartbeats that wait in the sockets are read. So a tick that is late by more than `lateMs` first tells of
 * the stall and lets one poll phase pass; the ticks that were missed are not made up for.
 */
export class Ticker {
  private timer: Timer | null = null;
  private dueMs = 0;
  private stopped = false;

  constructor(
    private readonly clock: Clock,
    private readonly scheduler: Scheduler,
    private readonly pauseMs: () => number,
    private readonly lateMs: number,
    private readonly target: Ticked,
  ) {}

  start(): void {
    this.dueMs = this.clock.monotonicMs() + this.pauseMs();
    this.arm();
  }

  /** Something has happened that may be due earlier than the next tick. */
  hasten(): void {
    const dueMs = this.clock.monotonicMs() + this.pauseMs();
    if (this.timer === null || dueMs >= this.dueMs) return;
    this.timer.cancel();
    this.dueMs = dueMs;
    this.arm();
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
  }

  private arm(): void {
    if (this.stopped) return;
    this.timer = this.scheduler.after(
      Math.max(0, this.dueMs - this.clock.monotonicMs()),
      () => this.fire(),
      this.target.isExact?.() ? undefined : "routine",
    );
  }

  private fire(): void {
    this.timer = null;
    if (this.stopped) return;
    const late = this.clock.monotonicMs() - this.dueMs;
    if (late > this.lateMs) {
      this.target.stalled(late);
      this.scheduler.soon(() => this.tickNow(late));
    } else {
      this.tickNow(late);
    }
  }

  private tickNow(lateMs: number): void {
    if (this.stopped) return;
    const now = this.clock.monotonicMs();
    this.target.tick(lateMs);
    const pauseMs = this.pauseMs();
    // Timers are a little late each time; a fixed grid keeps the rate, and a stall or an early tick starts a new grid.
    this.dueMs = lateMs < 0 || now - this.dueMs > pauseMs ? now + pauseMs : this.dueMs + pauseMs;
    this.arm();
  }
}
