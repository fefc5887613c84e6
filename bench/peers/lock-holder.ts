import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { STATUS_OBJECT_NAME_NOT_FOUND } from "../../src/protocols/smb/wire/status.js";
import { WITHIN_MS } from "../../test/lab/processes.js";
import { until } from "../../test/until.js";
import {
  FILE_CREATE,
  type SmbFile,
  type SmbPlace,
  StatusError,
  WindowsClient,
} from "../files/windows-client.js";
import { getsLock, LOCKED_BYTE } from "./clusters.js";
import { secondsSince } from "./waiting.js";

const BLOCK_BYTES = 512;
const PAUSE_MS_MAX = 3 * WITHIN_MS;
const WRITE_EVERY_MS = 20;
const RIVAL_EVERY_MS = 200;
const WRITES_AFTERWARDS = 10;

/** What a fault has cost a lock holder. */
export interface Outcome {
  /** The longest time between two acknowledged writes. */
  readonly pauseSeconds: number;
  readonly isHandleKept: boolean;
  readonly isLockKept: boolean;
  readonly writes: number;
  readonly lostWrites: number;
}

/** An SMB client that holds a lock and writes at a virtual IP, and a rival at another node that wants the lock. */
export class LockHolder {
  readonly #blocks: Buffer[] = [];
  #pauseSeconds = 0;
  #isHandleKept = true;
  #isStruck = false;
  #isBack = false;
  readonly #writing: Promise<void>;

  private constructor(
    private readonly place: SmbPlace,
    private readonly rivalPlace: SmbPlace,
    private client: WindowsClient,
    private file: SmbFile,
  ) {
    this.#writing = this.#write();
    // `outcome` reports it.
    this.#writing.catch(() => {});
  }

  static async start(place: SmbPlace, rivalPlace: SmbPlace, name: string): Promise<LockHolder> {
    const client = await until(`${place.share} serves`, WITHIN_MS, () => WindowsClient.connect(place));
    const file = await client.open(name, { disposition: FILE_CREATE });
    if (!(await client.tryLock(file, LOCKED_BYTE))) throw new Error(`${name}: a free lock is refused`);
    return new LockHolder(place, rivalPlace, client, file);
  }

  /** Call it as the fault strikes. `path` is the file on the storage. */
  async outcome(path: string): Promise<Outcome> {
    this.#isStruck = true;
    const [isLockKept] = await Promise.all([this.#contend(), this.#writing]);
    await this.client.close(this.file);
    this.client.end();
    const bytes = await readFile(path);
    const isLost = (block: Buffer, i: number) =>
      !block.equals(bytes.subarray(i * BLOCK_BYTES, (i + 1) * BLOCK_BYTES));
    return {
      pauseSeconds: this.#pauseSeconds,
      isHandleKept: this.#isHandleKept,
      isLockKept,
      writes: this.#blocks.length,
      lostWrites: this.#blocks.filter(isLost).length,
    };
  }

  async #write(): Promise<void> {
    let acknowledgedMs = performance.now();
    for (let left = Infinity; left > 0; await sleep(WRITE_EVERY_MS)) {
      const block = randomBytes(BLOCK_BYTES);
      try {
        await this.client.write(this.file, block, this.#blocks.length * BLOCK_BYTES);
      } catch (error) {
        if (this.client.isConnected || !this.#isStruck) throw error;
        await until("the writer is back", PAUSE_MS_MAX, () => this.#comeBack());
        left = WRITES_AFTERWARDS;
        continue;
      }
      this.#blocks.push(block);
      if (this.#isStruck) this.#pauseSeconds = Math.max(this.#pauseSeconds, secondsSince(acknowledgedMs));
      acknowledgedMs = performance.now();
      left--;
    }
    this.#isBack = true;
  }

  /** With a lost handle a program has had an error. The pause then lasts until it could have opened the file again. */
  async #comeBack(): Promise<true> {
    if (!this.client.isConnected) this.client = await WindowsClient.connect(this.place, this.client);
    if (this.#isHandleKept)
      await this.client.reclaim(this.file).catch((error: unknown) => {
        if (!(error instanceof StatusError) || error.status !== STATUS_OBJECT_NAME_NOT_FOUND) throw error;
        this.#isHandleKept = false;
      });
    if (!this.#isHandleKept) this.file = await this.client.openPlain(this.file.name);
    return true;
  }

  /** True if the lock is refused from the fault on, and once more when the writer is back. */
  async #contend(): Promise<boolean> {
    let rival: WindowsClient | undefined;
    const { isKept } = await until("the rival has its answer", PAUSE_MS_MAX, async () => {
      await sleep(RIVAL_EVERY_MS);
      const isLast = this.#isBack;
      if (!rival?.isConnected) rival = await WindowsClient.connect(this.rivalPlace);
      const isKept = !(await getsLock(rival, this.file.name));
      return isLast || !isKept ? { isKept } : null;
    });
    rival?.end();
    return isKept;
  }
}
