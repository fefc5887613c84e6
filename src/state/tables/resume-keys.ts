import type { SortedMap } from "../../wire/sorted-map.js";
import { v1 } from "../../wire/index.js";
import { Kind, textKey } from "../keys.js";
import { Row } from "../row.js";
import { RECORD_BYTES } from "../usage.js";
import type { EntryRow } from "./key-entries.js";
import { LargeMap } from "./large-map.js";
import { merged, OrderedRows } from "./ordered-rows.js";
import { SetIndex } from "./row-index.js";

/** A resume key of a file server that is not ours. Its store is the hottest command there is: nothing is rebuilt. */
export class KeyRow extends Row {
  owner = "";
  ownerIncarnation = 0;
  epoch = 0;
  state: Uint8Array;
  version = 0;
  changedRevision = 0;
  deadlineMs = 0;
  timeoutMs = 0;
  ownedRevision = 0;
  sequence = 0;
  rejected = false;
  ttlMs = 0;
  expiresMs = 0;
  recalledBy = "";
  placed = false;
  provisional = false;
  /** It does not change while the row is in the table. */
  oneRequest = false;
  removal: v1.IKeyRemoval | null = null;
  alarmMs = 0;
  /** Null until it has had one. */
  entries: SortedMap<EntryRow> | null = null;
  entryCount = 0;
  entryBytes = 0;
  scheduledMs = Number.POSITIVE_INFINITY;
  /** Made once: it is needed at every store. */
  readonly #diskKey: Uint8Array;

  constructor(
    readonly key: string,
    state: Uint8Array,
  ) {
    super();
    this.state = state;
    this.#diskKey = textKey(Kind.resumeKey, key);
  }

  diskKey(): Uint8Array {
    return this.#diskKey;
  }

  override memoryOf(encodedBytes: number): number {
    return super.memoryOf(encodedBytes) + this.entryBytes + this.entryCount * RECORD_BYTES;
  }

  encode(): Uint8Array {
    return v1.ResumeKeyRecord.encode(this.toRecord()).finish();
  }

  toRecord(): v1.IResumeKeyRecord {
    return {
      key: this.key,
      owner: this.owner,
      ownerIncarnation: this.ownerIncarnation,
      epoch: this.epoch,
      state: this.state,
      version: this.version,
      changedRevision: this.changedRevision,
      deadlineMs: this.deadlineMs,
      timeoutMs: this.timeoutMs,
      ownedRevision: this.ownedRevision,
      sequence: this.sequence,
      rejected: this.rejected,
      ttlMs: this.ttlMs,
      expiresMs: this.expiresMs,
      recalledBy: this.recalledBy,
      placed: this.placed,
      provisional: this.provisional,
      oneRequest: this.oneRequest,
      removal: this.removal,
      entryCount: this.entryCount,
      entryBytes: this.entryBytes,
      alarmMs: this.alarmMs,
    };
  }

  static fromRecord(record: v1.IResumeKeyRecord): KeyRow {
    const row = new KeyRow(record.key ?? "", new Uint8Array(record.state ?? []));
    row.owner = record.owner ?? "";
    row.ownerIncarnation = record.ownerIncarnation ?? 0;
    row.epoch = record.epoch ?? 0;
    row.version = record.version ?? 0;
    row.changedRevision = record.changedRevision ?? 0;
    row.deadlineMs = record.deadlineMs ?? 0;
    row.timeoutMs = record.timeoutMs ?? 0;
    row.ownedRevision = record.ownedRevision ?? 0;
    row.sequence = record.sequence ?? 0;
    row.rejected = record.rejected ?? false;
    row.ttlMs = record.ttlMs ?? 0;
    row.expiresMs = record.expiresMs ?? 0;
    row.recalledBy = record.recalledBy ?? "";
    row.placed = record.placed ?? false;
    row.provisional = record.provisional ?? false;
    row.oneRequest = record.oneRequest ?? false;
    row.removal = record.removal ?? null;
    row.entryCount = record.entryCount ?? 0;
    row.entryBytes = record.entryBytes ?? 0;
    row.alarmMs = record.alarmMs ?? 0;
    return row;
  }
}

/** All resume keys, findable by name and owner. */
export class KeyTable {
  readonly byName = new LargeMap<KeyRow>();
  readonly #owners = new SetIndex<string, KeyRow>();
  /** By owner, for listings. */
  readonly #ordered = new Map<string, OrderedRows<KeyRow>>();
  /** By owner, how many of its keys stand for one request. */
  readonly #requests = new Map<string, number>();

  add(row: KeyRow): void {
    this.byName.set(row.key, row);
    this.#index(row);
  }

  remove(row: KeyRow): void {
    this.byName.delete(row.key);
    this.#unindex(row);
  }

  setOwner(row: KeyRow, node: string, incarnation: number): void {
    this.#unindex(row);
    row.owner = node;
    row.ownerIncarnation = incarnation;
    this.#index(row);
  }

  #index(row: KeyRow): void {
    let ordered = this.#ordered.get(row.owner);
    if (ordered === undefined) this.#ordered.set(row.owner, (ordered = new OrderedRows()));
    ordered.add(row);
    this.#owners.add(row.owner, row);
    this.#count(row, 1);
  }

  #unindex(row: KeyRow): void {
    const ordered = this.#ordered.get(row.owner);
    ordered?.remove(row);
    if (ordered?.isEmpty) this.#ordered.delete(row.owner);
    this.#owners.remove(row.owner, row);
    this.#count(row, -1);
  }

  /** The keys of these owners from this name on, in the order of their names. */
  inOrder(owners: readonly string[], from: string): Iterable<KeyRow> {
    return merged(owners.flatMap((owner) => this.#ordered.get(owner)?.from(from) ?? []));
  }

  #count({ owner, oneRequest }: KeyRow, change: number): void {
    if (!oneRequest) return;
    const count = this.requestsOf(owner) + change;
    if (count === 0) this.#requests.delete(owner);
    else this.#requests.set(owner, count);
  }

  requestsOf(node: string): number {
    return this.#requests.get(node) ?? 0;
  }

  ofOwner(node: string): ReadonlySet<KeyRow> {
    return this.#owners.get(node);
  }
}
