import type { Runtime, Timer } from "../../../runtime/api.js";
import { afterThis } from "../../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import type { v1 } from "../../../wire/index.js";
import { updateExcess } from "../../../wire/key-entries.js";
import { limits } from "../../../wire/limits.js";
import { checkFunction } from "../../connection/arguments.js";
import type { Holding } from "../../holding.js";
import { DURATION_MS_MAX, TIMER_MS_MAX } from "../key-options.js";
import { EntrySet, fromWire, toWire } from "./entry-set.js";
import { Changes, Draft, EntryReader, EntryWriter } from "./entry-views.js";
import type { Entries } from "./object-api.js";

/** A look for expired entries reads all of a key's, so looks are this far apart. */
const EXPIRY_LOOK_MS = 1_000;

/** What the storage needs of its object. */
export interface StorageHost {
  readonly key: string;
  readonly runtime: Runtime;
  /** How long the key stays once nothing is stored under it. */
  readonly emptyMs: number;
  commit(update: v1.IUpdateKey): Promise<void>;
  onAlarm(committedMs: number): void;
  /** `mayHaveAlarm`: the commit may have set one. */
  onFailed(error: HoldfastError, mayHaveAlarm: boolean): void;
}

class Commit {
  idleMs = 0;
  resolve!: () => void;
  reject!: (error: unknown) => void;
  readonly done = new Promise<void>((resolve, reject) => Object.assign(this, { resolve, reject }));

  constructor(readonly changes: Changes) {}
}

const SETTLED = Promise.resolve();
const ignore = () => {};

/**
 * The entries and the alarm of an open object. A change applies to the latest ones at once, and its result is held back until all that it
 * saw is committed. One commit is in flight, and the changes that come meanwhile share the next.
 */
