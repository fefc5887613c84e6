import type { Log, Meter, Scheduler, Timer } from "../runtime/api.js";

/** The space of a disk, as the guard needs it; `directorySpace` is the real one. */
export interface DiskSpace {
  /** Bytes that this process may still write. */
  freeBytes(): Promise<number>;
  /** Makes sure that `bytes` are set aside; false when there is no space for them: then as many stay so as were before. */
  reserve(bytes: number): Promise<boolean>;
  /** Gives back `bytes` of what is set aside, or all of it if that is less; answers how many. */
  release(bytes: number): Promise<number>;
}

/** Marks of the guard, in bytes of free space. */
export interface DiskGuardOptions {
  /** Set aside while there is space, given back in parts when there is none: what closing, renewing and compacting live on. */
  readonly reserveBytes: number;
  /** Below this much free space the disk counts as full, until there is more than twice as much besides the reserve. */
  readonly fullBytes: number;
  /** Between two looks while there is space but could be none soon. */
  readonly intervalMs?: number;
}

/** Between two looks at a disk that is full, or could be soon. */
const LOOK_MS = 250;

/**
 * In how many parts the reserve is given back, one for each write that finds no space. Another program that fills the disk takes
 * what is given back meanwhile, too; all at once would be gone before the database is open again.
 */
const RESERVE_PARTS = 4;

/** No disk of a node is filled faster than this, so one with much space is looked at less often. */
const FILLED_BYTES_PER_MS = 4 * 1024 * 1024;
const LOOK_MS_MAX = 2_000;

/** Called at each change: true when the disk has become full, false when it has recovered. */
export type DiskFullListener = (full: boolean) => void;

/**
 * Watches the free space and declares the disk full *before* a write fails: RocksDB does not go on after a failed
 * write, the database has to be opened again. While it is full the owner rejects what adds data, so that what is left is
 * for closing, renewing and compacting. When that is used up as well, or others fill the disk faster than it looks,
 * `ranOut` tells it, and gives back a part of the reserve. When space returns the reserve is made whole again and
 * everything goes on without a human's help. The gap between the two thresholds keeps it from flapping.
 */
export class DiskGuard {
  readonly #space: DiskSpace;
  readonly #scheduler: Scheduler;
  readonly #log: Log;
  readonly #meter: Meter;
  readonly #options: DiskGuardOptions;
  readonly #listeners: DiskFullListener[] = [];
  #full = false;
  #freeBytes = Number.POSITIVE_INFINITY;
  #timer: Timer | null = null;
  #stopped = false;
  #looking: Promise<void> | null = null;

  constructor(
    space: DiskSpace,
    world: { readonly scheduler: Scheduler; readonly log: Log; readonly meter: Meter },
    options: DiskGuardOptions,
  ) {
    this.#space = space;
    this.#scheduler = world.scheduler;
    this.#log = world.log;
    this.#meter = world.meter;
    this.#options = options;
  }

  /** True while only what frees space should be written. */
  get full(): boolean {
    return this.#full;
  }

  /** Free bytes at the last look. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  onChange(listener: DiskFullListener): void {
    this.#listeners.push(listener);
  }

  /** Takes a first look, sets the reserve aside if there is space, and goes on looking until `stop`. */
  async start(): Promise<void> {
    await this.look();
    this.#meter.gauge("disk_full", this.#full ? 1 : 0);
  }

  /** Looks now; a write that failed for lack of space is a reason to. */
  look(): Promise<void> {
    this.#looking ??= this.#look().finally(() => {
      this.#looking = null;
      this.#arm();
    });
    return this.#looking;
  }

  /**
   * A write has found no space: gives back a part of the reserve and declares the disk full at once. Can be called again
   * and again. Does not fail; answers whether there was something to give back.
   */
  async ranOut(): Promise<boolean> {
    await this.#looking;
    this.#meter.count("disk_writes_without_space");
    let releasedBytes = 0;
    try {
      releasedBytes = await this.#space.release(Math.ceil(this.#options.reserveBytes / RESERVE_PARTS));
      this.#freeBytes = await this.#space.freeBytes();
    } catch (error) {
      this.#log.warn({ error: String(error) }, "the disk reserve could not be released");
    }
    if (!this.#full) this.#change(true);
    this.#arm();
    return releasedBytes > 0;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#looking;
  }

  #arm(): void {
    if (this.#stopped) return;
    this.#timer?.cancel();
    const { intervalMs = LOOK_MS, fullBytes } = this.#options;
    const soonestFullMs = Math.min(LOOK_MS_MAX, (this.#freeBytes - fullBytes) / FILLED_BYTES_PER_MS);
    const waitMs = this.#full ? LOOK_MS : Math.max(intervalMs, soonestFullMs);
    this.#timer = this.#scheduler.after(waitMs, () => void this.look());
  }

  async #look(): Promise<void> {
    try {
      this.#freeBytes = await this.#space.freeBytes();
      this.#meter.gauge("disk_free_bytes", this.#freeBytes);
      if (this.#full) await this.#whileFull();
      else await this.#whileHasSpace();
    } catch (error) {
      this.#log.warn({ error: String(error) }, "the free space of the data directory cannot be determined");
    }
  }

  async #whileHasSpace(): Promise<void> {
    const { fullBytes, reserveBytes } = this.#options;
    if (this.#freeBytes >= fullBytes && (await this.#space.reserve(reserveBytes))) return;
    this.#change(true);
  }

  async #whileFull(): Promise<void> {
    const { fullBytes, reserveBytes } = this.#options;
    if (this.#freeBytes <= 2 * fullBytes + reserveBytes) return;
    if (await this.#space.reserve(reserveBytes)) this.#change(false);
  }

  #change(full: boolean): void {
    this.#full = full;
    this.#meter.gauge("disk_full", full ? 1 : 0);
    const fields = { freeBytes: this.#freeBytes };
    if (full)
      this.#log.error(
        fields,
        "the data directory's disk is full: new writes are rejected until space is freed",
      );
    else this.#log.info(fields, "the data directory's disk has free space again");
    for (const listener of this.#listeners) listener(full);
  }
}
