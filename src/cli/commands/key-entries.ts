/** What is stored under resume keys, as `holdfast keys` and `explain key` show it. */
import { pages } from "../../admin/ask.js";
import { duration, printable, size } from "../../wire/format.js";
import type { CliContext } from "../context.js";
import { type Column, figure } from "../output.js";

export interface EntryRow {
  readonly key: string;
  readonly name: string;
  readonly bytes: number;
  readonly expiresInMs: number | null;
  readonly json: boolean;
  readonly data?: string;
  readonly dataBase64: string;
}

export const ENTRY_COLUMNS: readonly Column<EntryRow>[] = [
  { title: "KEY", long: true, show: (row) => row.key },
  { title: "ENTRY", long: true, show: (row) => row.name },
  { title: "SIZE", right: true, show: (row) => size(row.bytes) },
  { title: "EXPIRES", right: true, show: (row) => figure(row.expiresInMs, duration) },
  { title: "VALUE", text: true, show: (row) => row.data ?? `base64:${row.dataBase64}` },
];

export async function entriesOf(context: CliContext, key: string): Promise<EntryRow[]> {
  const rows: EntryRow[] = [];
  for await (const page of pages(context, "ListKeys", { stale: context.stale, entriesOf: key }))
    for (const { name, value, json, ttlMs } of page.entries)
      rows.push({ key, name, bytes: value.length, expiresInMs: ttlMs || null, json, ...dataOf(value) });
  return rows;
}

/** Stored bytes are also given as text if they are one line of it. */
export function dataOf(stored: Uint8Array): { data?: string; dataBase64: string } {
  const bytes = Buffer.from(stored);
  const data = bytes.toString();
  const isText = Buffer.from(data).equals(bytes) && printable(data) === data;
  return { ...(isText && { data }), dataBase64: bytes.toString("base64") };
}
