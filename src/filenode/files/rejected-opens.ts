import type { Clock } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";

/** A client whose open was rejected because others have the file, and that may be retrying. */
export interface RejectedOpen {
  readonly sessionId: number;
  readonly share: string;
  readonly path: string;
  readonly why: string;
  readonly firstMs: number;
  lastMs: number;
  times: number;
}

const KEPT = 256;
/** A program that has not retried for this long has given up. */
const FORGOTTEN_AFTER_MS = 60_000;

const IN_THE_WAY: ReadonlySet<number> = new Set([
  ErrorCode.SHARING_VIOLATION,
  ErrorCode.FILE_NOT_AVAILABLE,
  ErrorCode.DELETE_PENDING,
]);

/**
 * This node's latest rejected opens, in memory only. Programs retry a rejected open, which users see as
 * waiting; the log knows only of parked calls.
 */
export class RejectedOpens {
  private readonly latest = new BoundedMap<string, RejectedOpen>(KEPT);

  constructor(private readonly clock: Clock) {}

  note(sessionId: number, request: v1.IFileRequest, error: v1.IErrorDetail): void {
    const what = request.open ?? request.remove;
    if (!what || !IN_THE_WAY.has(error.code ?? 0)) return;
    const { share = "", path = "" } = what;
    const key = `${sessionId} ${share}:${path}`;
    const nowMs = this.clock.monotonicMs();
    const known = this.latest.get(key);
    const entry = known ?? {
      sessionId,
      share: share ?? "",
      path: path ?? "",
      why: error.message ?? "",
      firstMs: nowMs,
      lastMs: nowMs,
      times: 0,
    };
    entry.times += 1;
    entry.lastMs = nowMs;
    this.latest.renew(key, entry);
  }

  /** It has the file now. */
  served(sessionId: number, request: v1.IFileRequest): void {
    const what = request.open ?? request.remove;
    if (what && this.latest.size > 0) this.latest.delete(`${sessionId} ${what.share}:${what.path}`);
  }

  list(): readonly RejectedOpen[] {
    const sinceMs = this.clock.monotonicMs() - FORGOTTEN_AFTER_MS;
    return [...this.latest.values()].filter(({ lastMs }) => lastMs > sinceMs);
  }
}
