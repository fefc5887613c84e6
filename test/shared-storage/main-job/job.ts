import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Session } from "../../../src/client/index.js";
import { contentOf } from "../coherence.js";

/** Between two rounds of a client, and two tries of a call: bounds the load. */
export const PACE_MS = 200;
export const COUNTER_BYTES = 8;
/** No call of a client may take longer; the storage hangs for up to 30 s. */
export const CALL_MS = 120_000;
const BLOCK = 700;

/** How a counter is locked: library, SMB and NFS clients share the first, library and WebDAV clients the second. */
export type Counter = "range" | "file";

/** A counter's file while its lock is held: the count, then one line for each increment. */
export interface Locked {
  count(): Promise<number>;
  /** Appends the line, and sets the count. */
  advance(count: number, line: string): Promise<void>;
  unlock(): Promise<void>;
}

/** A client of one protocol. Each call ends when it is acknowledged, over as many connections as that takes. */
export interface JobClient {
  readonly counters: readonly Counter[];
  /** To the client's own file, which stays open. */
  write(offset: number, data: Buffer): Promise<void>;
  /** Writes a temporary file and renames it over the client's document, as editors save. */
  save(content: Buffer): Promise<void>;
  lock(counter: Counter): Promise<Locked>;
  close(): Promise<void>;
}

/** Paths in the share. */
export interface Files {
  readonly own: string;
  readonly temporary: string;
  readonly document: string;
  readonly counters: Readonly<Record<Counter, string>>;
}

export const countText = (count: number) => Buffer.from(`${count}`.padStart(COUNTER_BYTES));

/** Clients that work in one directory, and all that they were told is done. */
export class Job {
  /** How often each client has incremented its counters; it writes and saves before each time, and in between. */
  readonly rounds = new Map<string, number>();
  /** The step of any client that has taken longest. */
  slowest = { step: "", ms: 0 };
  /** The longest step of each client. */
  readonly longestMs = new Map<string, number>();
  private readonly acknowledged = new Map<string, Buffer>();
  private readonly ledgers: Record<Counter, string[]> = { range: [], file: [] };
  private readonly holders = new Map<Counter, string>();
  private readonly running: Promise<void>[] = [];
  private readonly onLock = new Map<string, () => Promise<void>>();
  private failure: Error | undefined;
  private timedSinceMs = 0;
  private isOver = false;

  constructor(private readonly directory: string) {}

  async prepare(session: Session): Promise<void> {
    await session.mkdir(`demo:/${this.directory}`);
    for (const path of Object.values(this.filesOf("").counters))
      await session.writeFile(`demo:/${path}`, countText(0));
  }

  filesOf(name: string): Files {
    const at = (file: string) => `${this.directory}/${file}`;
    const counters = { range: at("range-counter"), file: at("file-counter") };
    return { own: at(`${name}.own`), temporary: at(`${name}.tmp`), document: at(`${name}.doc`), counters };
  }

  add(name: string, client: JobClient): void {
    this.rounds.set(name, 0);
    const failed = (cause: unknown) =>
      void (this.failure ??= new Error(`${name}: ${String(cause)}`, { cause }));
    this.running.push(this.run(name, client).catch(failed));
  }

  /** Resolves when each client has finished so many further rounds; rejects with the first error of any. */
  async progress(rounds: number): Promise<void> {
    const before = new Map(this.rounds);
    const behind = () => [...before].filter(([name, count]) => (this.rounds.get(name) ?? 0) < count + rounds);
    for (const untilMs = Date.now() + CALL_MS; behind().length > 0; await sleep(PACE_MS)) {
      if (this.failure !== undefined) throw this.failure;
      assert.ok(
        Date.now() < untilMs,
        `no progress of ${behind()
          .map(([name]) => name)
          .join(", ")}`,
      );
    }
  }

  /** Runs `strike` when this client next holds a lock, which it keeps meanwhile. `longestMs` counts from there. */
  async whileLocked(name: string, strike: () => Promise<void>): Promise<void> {
    this.onLock.set(name, () => {
      this.onLock.delete(name);
      this.longestMs.clear();
      this.timedSinceMs = Date.now();
      return strike();
    });
    while (this.onLock.has(name)) await this.progress(1);
  }

  /** Lets the clients finish their rounds and close. */
  async finish(): Promise<void> {
    this.abort();
    await Promise.all(this.running);
    if (this.failure !== undefined) throw this.failure;
  }

  abort(): void {
    this.isOver = true;
  }

  /** Every acknowledged byte, and no other file. */
  async verify(session: Session): Promise<void> {
    const wanted = new Map(this.acknowledged);
    for (const counter of ["range", "file"] as const) {
      const lines = this.ledgers[counter];
      wanted.set(
        this.filesOf("").counters[counter],
        Buffer.from(`${String(countText(lines.length))}${lines.join("")}`),
      );
    }
    for (const [path, content] of wanted) {
      const found = await contentOf(session, `demo:/${path}`);
      assert.equal(found.toString("latin1"), content.toString("latin1"), `${path} at ${session.owner}`);
    }
    const names: string[] = [];
    for await (const { name } of session.list(`demo:/${this.directory}`))
      names.push(`${this.directory}/${name}`);
    assert.deepEqual(names.sort(), [...wanted.keys()].sort());
  }

  private async run(name: string, client: JobClient): Promise<void> {
    const { own, document } = this.filesOf(name);
    for (let round = 1; !this.isOver; round++, await sleep(PACE_MS)) {
      // Over the second half of the block before, so that a late write would show.
      const [offset, block] = [((round - 1) * BLOCK) / 2, randomBytes(BLOCK)];
      await this.timed(name, "write", client.write(offset, block));
      const before = this.acknowledged.get(own) ?? Buffer.alloc(0);
      this.acknowledged.set(own, Buffer.concat([before.subarray(0, offset), block]));
      const version = Buffer.from(`${name}, version ${round}`);
      await this.timed(name, "save", client.save(version));
      this.acknowledged.set(document, version);
      // Those who poll for a lock would starve beside those who queue for it, so no client gets ahead of the others.
      const done = this.rounds.get(name) ?? 0;
      if (done > Math.min(...this.rounds.values())) continue;
      for (const counter of client.counters)
        await this.timed(name, `increment of the ${counter} counter`, this.increment(name, client, counter));
      this.rounds.set(name, done + 1);
    }
    await client.close();
  }

  private async timed(name: string, step: string, running: Promise<void>): Promise<void> {
    const beganMs = Date.now();
    await running;
    const ms = Date.now() - Math.max(beganMs, this.timedSinceMs);
    if (ms > this.slowest.ms) this.slowest = { step: `${step} by ${name}`, ms };
    this.longestMs.set(name, Math.max(ms, this.longestMs.get(name) ?? 0));
  }

  private async increment(name: string, client: JobClient, counter: Counter): Promise<void> {
    const locked = await client.lock(counter);
    assert.equal(this.holders.get(counter), undefined, `the lock of the ${counter} counter is held twice`);
    this.holders.set(counter, name);
    await this.onLock.get(name)?.();
    const ledger = this.ledgers[counter];
    const count = await locked.count();
    assert.equal(count, ledger.length, `the ${counter} counter`);
    const line = `\n${count + 1} by ${name}`;
    await locked.advance(count + 1, line);
    ledger.push(line);
    this.holders.delete(counter);
    await locked.unlock();
  }
}
