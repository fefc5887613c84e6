import { sleep } from "../../runtime/wait.js";
import { constants } from "node:fs";
import { join } from "node:path";
import type { Scheduler } from "../../runtime/api.js";
import type { SyncWitness } from "../sync-witness.js";
import { segmentName } from "./catalog.js";
import { call, type Files, isFull } from "./files.js";
import type { JournalPlace } from "./journal-reader.js";
import type { WriteThread } from "./write-thread.js";

/** Linux caches what one write brings in one piece, and goes through all of that piece for each record in it. */
const ZEROS = Buffer.alloc(64 * 1024);
/** Each round of writes waits for a turn of the event loop, and with large records the journal waits for its next segment. */
const ZEROS_AT_ONCE = 16;
/** Between two attempts to get space: time for an operator to release space. */
const SPACE_RETRY_MS = 250;
/**
 * Where the system writes through to the disk when a file was opened so, one call does what takes two otherwise. Elsewhere
 * the flag is missing, or leaves the data in the disk's own memory.
 */
const WRITE_THROUGH = process.platform === "linux" ? constants.O_DSYNC : 0;

/** How long a segment is made where there was no space for the usual length. */
const SHORT_BYTES = 1024 * 1024;

/** A file of the journal that is written to. */
interface Segment {
  readonly id: number;
  readonly file: number;
  readonly bytes: number;
}

/** What the journal needs from the world. */
export interface SegmentsHost {
  readonly folder: string;
  readonly files: Files;
  readonly scheduler: Scheduler;
  /** Null: every write goes through `files`. */
  readonly thread: WriteThread | null;
  readonly witness: SyncWitness;
  /** How long a segment is, unless a record needs more. */
  readonly segmentBytes: number;
  /** Gives back a part of what was set aside for a full disk. Null: the first write without space is the last. */
  readonly makeRoom: (() => Promise<boolean>) | null;
  /** A new segment is written to from now on, and begins at `place`. */
  readonly onBegun: (place: JournalPlace) => void;
}

/**
 * The end of the journal. A segment is made of zeros in advance, and on the disk with all its blocks before it is used, so
 * that writing a record changes nothing but data. One record is written at a time, and is durable before the next.
 */
export class Segments {
  readonly #host: SegmentsHost;
  #place: JournalPlace;
  #current: Segment | null = null;
  /** The one after it, made while there is still space in the current one; null where that failed. */
  #spare: Promise<Segment | null> | null = null;
  #nextId: number;
  #failure: Error | null = null;
  #closed = false;

  /** The first record goes into a new segment, behind all that are there. */
  constructor(host: SegmentsHost, nextId: number, place: JournalPlace) {
    this.#host = host;
    this.#nextId = nextId;
    this.#place = place;
  }

  /** Where the next record goes. */
  get place(): JournalPlace {
    return this.#place;
  }

