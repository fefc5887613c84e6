/** The three files on which clients work against each other. Each class has the steps on its file, and what they were promised. */
import type { Handle, Session } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { SECOND_US } from "./outages.js";
import { whenSpace } from "./space.js";
import type { LeanWorld } from "./world.js";

const RECORD = 8;
const WHOLE = { offset: 0, length: 32_768 };
const READ_CACHING = 1;

const recordOf = (value: string | number) => Buffer.from(String(value).padEnd(RECORD));
const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();

/** Resolves with null if the call is rejected with this code. */
async function unless<T>(code: ErrorCode, call: Promise<T>): Promise<T | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof HoldfastError && error.code === code) return null;
    throw error;
  }
}

abstract class SharedFile {
  abstract readonly name: string;
  writes = 0;
  reads = 0;

  constructor(
    protected readonly world: LeanWorld,
    protected readonly prng: Prng,
  ) {}

  protected whenSpace<T>(call: () => Promise<T>): Promise<T> {
    return whenSpace(this.world, call);
  }

  protected get stored(): string {
    return textOf(this.world.share.root.names?.get(this.name)?.data ?? new Uint8Array());
  }
}

/** An open file of any protocol. Only the library waits for a lock. */
type Lockable = Pick<Handle, "tryLock" | "unlock" | "read" | "write"> & Partial<Pick<Handle, "lock">>;

/** A number that clients of all protocols increment under a lock. */
export class Counter extends SharedFile {
  readonly name = "counter";
  private isLocked = false;

  async increment(file: Lockable): Promise<void> {
    if (file.lock) await this.whenSpace(async () => file.lock?.(WHOLE));
    else
      for (
        let us = 50_000;
        !(await this.whenSpace(() => file.tryLock(WHOLE)));
        us = Math.min(2 * us, SECOND_US)
      )
        await this.world.pause(us);
    if (this.isLocked) throw new Violation("lock exclusion", "two clients hold the counter's lock");
    this.isLocked = true;
    this.check(textOf(await file.read(0, RECORD)));
    this.reads++;
    await this.whenSpace(() => file.write(0, recordOf(this.writes + 1)));
    this.writes++;
    this.isLocked = false;
    await file.unlock(WHOLE);
  }

  check(text = this.stored): void {
    if (Number(text) !== this.writes)
      throw new Violation(
        "acknowledged write lost",
        `the counter is ${text.trim()} after ${this.writes} increments`,
      );
  }
}

/** Records that are appended, or written where the file ends. A write may cover an append, but an append never covers a write. */
export class Journal extends SharedFile {
  readonly name = "journal";
  private serial = 0;
  private readonly acknowledged = new Map<string, number>();
  /** The offsets of all writes. A kill can tear a write, so the next record may begin within it, and its replay covers a part of that. */
  private readonly written = new Set<number>();

  async append(handle: Handle): Promise<void> {
    const value = `a${++this.serial}`;
    // The append is parked behind this change, with the size that it saw before.
    const touched =
      this.prng.chance(0.7) && this.whenSpace(() => handle.setAttributes({ modifiedMs: this.serial }));
    const [offset] = await Promise.all([
      unless(
        ErrorCode.FILE_LOCK_CONFLICT,
        this.whenSpace(() => handle.append(recordOf(value))),
      ),
      touched,
    ]);
    this.acknowledge(value, offset);
  }

  async writeAtEnd(handle: Handle): Promise<void> {
    const offset = this.stored.length;
    const value = `w${offset}`;
    this.written.add(offset);
    const written = handle.write(offset, recordOf(value)).then(() => offset);
    // A replay that meets a lock says nothing of the first attempt.
    this.acknowledge(
      value,
      await unless(ErrorCode.OUTCOME_UNKNOWN, unless(ErrorCode.FILE_LOCK_CONFLICT, written)),
    );
  }

  async readLocked(handle: Handle): Promise<void> {
    await this.whenSpace(() => handle.lock(WHOLE));
    const before = textOf(await handle.read(0, WHOLE.length));
    await this.world.pause(this.prng.exponential(20_000));
    const after = textOf(await handle.read(0, WHOLE.length));
    this.reads += 2;
    if (before !== after)
      throw new Violation(
        "locks hold for I/O",
        `the journal changed under an exclusive lock, from ${before.length} to ${after.length} bytes`,
      );
    await handle.unlock(WHOLE);
  }

  private acknowledge(value: string, offset: number | null): void {
    if (offset === null) return this.world.sim.tally.situation("append or write met a lock");
    this.acknowledged.set(value, offset);
    this.writes++;
  }

  check(): void {
    const { stored, acknowledged } = this;
    for (const [value, offset] of acknowledged) {
      const found = stored.slice(offset, offset + RECORD).trim();
      const isKept = (byte: number, i: number) =>
        stored.charCodeAt(offset + i) === byte || this.isFromWrite(stored, offset + i);
      if (!recordOf(value).every(isKept))
        throw new Violation(
          "acknowledged write lost",
          `the journal has ${JSON.stringify(found)} at ${offset}, not "${value}"`,
        );
    }
    for (const { 0: value, index } of stored.matchAll(/a\d+/g))
      if (acknowledged.get(value) !== index)
        throw new Violation(
          "exactly once",
          `the journal has "${value}" at ${index}, where no append was acknowledged`,
        );
  }

  private isFromWrite(stored: string, position: number): boolean {
    return [...this.written].some((at) => recordOf(`w${at}`)[position - at] === stored.charCodeAt(position));
  }
}

/** One record that readers cache under their leases. A write does not wait for a break of R, so caches are compared at the end. */
export class Notice extends SharedFile {
  readonly name = "notice";
  private readonly caches = new Map<Session, { readonly handle: Handle; readonly text: string }>();

  async write(handle: Handle): Promise<void> {
    // A further write would make up for a break that was missed.
    if (this.staleCache() === undefined) await handle.write(0, recordOf(++this.writes));
  }

  async read(session: Session): Promise<void> {
    const old = this.caches.get(session)?.handle;
    const { tally } = this.world.sim;
    if (old && mayCache(old)) return tally.situation("read from a cache");
    if (old) tally.situation("cache dropped");
    this.caches.delete(session);
    const lease = { key: this.prng.bytes(16), state: this.prng.pick([1, 3]), version: 2 };
    const handle = await unless(
      ErrorCode.FILE_NOT_AVAILABLE,
      this.whenSpace(() => session.open(`demo:/${this.name}`, { access: "read", lease })),
    );
    if (handle) this.caches.set(session, { handle, text: textOf(await handle.read(0, RECORD)) });
    this.reads++;
    await old?.close();
  }

  check(): void {
    const stale = this.staleCache();
    if (stale !== undefined)
      throw new Violation(
        "stale cache",
        `a lease still covers "${stale.trim()}", and the file has "${this.stored.trim()}"`,
      );
  }

  private staleCache(): string | undefined {
    return [...this.caches.values()].find(({ handle, text }) => mayCache(handle) && text !== this.stored)
      ?.text;
  }
}

function mayCache({ isOpen, lease }: Handle): boolean {
  return isOpen && ((lease?.state ?? 0) & READ_CACHING) !== 0;
}
