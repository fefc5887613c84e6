import { isDamage } from "../storage/errors.js";
import { ErrorCode, errorDetail, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { MemberHealth } from "./api.js";
import { EXIT_DATA_DAMAGED, EXIT_STORAGE_FAILED } from "./deps.js";
import { closeWaits } from "./leadership.js";
import type { Member } from "./member.js";
import {
  cutOffPeers,
  DISK_STALL_MS,
  hasStalledDisk,
  isBehind,
  isIsolated,
  lagEntriesOf,
  lagsOf,
  SLOW_DISK_MS,
} from "./peer-reports.js";
import { bestSuccessor } from "./succession.js";
import { type Condition, condition, conditionIf } from "../wire/conditions.js";

/** A leader whose event loop was held so often within the window hands its leadership over. */
const LOOP_STALLS_MAX = 3;
const STALL_WINDOW_MS = 10_000;

// ---- what is told ----------------------------------------------------------------------------------------------------

/** What keeps this member from working as it should. */
export function conditionsOf({ dead, role, deps, storage }: Member): Condition[] {
  const pendingMs = storage.oldestPendingSyncMs();
  const found = conditionIf("MEMBER_FAILED", dead ?? "");
  if (role.leaderId === 0) found.push(condition("LEADER_UNKNOWN", "no leader is known"));
  if (deps.diskLow()) found.push(condition("DATA_DISK_FULL", "the disk is nearly full"));
  if (pendingMs >= DISK_STALL_MS)
    found.push(
      condition("DATA_DISK_STALLED", `a disk write has been pending for ${Math.round(pendingMs)} ms`),
    );
  return found;
}

export function healthOf(member: Member): MemberHealth {
  const diskMs = Math.round(member.fitness.disk.currentMs(member.clock.monotonicMs()));
  return {
    cutOffFrom: cutOffPeers(member),
    isIsolated: isIsolated(member),
    slowDiskMs: diskMs >= SLOW_DISK_MS ? diskMs : 0,
    hasStalledDisk: hasStalledDisk(member),
    isBehind: isBehind(member),
    lags: lagsOf(member),
    lagEntries: lagEntriesOf(member),
  };
}

/** The response when more commands wait at a node than it can hold. */
export function overloaded(node: string, waiting: number): v1.IErrorDetail {
  return errorDetail(ErrorCode.OVERLOADED, `${waiting} commands wait at ${node}`, { node, retryAfterMs: 50 });
}

/** The response to a call that waited in vain and certainly had no effect. */
export function waitedFor({ role }: Member, what: string): v1.IErrorDetail {
  if (role.leaderId !== 0) return errorDetail(ErrorCode.DEADLINE_EXCEEDED, what);
  return errorDetail(ErrorCode.NO_QUORUM, `${what}: no leader is known`, {
    next: "holdfast status",
    retryAfterMs: 200,
  });
}

// ---- fit to lead -----------------------------------------------------------------------------------------------------

/**
 * Why a leader should hand over now; null when it need not. One whose disk hangs or whose event loop keeps stalling answers
 * heartbeats and nothing else; it is worse than an election. At most once in a window, so that a cluster whose disks are all
 * slow does not pass the leadership around.
 */
export function demotionReason(member: Member, nowMs: number): string | null {
  const { fitness } = member;
  if (nowMs - fitness.lastDemotionMs < STALL_WINDOW_MS) return null;
  const reason = diskReason(member) ?? loopReason(member, nowMs);
  if (reason !== null) {
    fitness.lastDemotionMs = nowMs;
    fitness.stallsMs = [];
  }
  return reason;
}

function diskReason({ storage }: Member): string | null {
  const oldestMs = storage.oldestPendingSyncMs();
  return oldestMs >= DISK_STALL_MS ? `a disk write has been pending for ${Math.round(oldestMs)} ms` : null;
}

function loopReason(member: Member, nowMs: number): string | null {
  const { fitness, reports } = member;
  fitness.stallsMs = fitness.stallsMs.filter((atMs) => nowMs - atMs < STALL_WINDOW_MS);
  if (fitness.stallsMs.length < LOOP_STALLS_MAX) return null;
  // Where load stalls all members, leadership would only go round.
  if (reports.peers.get(bestSuccessor(member))?.report.stalls) return null;
  return `the event loop stalled ${fitness.stallsMs.length} times in ${STALL_WINDOW_MS} ms`;
}

// ---- the end ---------------------------------------------------------------------------------------------------------

/** The member cannot go on: a disk that failed or is damaged, or data of a newer version. */
export function fail(member: Member, error: Error): void {
  if (member.dead !== null) return;
  const { dead, said, code, exitCode, next } = demiseOf(member.config.name, error);
  member.dead = dead;
  member.log.error({ error: error.message }, said);
  member.ticker.stop();
  failAll(member, errorDetail(code, dead));
  member.deps.onFatal(dead, exitCode, next);
}

/** In words: for later callers of the member, for the log of the node, and what an operator can do. */
function demiseOf(name: string, error: Error) {
  // To leave out what is not understood would part this member from the rest.
  if (error instanceof HoldfastError && error.code === ErrorCode.UNSUPPORTED_VERSION)
    return {
      dead: `${name} is older than its cluster: ${error.message}`,
      said: "this version is too old; this node stops",
      code: error.code,
      exitCode: EXIT_DATA_DAMAGED,
      next: error.extras.next,
    };
  const damaged = isDamage(error);
  return {
    dead: `the disk of ${name} ${damaged ? "is corrupt" : "failed"}: ${error.message}`,
    said: "the disk failed; this node stops",
    code: ErrorCode.STORAGE_FAILED,
    exitCode: damaged ? EXIT_DATA_DAMAGED : EXIT_STORAGE_FAILED,
  };
}

/** Everything that waits here gets its response; commands that were never sent get this one. */
export function failAll(member: Member, error: v1.IErrorDetail): void {
  member.book.close(error);
  member.reads.close();
  closeWaits(member);
}
