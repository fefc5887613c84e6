import { v1 } from "../../wire/index.js";
import { Kind, textKey } from "../keys.js";
import { Row } from "../row.js";
import { LargeMap } from "./large-map.js";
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
    return row;
  }
}

/** All resume keys, findable by name and owner. */
export class KeyTable {
  readonly byName = new LargeMap<KeyRow>();
  readonly #owners = new SetIndex<string, KeyRow>();

  add(row: KeyRow): void {
    this.byName.set(row.key, row);
    this.#owners.add(row.owner, row);
  }

  remove(row: KeyRow): void {
    this.byName.delete(row.key);
    this.#owners.remove(row.owner, row);
  }

  setOwner(row: KeyRow, node: string, incarnation: number): void {
    this.#owners.remove(row.owner, row);
    row.owner = node;
    row.ownerIncarnation = incarnation;
    this.#owners.add(node, row);
  }

  ofOwner(node: string): ReadonlySet<KeyRow> {
    return this.#owners.get(node);
  }
}
