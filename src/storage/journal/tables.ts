import { join } from "node:path";
import type { Scheduler } from "../../runtime/api.js";
import { isDeleted } from "./entries.js";
import { readCatalog, segmentName, segmentsIn, tableName, tablesIn, writeCatalog } from "./catalog.js";
import { type Files, isFull, syncDirectory } from "./files.js";
import { type JournalPlace, JournalReader, segmentsFrom } from "./journal-reader.js";
import { joined, MergedView } from "./merged-view.js";
import type { JournalRecord } from "./record.js";
import { type FoundJournal, recover } from "./recover.js";
import { type Run, sortedRun } from "./run.js";
import { Table, writeTable } from "./table.js";

/** So many segments of the journal are put into a table together: most entries of a log are deleted again by then. */
const SEGMENTS_A_TABLE = 4;
/** So many tables are merged at once, at least. */
const TABLES_A_MERGE = 4;
/** Parts of the journal that were read and sorted are joined when they are this many. */
const SORTED_PARTS_MAX = 8;

/** What a new table has to leave free on the disk. */
const SPACE_LEFT_BYTES = 16 * 1024 * 1024;

/** A reader's place in what was there when it began. */
interface View {
  readonly entries: MergedView;
  readonly tables: readonly Table[];
}

/**
 * What a store holds, sorted: tables on the disk, and above them what only the journal has yet, which is read when
 * it is asked for or when it is time for a new table. A journal segment is removed once a table and the catalog that
 * names it are on the disk. Every call is done when it returns, so this runs on a thread of its own.
 */
export class Tables {
  readonly #directory: string;
  readonly #files: Files;
  readonly #scheduler: Scheduler;
  readonly #reader: JournalReader;
  readonly #views = new Map<number, View>();
  #tables: readonly Table[] = [];
  /** The first record that is in no table. */
  #journalFrom: number;
  /** From the journal, the oldest first. */
  #recent: Run[] = [];
  /** How many of `#recent`, from the oldest, are being written into a table. */
  #leaving = 0;
  #nextTable: number;
  #closed = false;
  #tidying: Promise<void> | null = null;

