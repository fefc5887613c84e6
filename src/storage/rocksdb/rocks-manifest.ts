import { FieldReader } from "./rocks-fields.js";
import { findRecord, isTorn, recordAt, contentEnd } from "./rocks-log.js";

/** What the database's list of files says: which of them it will read when it is opened. */
export interface Manifest {
  /** Size in bytes by number, of every table that counts. */
  readonly tables: ReadonlyMap<number, number>;
  /** Logs with a lower number are in the tables already. */
  readonly firstLog: number;
  /** Number of the last operation at the time of the last change of the list. */
  readonly lastSequence: number;
}

/** What a change of the list may hold, by the number in front of it. */
const Tag = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  deletedTable: 6,
  previousLog: 9,
  minLogToKeep: 10,
  newTable: 103,
  maxColumnFamily: 203,
  /** From here on every field tells its length, so that it can be passed over. */
  skippable: 8192,
} as const;
/** Ends the fields of a new table. */
const LAST_FIELD = 1;

/** Reads the list; throws a RangeError that says where it is not what was written. */
export function readManifest(log: Buffer): Manifest {
  const tables = new Map<number, number>();
  const numbers = { firstLog: -1, lastSequence: 0 };
  for (let at = 0, end = contentEnd(log); at < end; ) {
    const record = recordAt(log, at);
    if (typeof record === "number") {
      // A crash may tear the last change, which did not take place then.
      if (findRecord(log, record) === null && isTorn(log, at, record, null)) break;
      throw new RangeError(`it is not what was written at byte ${record}`);
    }
    applyChange(new FieldReader(record.payload), tables, numbers);
    at = record.end;
  }
  if (numbers.firstLog < 0) throw new RangeError("it names no log");
  return { tables, ...numbers };
}

function applyChange(
  change: FieldReader,
  tables: Map<number, number>,
  numbers: { firstLog: number; lastSequence: number },
): void {
  while (!change.done) {
    const tag = change.number();
    if (tag === Tag.comparator || tag >= Tag.skippable) change.bytes();
    else if (tag === Tag.logNumber) numbers.firstLog = Math.max(numbers.firstLog, change.number());
    else if (tag === Tag.lastSequence) numbers.lastSequence = change.number();
    else if (tag === Tag.deletedTable) {
      change.number(); // its level
      tables.delete(change.number());
    } else if (tag === Tag.newTable) addTable(change, tables);
    else if (isNumber(tag)) change.number();
    else throw new RangeError(`it has a field ${tag} that this program does not know`);
  }
}

function isNumber(tag: number): boolean {
  return (
    tag === Tag.nextFile || tag === Tag.previousLog || tag === Tag.minLogToKeep || tag === Tag.maxColumnFamily
  );
}

function addTable(change: FieldReader, tables: Map<number, number>): void {
  change.number(); // its level
  const number = change.number();
  const size = change.number();
  change.bytes(); // the first key
  change.bytes(); // the last key
  change.number(); // the first operation
  change.number(); // the last operation
  while (change.number() !== LAST_FIELD) change.bytes();
  tables.set(number, size);
}
