import type { Index } from "../raft/index.js";
import { HoldfastError } from "../wire/errors.js";
import { isServable } from "../wire/oldest-version.js";
import type { Member } from "./member.js";

/**
 * Resolves with an index when the state here has reached it, and is at least as new as any write that was answered before
 * the call.
 */
export function readBarrier(member: Member, deadlineMs: number): Promise<Index> {
  const { refusal } = member;
  if (refusal !== null) return Promise.reject(HoldfastError.fromDetail(refusal));
  const read = member.reads.add(deadlineMs);
  member.schedule();
  return read;
}

/** Asks the core for one position for all reads that wait. None sees a state below the oldest cluster version. */
export function askForReads({ reads, role, raft, machine }: Member): void {
  if (reads.hasNew && !reads.paused && role.leaderId !== 0 && isServable(machine.cluster()))
    raft.readIndex(reads.startRound());
}
