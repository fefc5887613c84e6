import type { KvStore, WriteOp } from "../../runtime/api.js";
import { openJournalOn } from "../../storage/journal/open-journal.js";
import { readCatalog, segmentName, segmentsIn } from "../../storage/journal/catalog.js";
import type { Files } from "../../storage/journal/files.js";
import { scanRecords, SECTOR } from "../../storage/journal/record.js";
import { readWitness } from "../../storage/sync-witness.js";
import { hex } from "../../wire/format.js";
import { SimDisk, type SimOpener } from "./sim-disk.js";
import { type DirectoryWorld, SimDirectory } from "./sim-directory.js";

/** Small, so that a run of seconds fills segments, writes tables and merges them. */
const SEGMENT_BYTES = [8 * 1024, 32 * 1024];

/** A node's disk with the product's journal on it, all of it but its thread and its lock: only the file system is simulated. */
export class JournalDisk extends SimDisk {
  private directory = new SimDirectory();
  /** Counts the processes; what an earlier one had in progress never happens. */
  private life = 0;
  private syncFailed = false;
  private flipped: { readonly table: string; readonly at: number } | null = null;
  /** The keys that are known to be durable. */
  private readonly keys = new Set<string>();
  /** The keys of writes that no acknowledged sync has covered, with the process that wrote them last. */
  private readonly doubtful = new Map<string, number>();
  /** The steps that wait for the disk while it hangs. */
  private held: (() => void)[] | null = null;

  /** A hang whose end is not known in advance. It outlasts the process. */
  hang(isHung: boolean): void {
    const held = this.held ?? [];
    this.held = isHung ? held : null;
    if (!isHung) for (const step of held) this.sim.after(0, step);
  }

  override store(opener: Partial<SimOpener> = {}): KvStore {
    const { makeRoom, scheduler = this.scheduler() } = opener;
    this.rotReadUs = 0;
    const files = this.directory.files(this.worldOf(++this.life, opener.bind ?? ((run) => run)));
    const options = { segmentBytes: this.prng.pick(SEGMENT_BYTES), ...(makeRoom && { makeRoom }) };
    return this.watched(openJournalOn({ folder: SimDirectory.PATH, files, scheduler }, options));
  }

  private worldOf(life: number, bind: SimOpener["bind"]): DirectoryWorld {
    return {
      prng: this.prng,
      space: this.space,
      later: (sync, run) => {
        const step = () => life === this.life && bind(run)();
        this.sim.after(this.delayUs(sync), () => (this.held ? this.held.push(step) : step()));
      },
      syncFails: () => {
        const fails = this.failsNow(true);
        this.syncFailed ||= fails;
        return fails;
      },
      read: (file, at, length) => {
        const { flipped } = this;
        if (flipped === null || file !== this.directory.names.get(flipped.table)) return;
        if (at <= flipped.at && flipped.at < at + length) this.rotReadUs ||= this.sim.nowUs;
      },
    };
  }

  private watched(store: KvStore): KvStore {
    const { life } = this;
    let unsynced: (readonly [WriteOp["type"], string])[] = [];
    return {
      get: (key) => this.noting(store.get(key), (value) => (value === null ? [] : [key])),
      iterate: (from, to) => {
        const entries = store.iterate(from, to);
        return {
          next: (...most) => this.noting(entries.next(...most), (found) => found.map(([key]) => key)),
          close: () => entries.close(),
        };
      },
      close: () => store.close(),
      write: (ops, options, done) => {
        const written = ops.map(({ type, key }) => [type, hex(key)] as const);
        for (const [, key] of written) this.doubtful.set(key, life);
        store.write(ops, options, (error) => {
          if (error === null) for (const op of written) unsynced.push(op);
          if (error === null && options.sync) {
            for (const [type, key] of unsynced) {
              this.keys[type === "put" ? "add" : "delete"](key);
              this.doubtful.delete(key);
            }
            unsynced = [];
          }
          done(error);
        });
      },
    };
  }

