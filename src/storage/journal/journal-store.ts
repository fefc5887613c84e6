import type { KvIterator, KvStore, Scheduler, WriteOp } from "../../runtime/api.js";
import { afterThis } from "../../runtime/wait.js";
import { asBuffer } from "../../wire/same-bytes.js";
import { writeError } from "../engine-store.js";
import { closedError, rejectionOf } from "../errors.js";
import type { Witness } from "../sync-witness.js";
import { entriesOf, pairsOf } from "./entries.js";
import { call } from "./files.js";
import type { JournalPlace } from "./journal-reader.js";
import { frameRecord } from "./record.js";
import type { Segments } from "./segments.js";
import type { TablesLink } from "./tables-link.js";
import { viewIterator } from "../view-iterator.js";

/** How long a batch that need not be synced waits for one that has to be. */
const UNSYNCED_WAIT_MS = 50;
/** With more than this waiting, batches are answered once they are on the disk, so that memory stays bounded. */
const UNSYNCED_BYTES = 1024 * 1024;

type Done = (error: Error | null) => void;

/** A batch; `rejection` is set for one that is not written. */
interface Job {
  readonly ops: readonly WriteOp[];
  readonly done: Done;
  readonly refusal: Error | null;
}

/** Batches that go to the disk as one record. */
interface Group {
  readonly jobs: Job[];
  bytes: number;
  /** How many jobs, from the first, were answered before they are on the disk. */
  answered: number;
  /** It is to be written as soon as it can be. */
  due: boolean;
  /** Nothing joins it any more. */
  sealed: boolean;
}

/** What a `JournalStore` stands on. */
export interface JournalParts {
  readonly segments: Segments;
  readonly tables: TablesLink;
  readonly scheduler: Scheduler;
  /** Told of every record that is durable. */
  readonly witness: Witness;
  /** Gives the directory back. */
  readonly release: () => void;
}

/**
 * A KvStore whose every write is one record of the journal: one call of the file system, off this thread. Batches that need
 * no sync wait in memory and go into the record of the next one that does, so whatever is in the journal is durable, and a
 * crash takes batches from the end only. Reading is left to the tables, which follow the journal.
 */
export class JournalStore implements KvStore {
  readonly #parts: JournalParts;
  readonly #groups: Group[] = [];
  /** Where the journal ended behind the last group that is in it. */
  #written: JournalPlace;
  #writing = false;
  #waits = false;
  #failure: Error | null = null;
  #closing: Promise<void> | null = null;
  #views = 0;
  #whenIdle: (() => void) | null = null;

  constructor(parts: JournalParts) {
    this.#parts = parts;
    this.#written = parts.segments.place;
  }

  write(ops: readonly WriteOp[], options: { readonly sync: boolean }, done: Done): void {
    if (this.#closing !== null) return afterThis(() => done(closedError()));
    const rejection = rejectionOf(ops);
    const group = this.#openGroup();
    group.jobs.push({ ops: rejection === null ? ops : [], done, refusal: rejection });
    for (const op of ops) group.bytes += op.key.length + (op.type === "put" ? op.value.length : 0);
    if (options.sync || group.bytes >= UNSYNCED_BYTES) group.due = true;
    else this.#writeSoon();
    // The disk begins before the caller goes on. Only what may answer has to wait: `done` is never called inside this call.
    if (group.due && this.#failure === null) this.#writeFirst();
    else afterThis(() => this.#goOn());
  }

  async get(key: Uint8Array): Promise<Uint8Array | null> {
    this.#mustBeOpen();
    const value = await this.#parts.tables.get(Buffer.from(key), this.#written, this.#waiting());
    return value === null ? null : asBuffer(value);
  }

  iterate(from: Uint8Array, to: Uint8Array): KvIterator {
    this.#mustBeOpen();
    const { tables } = this.#parts;
    const view = ++this.#views;
    const opened = tables.open(view, Buffer.from(from), Buffer.from(to), this.#written, this.#waiting());
    return journalIterator(tables, view, opened, () => this.#mustBeOpen());
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** A segment was filled up: the tables may have something to do. */
  tidy(upTo: JournalPlace): void {
    if (this.#closing !== null) return;
    this.#parts.tables.tidy(upTo).catch((error: Error) => {
      if (this.#closing === null) this.#failure ??= error;
    });
  }

  async #close(): Promise<void> {
    const { segments, tables, witness, release } = this.#parts;
    segments.giveUp();
    for (const group of this.#groups) group.due = true;
    await new Promise<void>((resolve) => {
      this.#whenIdle = resolve;
      this.#goOn();
    });
    await segments.close();
    await tables.close().catch(() => undefined);
    await witness.close();
    release();
  }

  /** What was answered and is not in the journal yet; only the first group can have any. */
  #waiting(): Buffer {
    const group = this.#groups[0];
    return entriesOf(group === undefined ? [] : opsOf(group.jobs.slice(0, group.answered)));
  }

  #openGroup(): Group {
    const last = this.#groups.at(-1);
    if (last !== undefined && !last.sealed) return last;
    const group: Group = { jobs: [], bytes: 0, answered: 0, due: false, sealed: false };
    this.#groups.push(group);
    return group;
  }

  #writeSoon(): void {
    if (this.#waits) return;
    this.#waits = true;
    this.#parts.scheduler.after(UNSYNCED_WAIT_MS, () => {
      this.#waits = false;
      for (const group of this.#groups) group.due = true;
      this.#goOn();
    });
  }

  /** Writes the first group, or answers its batches if none has to wait for the disk. */
  #goOn(): void {
    const group = this.#groups[0];
    if (group === undefined) this.#whenIdle?.();
    if (group === undefined || this.#writing) return;
    while (!group.due && group.answered < group.jobs.length) {
      const job = group.jobs[group.answered++] as Job;
      job.done(job.refusal ?? this.#failure);
    }
    this.#writeFirst();
  }

  #writeFirst(): void {
    const group = this.#groups[0];
    if (group?.due && !this.#writing) void this.#write(group);
  }

  async #write(group: Group): Promise<void> {
    const { segments, witness } = this.#parts;
    this.#writing = true;
    group.sealed = true;
    try {
      if (this.#failure !== null) throw this.#failure;
      const { record } = segments.place;
      await segments.append(frameRecord(record, opsOf(group.jobs)));
      await call<void>((done) => witness.note(record, done));
    } catch (error) {
      this.#failure ??= writeError(error as Error);
    }
    this.#writing = false;
    this.#written = segments.place;
    this.#groups.shift();
    for (const job of group.jobs.slice(group.answered)) job.done(job.refusal ?? this.#failure);
    this.#goOn();
  }

  #mustBeOpen(): void {
    if (this.#closing !== null) throw closedError();
  }
}

function opsOf(jobs: readonly Job[]): readonly WriteOp[] {
  return jobs.length === 1 ? (jobs[0] as Job).ops : jobs.flatMap((job) => job.ops);
}

/** Reads a view of the tables forward. `opened` resolves once the view is there; `check` throws when nothing can be read. */
function journalIterator(
  tables: TablesLink,
  view: number,
  opened: Promise<void>,
  check: () => void,
): KvIterator {
  // Without a reader the outcome of opening does not matter.
  opened.catch(() => undefined);
  return viewIterator(
    async (countMax, bytesMax) => {
      check();
      await opened;
      return pairsOf(asBuffer(await tables.next(view, countMax, bytesMax)));
    },
    () => opened.then(() => tables.closeView(view)).catch(() => undefined),
  );
}
