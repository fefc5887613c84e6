import { fail } from "./health.js";
import type { Member } from "./member.js";

/** State records are written before their time when so many entries were applied. */
const WRITE_ENTRIES = 1_000;
/** The log is cut before its time when it holds so many bytes. */
const CUT_BYTES = 64 * 1024 * 1024;

/**
 * Carries what was applied to the disk if it is time to, off the way of the responses; called after each slice of applying and
 * at each tick. At most one batch is in progress, and what changes meanwhile collects, so a record that changes often is
 * written once for many changes. What is not written at a crash is applied again from the log, which is cut only behind what
 * is written.
 */
export function writeState(member: Member): void {
  const { stateWrites, config, position } = member;
  const behind = position.index - stateWrites.written;
  if (behind <= 0 || stateWrites.underWay || stateWrites.suspended) return;
  const sinceMs = member.clock.monotonicMs() - stateWrites.lastStartMs;
  if (behind >= WRITE_ENTRIES || sinceMs >= config.stateWriteIntervalMs) write(member);
}

function write(member: Member): void {
  const { stateWrites, position } = member;
  const mark = { ...position };
  stateWrites.underWay = true;
  stateWrites.lastStartMs = member.clock.monotonicMs();
  member.storage.writeState(member.machine.takeDirty(), mark, (error) => {
    stateWrites.underWay = false;
    if (error !== null) return fail(member, error);
    if (mark.index > stateWrites.written && !stateWrites.suspended) {
      stateWrites.written = mark.index;
      member.raft.offerSnapshot(mark);
      cutLog(member);
    }
    if (stateWrites.waiting.length > 0) writeRest(member);
  });
}

/** Resolves when everything that is applied is on disk. */
export function flushState(member: Member): Promise<void> {
  return new Promise((resolve) => {
    member.stateWrites.waiting.push(resolve);
    if (!member.stateWrites.underWay) writeRest(member);
  });
}

function writeRest(member: Member): void {
  const { stateWrites, position } = member;
  if (position.index > stateWrites.written && !stateWrites.suspended) return write(member);
  for (const resolve of stateWrites.waiting.splice(0)) resolve();
}

/** Forgets log that the state on disk covers, but keeps some for followers that are a little behind. */
function cutLog(member: Member): void {
  const { stateWrites, terms } = member;
  const { compactEntries, compactKeepEntries } = member.config;
  let upTo = stateWrites.written - compactKeepEntries;
  const isLarge = stateWrites.bytesSinceCut >= CUT_BYTES;
  if (isLarge) {
    // The log is in memory too, and its usual number of entries would be gigabytes if they are large.
    upTo = Math.max(upTo, stateWrites.writtenAtBound);
    stateWrites.writtenAtBound = stateWrites.written;
    stateWrites.bytesSinceCut = 0;
  }
  const due = upTo - stateWrites.cut >= compactEntries || isLarge;
  if (!due || upTo <= stateWrites.cut) return;
  const cut = member.raft.compact(upTo);
  if (cut <= stateWrites.cut) return;
  stateWrites.bytesSinceCut = 0;
  stateWrites.cut = cut;
  member.storage.compactLog(cut, terms.at(cut));
  terms.forgetBefore(cut);
}