  /**
   * What a process reads of an earlier one's unsynced writes is durable: opening the journal syncs all that it finds. A read
   * of the simulator's own could meet a flipped bit, which the process would then be expected to have noticed.
   */
  private noting<T>(reading: Promise<T>, keysOf: (found: T) => readonly Uint8Array[]): Promise<T> {
    const { life } = this;
    const note = (found: T): void => {
      for (const key of keysOf(found).map((each) => hex(each)))
        if (life === this.life && (this.doubtful.get(key) ?? life) < life) this.keys.add(key);
    };
    reading.then(note, () => {});
    return reading;
  }

  /** After a failed sync the host may well stay up: the next process then reads pages that the disk does not have. */
  override crash(powerLost: boolean): void {
    const staysUp = this.syncFailed && this.prng.chance(0.7);
    if (staysUp) this.sim.tally.situation("journal: start over the pages of a failed sync");
    this.life++;
    this.syncFailed = false;
    this.hungUntilUs = 0;
    const tables = [...this.directory.names.keys()].filter((name) => name.endsWith(".table"));
    if (tables.length > 0) this.sim.tally.situation("journal: crash with tables");
    if (tables.some((name) => Number.parseInt(name, 10) > tables.length))
      this.sim.tally.situation("journal: crash after a merge");
    if (!powerLost || staysUp) return;
    this.sim.tally.situation("journal: power failure");
    this.directory = this.directory.afterCrash(true, this.prng);
  }

  override get damaged(): boolean {
    return this.flipped !== null && this.directory.names.has(this.flipped.table);
  }

  /** A bit of a table changes. Which record it hits is not known here: `choose` only names one for the count. */
  override flipBit(choose: (keys: readonly string[]) => string): string | null {
    if (!this.directory.names.has("SYNCED")) return null;
    const { tables } = readCatalog(this.look(), SimDirectory.PATH);
    if (tables.length === 0 || this.keys.size === 0) return null;
    const table = this.prng.pick(tables).name;
    const file = this.directory.names.get(table);
    if (file === undefined || file.size === 0) return null;
    const at = this.prng.below(file.size);
    file.write(Buffer.from([(file.bytes[at] as number) ^ (1 << this.prng.below(8))]), at);
    file.sync();
    this.flipped = { table, at };
    return choose([...this.keys]);
  }

  /** The last acknowledged record is harmed, the one that looks most like a torn write. The process has to be gone. */
  override rotLog(): boolean {
    const { directory, prng } = this;
    const files = this.look();
    const acknowledged = readWitness(files, SimDirectory.PATH) ?? 0;
    if (acknowledged === 0 || acknowledged < readCatalog(files, SimDirectory.PATH).journalFrom) return false;
    for (const name of segmentsIn(files, SimDirectory.PATH).map(segmentName)) {
      const bytes = Buffer.from(directory.names.get(name)?.bytes ?? []);
      const at = scanRecords(bytes).records.find(({ number }) => number === acknowledged)?.at;
      if (at === undefined) continue;
      const harms = [
        () => null,
        () => bytes.subarray(0, at + prng.below(SECTOR)),
        () => bytes.fill(0, at),
        () => bytes.fill(~(bytes[at + 4] as number), at + 4, at + 5),
      ];
      directory.replace(name, prng.pick(harms)());
      if (prng.chance(0.3)) directory.replace("SYNCED", null);
      return true;
    }
    return false;
  }

  override holds(key: string): boolean {
    return this.keys.has(key);
  }

  override wipe(): void {
    this.directory = new SimDirectory();
    this.flipped = null;
    this.keys.clear();
    this.doubtful.clear();
  }

  /** For reading, unnoticed. */
  private look(): Files {
    return this.directory.files({
      prng: this.prng,
      space: this.space,
      later: () => undefined,
      syncFails: () => false,
    });
  }
}
