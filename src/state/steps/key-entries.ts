/** The changes to a key's entries, each with the key's counts. */
import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { EMPTY, own } from "../ids.js";
import { EntryRow } from "../tables/key-entries.js";
import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";

export function putEntry(tx: Tx, key: KeyRow, { name, value, json, ttlMs }: Decoded<v1.IKeyEntry>): void {
  const before = key.entries?.get(name);
  key.entryBytes -= before?.bytes ?? 0;
  if (before === undefined) key.entryCount++;
  const row = before ?? new EntryRow(key, name, EMPTY, json, 0);
  row.value = own(value);
  row.json = json;
  row.expiresMs = ttlMs && tx.nowMs + ttlMs;
  key.entryBytes += row.bytes;
  if (ttlMs !== 0) tx.store.deadlines.schedule(row, row.expiresMs);
  tx.store.touch(row);
}

export function dropEntry(tx: Tx, row: EntryRow | undefined): void {
  if (row === undefined) return;
  row.of.entries?.delete(row.name);
  row.of.entryCount--;
  row.of.entryBytes -= row.bytes;
  // The queue of deadlines may keep the row for a while.
  row.value = EMPTY;
  tx.store.drop(row);
}

export function dropEntries(tx: Tx, key: KeyRow): void {
  const { entries } = key;
  key.entries = null;
  for (const [, row] of entries?.unordered() ?? []) dropEntry(tx, row);
}
