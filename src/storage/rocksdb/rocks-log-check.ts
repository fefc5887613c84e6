import { readU64 } from "../bytes.js";
import { findRecord, isTorn, recordAt, contentEnd, type LogRecord } from "./rocks-log.js";

/** A file of the write-ahead log that the database will read when it is opened. */
export interface LogFile {
  readonly name: string;
  readonly bytes: Buffer;
}

/** What is known of the log from elsewhere. */
export interface LogBounds {
  /** Number of the last operation that the tables were known to hold. */
  readonly lastSequence: number;
  /** This many synced batches were acknowledged, or more. */
  readonly acknowledged: number;
}

/** Where the log ends: what stands there and in later files was never acknowledged. */
export interface LogEnd {
  readonly file: number;
  readonly at: number;
}

/** A place in the log that is not what was written. */
export interface LogDamage {
  readonly name: string;
  readonly at: number;
  readonly why: string;
}

/** The put of the store's own key ends every synced batch: type, length of the key, the key, length of the value. */
const SYNC_PUT = Buffer.from([1, 1, 0, 8]);

/**
 * Reads the log as the database will, which jumps over what is broken and goes on behind it. A crash may tear the log
 * behind the last acknowledged write, whose sync made all before it durable: there it ends. Anything else is damage.
 */
export function checkLog(files: readonly LogFile[], bounds: LogBounds): LogEnd | LogDamage | null {
  let sequence = bounds.lastSequence + 1;
  let synced = 0;
  for (const [file, { name, bytes: log }] of files.entries()) {
    for (let at = 0, end = contentEnd(log); at < end; ) {
      const record = recordAt(log, at);
      const broken = typeof record === "number" ? record : at;
      if (typeof record !== "number") {
        const batch = batchOf(record);
        // Only the first file may begin with what the tables hold already.
        if (batch.sequence <= sequence) {
          sequence = Math.max(sequence, batch.sequence + batch.count);
          synced = Math.max(synced, batch.synced);
          at = record.end;
          continue;
        }
      }
      const why = damageAt(files, { file, at }, broken, synced, bounds.acknowledged);
      return why === null ? { file, at } : { name, at: broken, why };
    }
  }
  return null;
}

/** Why a crash cannot have left what stands at `broken`, behind synced batch `before`; null when it can. */
function damageAt(
  files: readonly LogFile[],
  { file, at }: LogEnd,
  broken: number,
  before: number,
  acknowledged: number,
): string | null {
  const log = (files[file] as LogFile).bytes;
  const isMissing = typeof recordAt(log, broken) !== "number";
  if (!isMissing && !isTorn(log, at, broken, findRecord(log, broken)?.start ?? null))
    return "a record was written whole and has changed";
  // One synced batch may have been in progress, the next one. Whatever was written behind it, or it itself when it was
  // acknowledged, was written after all before it was on the disk.
  let ended = false;
  for (const record of recordsFrom(files, file, broken)) {
    const { synced } = batchOf(record);
    if (ended || (synced > 0 && (synced <= acknowledged || (before > 0 && synced !== before + 1))))
      return "records are missing, and later ones are there";
    ended = synced > 0;
  }
  return null;
}

function* recordsFrom(files: readonly LogFile[], file: number, at: number): Generator<LogRecord> {
  for (const { bytes: log } of files.slice(file)) {
    for (let record = findRecord(log, at); record !== null; record = findRecord(log, record.end))
      yield record;
    at = 0;
  }
}

/** What a record says of its batch: number of its first operation, how many, and of the sync that it ended with. */
function batchOf({ payload }: LogRecord): { sequence: number; count: number; synced: number } {
  if (payload.length < 12) return { sequence: 0, count: 0, synced: 0 };
  const end = payload.length - 8;
  return {
    sequence: payload.readUInt32LE(0) + payload.readUInt32LE(4) * 2 ** 32,
    count: payload.readUInt32LE(8),
    synced: payload.subarray(end - 4, end).equals(SYNC_PUT) ? readU64(payload, end) : 0,
  };
}
