import type { KvStore, Scheduler } from "../../runtime/api.js";
import { realScheduler } from "../../runtime/scheduler.js";
import { isFull } from "../directory-errors.js";
import { lockJournal } from "../directory-lock.js";
import { SyncWitness } from "../sync-witness.js";
import { segmentsIn } from "./catalog.js";
import { type Files, makeDirectory, realFiles } from "./files.js";
import { JournalStore } from "./journal-store.js";
import { reported } from "./reported.js";
import { Segments } from "./segments.js";
import { openTablesHere, openTablesThread, type TablesLink } from "./tables-link.js";
import { WriteThread } from "./write-thread.js";

/** What may be set apart from the defaults. */
export interface JournalOptions {
  /**
   * Called when a write found no space: gives back a part of what was set aside for that. The write is repeated for as
   * long as it takes. Without it the first such write is the last, as with any other error.
   */
  readonly makeRoom?: () => Promise<boolean>;
  /** How long a segment of the journal is, unless a record needs more. Four of them make a table. */
  readonly segmentBytes?: number;
  /** How long a table that is due waits; asked each time. Without it, not at all. */
  readonly tableDelayMs?: () => number;
}

/**
 * Opens the store in `folder`, making it if there is none. Rejects with STORAGE_FAILED for a directory that is locked by another
 * process, damaged, not writable, or that has lost writes it had acknowledged.
 */
export async function openJournal(directory: string, options: JournalOptions = {}): Promise<KvStore> {
  let release = (): void => undefined;
  try {
    makeDirectory(directory);
    release = await lockJournal(directory);
    const tables = await withSpace(() => openTablesThread(directory), options);
    return assemble(
      { folder: directory, files: realFiles, scheduler: realScheduler },
      tables,
      options,
      release,
      new WriteThread(),
    );
  } catch (error) {
    release();
    throw reported(directory, error);
  }
}

/** A directory that is there, on any disk. */
export interface JournalHost {
  readonly folder: string;
  readonly files: Files;
  readonly scheduler: Scheduler;
}

/** The same store without threads and without a lock, for the simulator. Throws what `openJournal` rejects with. */
export function openJournalOn(host: JournalHost, options: JournalOptions = {}): KvStore {
  try {
    return assemble(host, openTablesHere(host.folder, host.files, host.scheduler), options, () => undefined);
  } catch (error) {
    throw reported(host.folder, error);
  }
}

/** Opening writes a little: on a full disk it lives on the reserve, and ends with it. */
async function withSpace(open: () => Promise<TablesLink>, options: JournalOptions): Promise<TablesLink> {
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (!isFull(error as Error) || !(await options.makeRoom?.())) throw error;
    }
  }
}

function assemble(
  host: JournalHost,
  tables: TablesLink,
  options: JournalOptions,
  release: () => void,
  thread: WriteThread | null = null,
): KvStore {
  const { folder, files, scheduler } = host;
  const witness = new SyncWitness(files, folder, scheduler);
  const segments = new Segments(
    {
      ...host,
      thread,
      witness,
      segmentBytes: options.segmentBytes ?? 4 * 1024 * 1024,
      makeRoom: options.makeRoom ?? null,
      onBegun: (place) => {
        // Each start begins a segment. With a delay there, a node that keeps crashing would never remove one.
        if (options.tableDelayMs === undefined || place.record === tables.found.record) store.tidy(place);
        else scheduler.after(options.tableDelayMs(), () => store.tidy(place));
      },
    },
    (segmentsIn(files, folder).at(-1) ?? 0) + 1,
    tables.found,
  );
  const store = new JournalStore({ segments, tables, scheduler, witness, release });
  return store;
}
