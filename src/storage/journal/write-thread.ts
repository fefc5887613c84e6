import { getSystemErrorName } from "node:util";
import { Worker } from "node:worker_threads";

/** The 32-bit fields at the start of the shared memory. The count and the record follow. */
export const Field = { state: 0, file: 1, at: 2, length: 3, countFile: 4, countLength: 5, errno: 6 } as const;
export const State = { starting: 0, idle: 1, writing: 2 } as const;
export const COUNT_AT = 32;
export const RECORD_AT = 64;
/** In `errno`: the record is durable, but the count was not written. */
export const NOT_COUNTED = 1;

/** Beside a longer record a second trip does not matter. */
const RECORD_BYTES_MAX = 256 * 1024;
/** A store that writes little saves the thread's memory. */
export const START_AFTER_RECORDS = 100;

/** Bytes for the start of a file. */
export interface Count {
  readonly file: number;
  readonly bytes: Uint8Array;
}

/**
 * Writes a record and then its count in `SYNCED`, in one trip. Node's pool makes one system call for each trip, and the event loop
 * must not make the second: it would stop with a disk that hangs, and a leader could not hand over.
 */
export class WriteThread {
  readonly #memory = new Uint8Array(new SharedArrayBuffer(RECORD_AT + RECORD_BYTES_MAX));
  readonly #fields = new Int32Array(this.#memory.buffer, 0, COUNT_AT / 4);
  #worker: Worker | null = null;
  #records = 0;

  /** Asked once for each record. False: it has to go through the pool. */
  takes(record: Uint8Array): boolean {
    if (++this.#records === START_AFTER_RECORDS) this.#start();
    return record.length <= RECORD_BYTES_MAX && Atomics.load(this.#fields, Field.state) === State.idle;
  }

  /** `file` has O_DSYNC. Rejects with the record's error. False: the count was not written. */
  async write(file: number, record: Uint8Array, at: number, count: Count): Promise<boolean> {
    const fields = this.#fields;
    fields.set([file, at, record.length, count.file, count.bytes.length], Field.file);
    this.#memory.set(count.bytes, COUNT_AT);
    this.#memory.set(record, RECORD_AT);
    Atomics.store(fields, Field.state, State.writing);
    Atomics.notify(fields, Field.state);
    // A write keeps the process alive, an open store does not.
    this.#worker?.ref();
    // The notification of the write before may come only now.
    while (Atomics.load(fields, Field.state) === State.writing)
      await Atomics.waitAsync(fields, Field.state, State.writing).value;
    this.#worker?.unref();
    const errno = Atomics.load(fields, Field.errno);
    if (errno >= 0) return errno !== NOT_COUNTED;
    const code = getSystemErrorName(errno);
    throw Object.assign(new Error(`${code}: write`), { code, errno });
  }

  /** Nothing is being written, and nothing will be. */
  async close(): Promise<void> {
    await this.#worker?.terminate();
  }

  #start(): void {
    const url = new URL("./write-worker.js", import.meta.url);
    this.#worker = new Worker(url, { workerData: this.#memory.buffer, execArgv: [] });
    // One that cannot start never becomes idle.
    this.#worker.on("error", () => undefined).unref();
  }
}
