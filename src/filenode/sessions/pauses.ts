import type { CoordinatorClient } from "../../coordinator/api.js";
import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";

/** How long measurements are batched: after a failover thousands of clients reconnect at once. */
const GATHER_MS = 50;
/** After its first response a client has this long to say how long it waited. */
const REPORT_WITHIN_MS = 150;
/** A client that asks for nothing for this long once it is back: the latest response to it counts as its first response. */
const IDLE_AFTER_MS = 500;

const TAKEOVERS_KEPT = 16;

/** The dependencies of the pause measurements. */
export interface PausesEnv {
  readonly runtime: Runtime;
  readonly coordinator: CoordinatorClient;
  readonly node: string;
  incarnation(): number;
}

/** A session that came here and whose client has not had a response yet. Times on the monotonic clock. */
interface Arrival {
  readonly epoch: number;
  readonly movedMs: number;
  /** When the client was back; zero: not yet. */
  backMs: number;
  /** The latest response to it of any kind: to its return, to a reconnect, or an error. */
  respondedMs: number;
  /**
   * From the client's last response to the move; zero: not known, one: there was none, the response came
   * after the move.
   */
  leadUs: number;
  /**
   * From here reclaim counts: the move, or the client's last response from the former owner if that came
   * later.
   */
  waitingSinceMs: number;
  /** From there to the first response. */
  reclaimUs: number;
}

/** Milliseconds of a monotonic clock as whole microseconds, at least one: zero means "not known". */
export function microseconds(ms: number): number {
  return Math.max(1, Math.round(ms * 1_000));
}

/**
 * Measures what moves of sessions cost their clients, as this node can see it, and notes it in the flight recorder:
 * as the former owner how long its release took, as the new one how long it was until the client had its first response.
 * Durations only, each by one clock. Figures that are lost with a node are missing in the record; nothing waits for them.
 */
export class Pauses {
  private readonly arrivals = new Map<number, Arrival>();
  /** When the latest takeovers were applied here, by the number of their record. */
  private readonly takeovers = new BoundedMap<number, number>(TAKEOVERS_KEPT);
  /** Requests in flight, of sessions that are being resumed or whose first response is awaited. */
  private readonly inFlight = new Map<number, number>();
  private gathered: v1.ISessionPause[] = [];
  private sending = false;

  constructor(private readonly env: PausesEnv) {}

  /** This node has released a session, under the epoch of its new owner. */
  released(sessionId: number, epoch: number, tookMs: number): void {
    if (epoch !== 0) this.note({ sessionId, epoch, reassignUs: microseconds(tookMs) });
  }

  /** A takeover was applied here: a client may settle at this node although its session was given to another. */
  takeover(failoverId: number): void {
    if (this.takeovers.has(failoverId)) return;
    this.takeovers.set(failoverId, this.env.runtime.clock.monotonicMs());
  }

  /** A session came here, now or with a takeover that was applied before. */
  arrived(sessionId: number, epoch: number, atMs?: number): void {
    const movedMs = atMs ?? this.env.runtime.clock.monotonicMs();
    const unknown = { backMs: 0, respondedMs: 0, leadUs: 0, reclaimUs: 0 };
    this.arrivals.set(sessionId, { epoch, movedMs, waitingSinceMs: movedMs, ...unknown });
  }

  /** Its client came at `cameMs`, and said how long it had then waited by its own clock; zero: it was not waiting. */
  clientBack(record: v1.ISessionRecord, cameMs: number, silentUs: number): void {
    const sessionId = record.id ?? 0;
    // The response may have been quicker than the event of the move.
    if (record.movedBy && !this.arrivals.has(sessionId))
      this.arrived(sessionId, record.epoch ?? 0, this.takeovers.get(record.movedBy));
    const arrival = this.arrivals.get(sessionId);
    if (arrival === undefined || arrival.backMs !== 0) return;
    arrival.backMs = this.env.runtime.clock.monotonicMs();
    if (silentUs > 0) {
      const lastResponseMs = cameMs - silentUs / 1_000;
      arrival.leadUs = microseconds(arrival.movedMs - lastResponseMs);
      arrival.waitingSinceMs = Math.max(arrival.movedMs, lastResponseMs);
    }
    this.responded(sessionId);
  }

