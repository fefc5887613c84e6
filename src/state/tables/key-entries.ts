import { SortedMap } from "../../wire/sorted-map.js";
import { v1 } from "../../wire/index.js";
import { entryBytes } from "../../wire/key-entries.js";
import { Kind, textKey } from "../keys.js";
import { Row } from "../row.js";
import type { KeyRow } from "./resume-keys.js";

/** One entry of a resume key. It is a record of its own, so an update writes only what it changes. */
export class EntryRow extends Row {
  scheduledMs = Number.POSITIVE_INFINITY;

  /** Adds the row to the key's entries. */
  constructor(
    readonly of: KeyRow,
    readonly name: string,
    public value: Uint8Array,
    public json: boolean,
    public expiresMs: number,
  ) {
    super();
    (of.entries ??= new SortedMap()).set(name, this);
  }

  get bytes(): number {
    return entryBytes(this.name, this.value.length);
  }

  /** Its key counts it, because only that is touched when both get another owner. */
  override memoryOf(): number {
    return 0;
  }

  /** A key may contain any character, so its length says where it ends. */
  diskKey(): Uint8Array {
    const { key } = this.of;
    return textKey(Kind.keyEntry, `${key.length}:${key}${this.name}`);
  }

  encode(): Uint8Array {
    const { name, value, json, expiresMs } = this;
    return v1.KeyEntryRecord.encode({ key: this.of.key, name, value, json, expiresMs }).finish();
  }
}
