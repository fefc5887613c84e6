import { Damage, type Files, readReplaced, replaceFile } from "./files.js";
import type { TableInfo } from "./table.js";

/**
 * Older programs know a directory without a file CURRENT as damaged when a name in it begins like this, and say the name.
 * Otherwise they would make an empty database here, and the member would have forgotten its votes.
 */
const CATALOG = "MANIFEST-format-2";
const SEGMENT = /^(\d+)\.journal$/;
const TABLE = /^(\d+)\.table$/;
/** What RocksDB, or the witness beside it, leaves in a directory. */
const FOREIGN = /^(CURRENT|IDENTITY|SYNCED|MANIFEST-\d+|\d+\.(log|sst))$/;

/** Which tables hold the data, and from which record on the journal does. */
export interface Catalog {
  readonly journalFrom: number;
  /** From the oldest to the newest. */
  readonly tables: readonly TableInfo[];
  /** The witness was on the disk before this catalog. Earlier releases do not say so, and may leave an empty one. */
  readonly witnessed?: true;
}

/** What lies in a directory: a journal with its tables, a database of RocksDB or its remains, or nothing that counts (null). */
export function storeIn(files: Files, directory: string): "journal" | "rocksdb" | null {
  const names = files.readdirSync(directory);
  if (names.some((name) => name === CATALOG || SEGMENT.test(name) || TABLE.test(name))) return "journal";
  return names.some((name) => FOREIGN.test(name)) ? "rocksdb" : null;
}

/** The catalog of a directory; made for an empty one. */
export function readCatalog(files: Files, directory: string): Catalog {
  const kind = storeIn(files, directory);
  if (kind === "rocksdb") throw new Error(`${directory} holds a RocksDB database`);
  if (kind === null) writeCatalog(files, directory, { journalFrom: 1, tables: [] });
  if (!files.readdirSync(directory).includes(CATALOG))
    throw new Damage(directory, `its ${CATALOG} is missing`);
  const text = readReplaced(files, directory, CATALOG);
  if (text === null) throw new Damage(directory, `the checksum of ${CATALOG} does not match`);
  return JSON.parse(text) as Catalog;
}

/** Puts a catalog in the place of the one before, durably. */
export function writeCatalog(files: Files, directory: string, catalog: Catalog): void {
  replaceFile(files, directory, CATALOG, JSON.stringify(catalog));
}

/** The name of the file of a journal segment. */
export function segmentName(id: number): string {
  return `${String(id).padStart(8, "0")}.journal`;
}

/** The name of a table's file. */
export function tableName(id: number): string {
  return `${String(id).padStart(8, "0")}.table`;
}

/** The numbers of the segments in a directory, in order. */
export function segmentsIn(files: Files, directory: string): number[] {
  return numbered(files, directory, SEGMENT);
}

/** The numbers of the tables in a directory, in order. */
export function tablesIn(files: Files, directory: string): number[] {
  return numbered(files, directory, TABLE);
}

function numbered(files: Files, directory: string, pattern: RegExp): number[] {
  const numbers = files.readdirSync(directory).flatMap((name) => pattern.exec(name)?.[1] ?? []);
  return numbers.map(Number).sort((a, b) => a - b);
}
