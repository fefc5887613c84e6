import { constants } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import type { Scheduler, Timer } from "../runtime/api.js";
import { readU64, writeU64 } from "./bytes.js";
import { call, Damage, type Files, isFull, readFile, syncDirectory, writeAll } from "./journal/files.js";
import type { Count } from "./journal/write-thread.js";

const FILE = "SYNCED";
const BYTES = 12;
/** How far the witness may be behind after a power failure. A sync for each batch would double the cost of a write. */
export const WITNESS_SYNC_MS = 1_000;

/** What a store tells of its synced batches. */
export interface Witness {
  /** Batch `number` is durable, and is acknowledged after `done`. One at a time. */
  note(number: number, done: (error: Error | null) => void): void;
  close(): Promise<void>;
}

/**
 * Counts the synced batches of a store, in a file beside it.
 *
 * A log that has lost its end looks like one that a crash has torn. Opening it would silently take back acknowledged
 * writes: votes, entries that a quorum counted on. The count is written after a batch is durable and before it is
 * acknowledged. So it is never too high, it is exact after a kill, and a store that is behind it has lost data.
 */
export class SyncWitness implements Witness {
  readonly #files: Files;
  readonly #file: number;
  readonly #scheduler: Scheduler;
  #timer: Timer | null = null;
  #syncing: Promise<void> = Promise.resolve();
  #failure: Error | null = null;
  /** The latest number that was written together with its batch. */
  #written: number | null = null;

  /** The file has to be there: `writeWitness`. */
  constructor(files: Files, directory: string, scheduler: Scheduler) {
    this.#files = files;
    this.#scheduler = scheduler;
    this.#file = files.openSync(join(directory, FILE), "r+");
  }

  note(number: number, done: (error: Error | null) => void): void {
    const written = (error: Error | null) => {
      if (error) this.#failed(error);
      this.#timer ??= this.#scheduler.after(WITNESS_SYNC_MS, () => void this.#sync());
      done(this.#failure);
    };
    if (number === this.#written) written(null);
    else this.#files.write(this.#file, encode(number), 0, BYTES, 0, written);
  }

  /** Lets the writer of a batch write its count too, once the batch is durable. It resolves with false if it has left that to `note`. */
  async withBatch(number: number, write: (count: Count) => Promise<boolean>): Promise<void> {
    if (await write({ file: this.#file, bytes: encode(number) })) this.#written = number;
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    await (this.#timer === null ? this.#syncing : this.#sync());
    this.#files.closeSync(this.#file);
  }

  /** One after the other: a disk that hangs holds one thread. */
  #sync(): Promise<void> {
    this.#timer = null;
    this.#syncing = this.#syncing
      .then(() => call<void>((done) => this.#files.fdatasync(this.#file, done)))
      .catch((error: Error) => this.#failed(error));
    return this.#syncing;
  }

  /** Some file systems take new blocks for every write. A full disk must not end the node: the count lags until there is space. */
  #failed(error: Error): void {
    if (!isFull(error)) this.#failure ??= error;
  }
}

/** The count in `directory`; null when none was ever written, or it is gone. Throws `Damage` for anything else. */
export function readWitness(files: Files, directory: string): number | null {
  if (!files.readdirSync(directory).includes(FILE)) return null;
  const bytes = readFile(files, join(directory, FILE));
  // A power failure while the file is made can leave it with any length up to its own.
  if (bytes.length < BYTES || bytes.every((byte) => byte === 0)) return null;
  if (bytes.length !== BYTES || crc32(bytes.subarray(4)) !== bytes.readUInt32BE(0))
    throw new Damage(directory, `the checksum of ${FILE} does not match`);
  return readU64(bytes, 4);
}

/** The damage of a store that knows it had a count, and finds none. */
export function witnessLost(directory: string): Damage {
  return new Damage(directory, `${FILE} is missing, empty or truncated, so lost writes could not be noticed`);
}

/** Makes `count` the durable count in `directory`. What it counts has to be durable already. */
export function writeWitness(files: Files, directory: string, count: number): void {
  const file = files.openSync(join(directory, FILE), constants.O_RDWR | constants.O_CREAT);
  try {
    writeAll(files, file, encode(count));
    files.fsyncSync(file);
  } finally {
    files.closeSync(file);
  }
  syncDirectory(files, directory);
}

function encode(number: number): Buffer {
  const bytes = Buffer.allocUnsafe(BYTES);
  writeU64(bytes, number, 4);
  bytes.writeUInt32BE(crc32(bytes.subarray(4)), 0);
  return bytes;
}
