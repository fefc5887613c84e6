/** The two ways in which a program sees entries: the committed ones, and the latest ones inside a change. */
import type { Clock } from "../../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { entryBytes, entryExcess } from "../../../wire/key-entries.js";
import { checkOptions, checkText, invalid } from "../../connection/arguments.js";
import { lifetimeOf } from "../key-options.js";
import { decodeValue, encodeValue, type Entry, EntrySet } from "./entry-set.js";
import type { Entries, ReadonlyEntries } from "./object-api.js";

export class EntryReader implements ReadonlyEntries {
  /** It throws once the entries may no longer be used. */
  readonly #source: () => EntrySet;

  constructor(source: () => EntrySet) {
    this.#source = source;
  }

  get size(): number {
    return this.#source().map.size;
  }

  has(name: string): boolean {
    checkText("name", name);
    return this.#source().map.get(name) !== undefined;
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters
  get<Value>(name: string): Value | undefined {
    checkText("name", name);
    const entry = this.#source().map.get(name);
    return entry && (decodeValue(entry) as Value);
  }

  *keys(prefix = ""): IterableIterator<string> {
    for (const [name] of this.#range(prefix)) yield name;
  }

  *values<Value>(prefix = ""): IterableIterator<Value> {
    for (const [, entry] of this.#range(prefix)) yield decodeValue(entry) as Value;
  }

  *entries<Value>(prefix = ""): IterableIterator<[string, Value]> {
    for (const [name, entry] of this.#range(prefix)) yield [name, decodeValue(entry) as Value];
  }

  [Symbol.iterator](): IterableIterator<[string, unknown]> {
    return this.entries();
  }

  forEach(visit: (value: unknown, name: string, entries: this) => void): void {
    for (const [name, value] of this) visit(value, name, this);
  }

  *#range(prefix: string): Generator<[string, Entry]> {
    checkText("prefix", prefix);
    const set = this.#source();
    for (const pair of set.map.from(prefix)) {
      // An iterator may outlive its change, or a clear.
      if (this.#source() !== set || !pair[0].startsWith(prefix)) return;
      yield pair;
    }
  }
}

/** What one commit does to a key. It is one change, or several that have waited. */
export class Changes {
  clears = false;
  /** Null deletes. */
  entries = new Map<string, Entry | null>();
  /** As the limit of an update counts them. */
  bytes = 0;
  /** Zero removes the alarm, and null leaves it. */
  alarmMs: number | null = null;

  get isEmpty(): boolean {
    return !this.clears && this.entries.size === 0 && this.alarmMs === null;
  }

  put(name: string, entry: Entry | null): void {
    const before = this.entries.get(name);
    if (before !== undefined) this.bytes -= before?.bytes ?? entryBytes(name, 0);
    this.bytes += entry?.bytes ?? entryBytes(name, 0);
    this.entries.set(name, entry);
  }

  clear(): void {
    [this.clears, this.entries, this.bytes] = [true, new Map(), 0];
  }

  add(later: Changes): void {
    if (later.clears) this.clear();
    for (const [name, entry] of later.entries) this.put(name, entry);
    this.alarmMs = later.alarmMs ?? this.alarmMs;
  }
}

/** One change in progress. It writes to the latest entries in place, so its cost does not depend on their number. */
export class Draft {
  readonly changes = new Changes();
  isOver = false;
  readonly #undo: [set: EntrySet, name: string, before: Entry | null][] = [];

  constructor(
    public set: EntrySet,
    readonly clock: Clock,
  ) {}

  open(): this {
    if (!this.isOver) return this;
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      "the entries of a change are used after it has returned",
      {
        next: "make the change synchronous, and return copies such as [...entries.values()]",
      },
    );
  }

  put(name: string, entry: Entry | null): boolean {
    const before = this.set.put(name, entry);
    if (before === null && entry === null) return false;
    this.#undo.push([this.set, name, before]);
    this.changes.put(name, entry);
    return true;
  }

  clear(): void {
    if (this.set.map.size === 0) return;
    this.set = new EntrySet();
    this.changes.clear();
  }

  /** Restores the set with which it began. */
  undo(): void {
    for (const [set, name, before] of this.#undo.reverse()) set.put(name, before);
  }
}

export class EntryWriter extends EntryReader implements Entries {
  readonly #draft: Draft;

  constructor(draft: Draft) {
    super(() => draft.open().set);
    this.#draft = draft;
  }

  set(name: string, given: unknown, options?: { readonly ttlMs?: number }): this {
    const draft = this.#draft.open();
    checkText("name", name);
    const value = encodeValue(name, given);
    const length = Buffer.byteLength(value);
    const excess = entryExcess(name, length);
    if (excess !== null) throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, excess);
    const untilMs = options === undefined ? Infinity : draft.clock.monotonicMs() + ttlOf(options);
    draft.put(name, { value, bytes: entryBytes(name, length), untilMs });
    return this;
  }

  delete(name: string): boolean {
    checkText("name", name);
    return this.#draft.open().put(name, null);
  }

  clear(): void {
    this.#draft.open().clear();
  }
}

function ttlOf(options: { readonly ttlMs?: number }): number {
  checkOptions(options, ["ttlMs"]);
  if (options.ttlMs === 0) throw invalid("ttlMs", 0, "a positive number, or none for an entry that stays");
  return lifetimeOf(options).ttlMs || Infinity;
}