export class ObjectStorage {
  readonly entries = new EntryReader(() => (this.holding.check(), this.#committed));
  /** Zero: none. */
  committedAlarmMs = 0;
  latestAlarmMs = 0;
  /** How often the alarm was set or removed. */
  alarmChanges = 0;
  #committed = new EntrySet();
  #latest = new EntrySet();
  #draft: Draft | null = null;
  /** The first is in flight once `#isSending` is set. */
  readonly #commits: Commit[] = [];
  #isSending = false;
  #expiry: { readonly atMs: number; readonly timer: Timer } | null = null;

  constructor(
    private readonly host: StorageHost,
    private readonly holding: Holding,
  ) {}

  load(entries: readonly v1.IKeyEntry[], alarmMs: number): void {
    const nowMs = this.host.runtime.clock.monotonicMs();
    for (const each of entries) {
      const entry = fromWire(each, nowMs);
      for (const set of [this.#committed, this.#latest]) set.put(each.name ?? "", entry);
      this.#expireAt(entry.untilMs);
    }
    this.committedAlarmMs = this.latestAlarmMs = alarmMs;
  }

  get isBusy(): boolean {
    return this.#commits.length > 0;
  }

  /** Resolves when the commits that wait now have succeeded or failed. */
  settled(): Promise<void> {
    return this.#commits.at(-1)?.done.catch(ignore) ?? SETTLED;
  }

  close(): void {
    this.#expiry?.timer.cancel();
  }

  update<Result>(change: (entries: Entries) => Result): Promise<Result> {
    if (!this.holding.isLive) return this.#after(SETTLED, () => this.holding.check() as Result, true);
    // Only a throw can undo the change that runs.
    if (this.#draft !== null)
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "update() is called inside a change", {
        next: "use the entries of the change that runs",
      });
    const draft = (this.#draft = new Draft(this.#latest, this.host.runtime.clock));
    let outcome: () => Result;
    try {
      checkFunction("change", change);
      const result = checkedResult(change(new EntryWriter(draft)));
      this.#accept(draft);
      outcome = () => result;
    } catch (error) {
      draft.undo();
      outcome = () => {
        throw error;
      };
    }
    draft.isOver = true;
    this.#draft = null;
    return this.#after(this.#commits.at(-1)?.done ?? SETTLED, outcome, false);
  }

  /** Zero removes the alarm. */
  setAlarm(alarmMs: number): Promise<void> {
    if (this.#draft === null)
      return this.update(() => void ((this.#draft as Draft).changes.alarmMs = alarmMs));
    this.#draft.changes.alarmMs = alarmMs;
    const committed = SETTLED.then(() => this.update(ignore));
    committed.catch(ignore);
    return committed;
  }

  /** A failover rejects updates that nobody awaits. That is no bug of the program, and must not end its process. */
  #after<Result>(seen: Promise<void>, outcome: () => Result, isLost: boolean): Promise<Result> {
    const result = seen.then(outcome, (error: unknown) => {
      result.catch(ignore);
      throw error;
    });
    if (isLost) result.catch(ignore);
    return result;
  }

  #accept({ changes, set }: Draft): void {
    if (changes.isEmpty) return;
    const excess = updateExcess(this.host.key, changes.bytes, set.bytes);
    if (excess !== null) throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, excess);
    this.#latest = set;
    if (changes.alarmMs !== null)
      [this.latestAlarmMs, this.alarmChanges] = [changes.alarmMs, this.alarmChanges + 1];
    for (const entry of changes.entries.values()) if (entry !== null) this.#expireAt(entry.untilMs);
    let commit = this.#commits.length > Number(this.#isSending) ? this.#commits.at(-1) : undefined;
    if (commit !== undefined && commit.changes.bytes + changes.bytes <= limits.updateBytesMax)
      commit.changes.add(changes);
    else if (this.#commits.push((commit = new Commit(changes))) === 1) afterThis(() => void this.#send());
    commit.idleMs = this.#idleMs();
  }

  /** A key whose entries all expire goes after the last of them. Zero: it stays. */
  #idleMs(): number {
    const { lasting, lastExpiryMs } = this.#latest;
    if (lasting > 0 || this.latestAlarmMs !== 0) return 0;
    const leftMs = Math.max(0, Math.ceil(lastExpiryMs - this.host.runtime.clock.monotonicMs()));
    return leftMs + this.host.emptyMs > DURATION_MS_MAX ? 0 : leftMs + this.host.emptyMs;
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    for (let commit = this.#commits[0]; commit !== undefined; commit = this.#commits[0]) {
      const { clears, entries, alarmMs } = commit.changes;
      try {
        this.holding.check();
        await this.host.commit(this.#commandOf(commit));
      } catch (error) {
        for (const waiting of this.#commits.splice(0)) waiting.reject(error);
        return this.host.onFailed(HoldfastError.from(error), Boolean(alarmMs));
      }
      if (clears) this.#committed = new EntrySet();
      for (const [name, entry] of entries) this.#committed.put(name, entry);
      if (alarmMs !== null) this.host.onAlarm((this.committedAlarmMs = alarmMs));
      this.#commits.shift();
      commit.resolve();
    }
    this.#isSending = false;
  }

  #commandOf({ changes, idleMs }: Commit): v1.IUpdateKey {
    const nowMs = this.host.runtime.clock.monotonicMs();
    const [deletes, puts]: [string[], v1.IKeyEntry[]] = [[], []];
    for (const [name, entry] of changes.entries)
      if (entry === null) deletes.push(name);
      else puts.push(toWire(name, entry, nowMs));
    const { clears, alarmMs } = changes;
    return { clear: clears, deletes, puts, setsAlarm: alarmMs !== null, alarmMs: alarmMs ?? 0, idleMs };
  }

  /** The cluster deletes expired entries too, but by another clock. So here an expiry is a change, which no heir can undo. */
  #expireAt(untilMs: number): void {
    const atMs = Math.ceil(untilMs / EXPIRY_LOOK_MS) * EXPIRY_LOOK_MS;
    if (atMs >= (this.#expiry?.atMs ?? Infinity)) return;
    const { clock, scheduler } = this.host.runtime;
    this.#expiry?.timer.cancel();
    const waitMs = Math.max(0, Math.min(atMs - clock.monotonicMs(), TIMER_MS_MAX));
    this.#expiry = { atMs, timer: scheduler.after(waitMs, () => this.#expire()) };
  }

  #expire(): void {
    this.#expiry = null;
    if (!this.holding.isLive) return;
    const nowMs = this.host.runtime.clock.monotonicMs();
    let nextMs = Infinity;
    // The map may change while it is iterated.
    for (const [name, { untilMs }] of this.#latest.map.unordered())
      if (untilMs <= nowMs) void this.update((entries) => entries.delete(name));
      else nextMs = Math.min(nextMs, untilMs);
    this.#expireAt(nextMs);
  }
}

function checkedResult<Result>(result: Result): Result {
  if (!(result instanceof Promise)) return result;
  // It is about to fail, when it uses the entries again.
  result.catch(ignore);
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    "a change has returned a promise, so nothing was changed",
    {
      next: "await what it needs before update(), and make the change synchronous",
    },
  );
}