  /** Reads the catalog and the journal. Rejects what is damaged, and makes durable what it found. */
  constructor(directory: string, files: Files, scheduler: Scheduler) {
    this.#directory = directory;
    this.#files = files;
    this.#scheduler = scheduler;
    const catalog = readCatalog(files, directory);
    this.#nextTable = (tablesIn(files, directory).at(-1) ?? 0) + 1;
    this.#journalFrom = catalog.journalFrom;
    this.#reader = new JournalReader(files, directory, {
      segment: 0,
      offset: 0,
      record: catalog.journalFrom,
    });
    const segments = segmentsFrom(files, directory, catalog.journalFrom);
    let last: FoundJournal["last"] = null;
    for (const segment of segments) {
      const records = this.#reader.read(segment);
      const from = records.at(-1)?.at;
      if (from !== undefined) last = { segment, from, to: this.place.offset };
      this.#sort(records);
    }
    try {
      for (const info of catalog.tables) this.#tables = [...this.#tables, new Table(files, directory, info)];
      recover(files, directory, catalog, { records: this.place.record - 1, segments, last });
    } catch (error) {
      for (const table of this.#tables) table.release();
      throw error;
    }
  }

  /** Where the journal ends. */
  get place(): JournalPlace {
    return this.#reader.place;
  }

  /** The value of `key` when the journal ended at `upTo`, and `waiting` are entries that are not in it yet. */
  get(key: Buffer, upTo: JournalPlace, waiting: Buffer): Uint8Array | null {
    const view = new MergedView(this.#runs(upTo, waiting), key, Buffer.concat([key, Buffer.alloc(1)]));
    return view.next() && !isDeleted(view.bytes, view.at) ? Uint8Array.from(view.value) : null;
  }

  /** Begins a view of the keys from `from` on and below `to`, of the same moment. */
  open(view: number, from: Buffer, to: Buffer, upTo: JournalPlace, waiting: Buffer): void {
    const entries = new MergedView(this.#runs(upTo, waiting), from, to);
    const tables = this.#tables;
    for (const table of tables) table.hold();
    this.#views.set(view, { entries, tables });
  }

  /** The next entries of a view, one behind the other: up to `countMax` and about `bytesMax` bytes, none at the end. */
  next(view: number, countMax: number, bytesMax: number): Buffer {
    const { entries } = this.#views.get(view) as View;
    const parts: Buffer[] = [];
    let bytes = 0;
    // Entries that lie one behind the other are copied together.
    let source: Buffer = Buffer.alloc(0);
    let [start, end] = [0, 0];
    for (let count = 0; count < countMax && (count === 0 || bytes < bytesMax) && entries.next(); ) {
      if (isDeleted(entries.bytes, entries.at)) continue;
      count++;
      bytes += entries.end - entries.at;
      if (entries.bytes !== source || entries.at !== end) {
        parts.push(source.subarray(start, end));
        source = entries.bytes;
        start = entries.at;
      }
      end = entries.end;
    }
    parts.push(source.subarray(start, end));
    const all = Buffer.from(new ArrayBuffer(bytes));
    let at = 0;
    for (const part of parts) at += part.copy(all, at);
    return all;
  }

  closeView(view: number): void {
    for (const table of this.#views.get(view)?.tables ?? []) table.release();
    this.#views.delete(view);
  }

  /**
   * A segment was filled up: makes a new table when it is time, and merges tables. Others get their turn meanwhile. Without
   * space for it nothing changes, and the next filled segment is the next attempt.
   */
  async tidy(upTo: JournalPlace): Promise<void> {
    while (this.#tidying !== null) await this.#tidying;
    this.#tidying = this.#inTurns(this.#tidy(upTo));
    try {
      await this.#tidying;
    } catch (error) {
      if (!isFull(error)) throw error;
    } finally {
      this.#tidying = null;
    }
  }

  /** Ends what is in progress and closes all files. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#tidying?.catch(() => undefined);
    for (const view of [...this.#views.keys()]) this.closeView(view);
    for (const table of this.#tables) table.release();
    this.#tables = [];
  }

  async #inTurns(steps: Generator<void, void>): Promise<void> {
    while (steps.next().done !== true) {
      await new Promise<void>((resolve) => this.#scheduler.soon(resolve));
      if (this.#closed) steps.return();
    }
  }

  /** Whether a table of `bytes` leaves space for the journal. A disk that is filled for a moment is full for everybody. */
  #hasSpaceFor(bytes: number): boolean {
    const { bavail, bsize } = this.#files.statfsSync(this.#directory);
    return bavail * bsize > bytes + SPACE_LEFT_BYTES;
  }

  *#tidy(upTo: JournalPlace): Generator<void, void> {
    if (
      segmentsIn(this.#files, this.#directory).filter((segment) => segment < upTo.segment).length <
      SEGMENTS_A_TABLE
    )
      return;
    yield* this.#store(upTo);
    yield* this.#merge();
  }

  /** Puts into a new table what only the journal has, and removes the segments that are not needed any more. */
  *#store(upTo: JournalPlace): Generator<void, void> {
    for (const records of this.#reader.readTo(upTo)) {
      this.#sort(records);
      yield;
    }
    const { record, segment: needed } = this.place;
    const leaving = [...this.#recent];
    if (!this.#hasSpaceFor(bytesOf(leaving))) return;
    this.#leaving = leaving.length;
    try {
      yield* this.#replace(this.#tables.length, leaving, record);
      this.#recent = this.#recent.slice(leaving.length);
    } finally {
      this.#leaving = 0;
    }
    for (const segment of segmentsIn(this.#files, this.#directory))
      if (segment < needed) this.#remove(segmentName(segment));
  }

  /** Makes one table of the newest ones where none of them is much larger than those after it together. */
  *#merge(): Generator<void, void> {
    let start = this.#tables.length;
    let bytes = 0;
    for (const table of [...this.#tables].reverse()) {
      if (bytes > 0 && table.bytes > bytes * TABLES_A_MERGE) break;
      bytes += table.bytes;
      start--;
    }
    const merged = this.#tables.slice(start);
    if (merged.length >= TABLES_A_MERGE && this.#hasSpaceFor(bytes))
      yield* this.#replace(start, merged, this.#journalFrom);
  }

  /** Puts one new table with what is in `runs` in the place of all tables from `start` on. */
  *#replace(start: number, runs: readonly Run[], journalFrom: number): Generator<void, void> {
    const entries = new MergedView(runs, Buffer.alloc(0), null);
    const name = tableName(this.#nextTable++);
    const info = yield* writeTable(this.#files, this.#directory, name, entries, start === 0);
    const replaced = this.#tables.slice(start);
    const kept = this.#tables.slice(0, start);
    try {
      const tables = [...kept.map((table) => table.info), info];
      // The sync of a file does not promise its name, and the catalog must not be on the disk without that.
      syncDirectory(this.#files, this.#directory);
      writeCatalog(this.#files, this.#directory, { journalFrom, tables, witnessed: true });
    } catch (error) {
      if (isFull(error)) this.#remove(name);
      throw error;
    }
    this.#journalFrom = journalFrom;
    this.#tables = [...kept, new Table(this.#files, this.#directory, info)];
    for (const table of replaced) {
      table.release();
      this.#remove(table.info.name);
    }
  }

  #sort(records: readonly JournalRecord[]): void {
    if (records.length === 0) return;
    this.#recent.push(sortedRun(records.map((record) => record.body)));
    const joinable = this.#recent.slice(this.#leaving);
    if (joinable.length > SORTED_PARTS_MAX)
      this.#recent = [...this.#recent.slice(0, this.#leaving), joined(joinable)];
  }

  /** Everything there is, from the oldest to the newest. */
  #runs(upTo: JournalPlace, waiting: Buffer): Run[] {
    for (const records of this.#reader.readTo(upTo)) this.#sort(records);
    return [...this.#tables, ...this.#recent, sortedRun([waiting])];
  }

  #remove(name: string): void {
    this.#files.rmSync(join(this.#directory, name), { force: true });
  }
}

function bytesOf(runs: readonly Run[]): number {
  return runs.reduce((sum, run) => sum + run.bytes, 0);
}