  /** Resolves when the record is durable. Without space it waits for some, if the host can release space. */
  async append(record: Buffer): Promise<void> {
    for (;;) {
      if (this.#failure !== null) throw this.#failure;
      const segment = this.#current;
      if (segment === null || this.#place.offset + record.length > segment.bytes) {
        await this.#begin(record.length);
        continue;
      }
      try {
        await this.#write(segment, record);
      } catch (error) {
        if (!isFull(error) || this.#host.makeRoom === null) throw error;
        // Some file systems take new blocks for every write. The record is written again elsewhere: a sync is not repeated.
        await this.#end();
        continue;
      }
      const { offset, record: number } = this.#place;
      this.#place = { segment: segment.id, offset: offset + record.length, record: number + 1 };
      if (this.#place.offset * 2 > segment.bytes) this.#spare ??= this.#makeSpare();
      return;
    }
  }

  /** A write that finds no space fails from now on. */
  giveUp(): void {
    this.#closed = true;
  }

  /** Closes the files. Nothing is being written, and nothing will be. */
  async close(): Promise<void> {
    if (this.#host.thread !== null) await this.#host.thread.close();
    await this.#end();
    const spare = (await this.#spare) ?? null;
    if (spare !== null) await this.#closeFile(spare.file);
  }

  async #begin(recordBytes: number): Promise<void> {
    await this.#end();
    const spare = (await this.#spare) ?? null;
    this.#spare = null;
    if (spare !== null && spare.bytes < recordBytes) await this.#closeFile(spare.file);
    this.#current =
      spare !== null && spare.bytes >= recordBytes ? spare : await this.#makeAtLast(recordBytes);
    this.#place = { segment: this.#current.id, offset: 0, record: this.#place.record };
    this.#host.onBegun(this.#place);
  }

  async #end(): Promise<void> {
    const ended = this.#current;
    this.#current = null;
    if (ended !== null) await this.#closeFile(ended.file);
  }

  #makeSpare(): Promise<Segment | null> {
    return this.#make(this.#host.segmentBytes).catch((error: Error) => {
      // A write that needs more space will say so. Anything else means that the disk fails.
      if (!isFull(error)) this.#failure = error;
      return null;
    });
  }

  /** Makes a segment, however long there is no space for it. */
  async #makeAtLast(bytesMin: number): Promise<Segment> {
    const { makeRoom, scheduler, segmentBytes } = this.#host;
    for (let short = false; ; short = true) {
      const bytes = short ? Math.min(SHORT_BYTES, segmentBytes) : segmentBytes;
      try {
        return await this.#make(Math.max(bytes, bytesMin));
      } catch (error) {
        if (!isFull(error) || makeRoom === null || this.#closed) throw error;
      }
      if (short) await sleep(scheduler, SPACE_RETRY_MS);
      await makeRoom();
    }
  }

  async #make(bytes: number): Promise<Segment> {
    const { folder, files } = this.#host;
    const id = this.#nextId++;
    const path = join(folder, segmentName(id));
    try {
      const draft = await call<number>((done) => files.open(path, "w", done));
      try {
        await this.#fillWithZeros(draft, bytes);
        await call<void>((done) => files.fdatasync(draft, done)).catch(syncFailed);
      } finally {
        await this.#closeFile(draft);
      }
      await this.#syncDirectory();
      const file = await call<number>((done) => files.open(path, constants.O_RDWR | WRITE_THROUGH, done));
      return { id, file, bytes };
    } catch (error) {
      files.rmSync(path, { force: true });
      throw error;
    }
  }

  /** No write is in progress when it ends, also after a failure, so the file may be closed. */
  async #fillWithZeros(file: number, bytes: number): Promise<void> {
    for (let at = 0; at < bytes; ) {
      const writes: Promise<void>[] = [];
      for (; at < bytes && writes.length < ZEROS_AT_ONCE; at += ZEROS.length)
        writes.push(this.#writeAll(file, ZEROS.subarray(0, Math.min(ZEROS.length, bytes - at)), at));
      await Promise.allSettled(writes);
      await Promise.all(writes);
    }
  }

  async #write(segment: Segment, record: Buffer): Promise<void> {
    const { thread, witness } = this.#host;
    const { offset, record: number } = this.#place;
    if (WRITE_THROUGH !== 0 && thread?.takes(record))
      return witness.withBatch(number, (count) => thread.write(segment.file, record, offset, count));
    await this.#writeAll(segment.file, record, offset);
    if (WRITE_THROUGH === 0)
      await call<void>((done) => this.#host.files.fdatasync(segment.file, done)).catch(syncFailed);
  }

  async #writeAll(file: number, bytes: Buffer, at: number): Promise<void> {
    for (let from = 0; from < bytes.length; )
      from += await call<number>((done) =>
        this.#host.files.write(file, bytes, from, bytes.length - from, at + from, done),
      );
  }

  async #syncDirectory(): Promise<void> {
    if (process.platform === "win32") return;
    const { files, folder } = this.#host;
    const handle = await call<number>((done) => files.open(folder, "r", done));
    try {
      await call<void>((done) => files.fsync(handle, done));
    } finally {
      await this.#closeFile(handle);
    }
  }

  #closeFile(file: number): Promise<void> {
    return call<void>((done) => this.#host.files.close(file, done));
  }
}

/** A sync that fails is never waited for like a lack of space, whatever reason the system gives. */
function syncFailed(error: Error): never {
  throw new Error(`fsync failed: ${error.message}`, { cause: error });
}