  /**
   * A request begins on a connection of this session (zero: of none yet). A client that waits for one is not idle. Returns what
   * to call when it has its response; null where that does not matter.
   */
  begin(ownId: number, request: v1.IFileRequest): (() => void) | null {
    const resumed = request.attach?.resume?.context?.sessionId;
    const arrival = this.arrivals.size === 0 || request.ping ? undefined : this.arrivals.get(ownId);
    if (!resumed && arrival === undefined) return null;
    // SMB clients ask about the share before they reconnect their handles: their pause is not over then.
    if (arrival !== undefined && request.reconnect) arrival.reclaimUs = 0;
    const sessionId = resumed || ownId;
    this.inFlight.set(sessionId, (this.inFlight.get(sessionId) ?? 0) + 1);
    return () => {
      const left = (this.inFlight.get(sessionId) ?? 1) - 1;
      if (left === 0) this.inFlight.delete(sessionId);
      else this.inFlight.set(sessionId, left);
      this.responded(sessionId);
    };
  }

  private responded(sessionId: number): void {
    const arrival = this.arrivals.get(sessionId);
    if (arrival === undefined || arrival.reclaimUs !== 0) return;
    const { clock, scheduler } = this.env.runtime;
    const atMs = clock.monotonicMs();
    arrival.respondedMs = atMs;
    scheduler.after(IDLE_AFTER_MS, () => {
      const isIdle = arrival.respondedMs === atMs && !this.inFlight.has(sessionId);
      if (isIdle && this.arrivals.get(sessionId) === arrival) this.respondedAt(sessionId, atMs);
    });
  }

  /** A call of the session has got its response. */
  noteResponse(sessionId: number): void {
    if (this.arrivals.size > 0) this.respondedAt(sessionId, this.env.runtime.clock.monotonicMs());
  }

  /** A client that tries again and again for what another one holds is served, and would never be idle. */
  noteRejection(sessionId: number, { code }: v1.IErrorDetail): void {
    if (code === ErrorCode.LOCK_NOT_GRANTED || code === ErrorCode.SHARING_VIOLATION)
      this.noteResponse(sessionId);
  }

  private respondedAt(sessionId: number, atMs: number): void {
    const arrival = this.arrivals.get(sessionId);
    if (arrival === undefined || arrival.backMs === 0 || arrival.reclaimUs !== 0) return;
    arrival.reclaimUs = microseconds(atMs - arrival.waitingSinceMs);
    this.env.runtime.scheduler.after(REPORT_WITHIN_MS, () => {
      if (this.arrivals.get(sessionId) === arrival) this.reported(sessionId, 0);
    });
  }

  /** The client says how long it waited, by its own clock; zero: it has said nothing in time. */
  reported(sessionId: number, gapUs: number): void {
    const arrival = this.arrivals.get(sessionId);
    if (arrival === undefined || arrival.reclaimUs === 0) return;
    this.arrivals.delete(sessionId);
    const { epoch, leadUs, reclaimUs } = arrival;
    this.note({ sessionId, epoch, leadUs, reclaimUs, clientGapUs: gapUs });
  }

  /** The session is not here any more. */
  left(sessionId: number): void {
    this.arrivals.delete(sessionId);
  }

  private note(pause: v1.ISessionPause): void {
    this.gathered.push(pause);
    if (this.sending) return;
    this.sending = true;
    this.env.runtime.scheduler.after(GATHER_MS, () => void this.send());
  }

  private async send(): Promise<void> {
    while (this.gathered.length > 0) {
      const pauses = this.gathered.splice(0, limits.batchCommandsMax);
      const result = await this.env.coordinator.execute({
        notePauses: { node: this.env.node, nodeIncarnation: this.env.incarnation(), pauses },
      });
      if (result.error)
        this.env.runtime.log.info({ error: result.error.message }, "pauses of moves were not recorded");
    }
    this.sending = false;
  }
}
