import { join } from "node:path";
import { readWitness, witnessLost, writeWitness } from "../sync-witness.js";
import { type Catalog, segmentName, tableName, tablesIn, writeCatalog } from "./catalog.js";
import { Damage, type Files, isFull, readAll, syncDirectory, syncPath, writeAll } from "./files.js";

/** What a start has read of the journal. */
export interface FoundJournal {
  /** The number of the last record, in a table or in a segment. */
  readonly records: number;
  /** The segments that were read. */
  readonly segments: readonly number[];
  /** Where the last record in them lies; null when they have none. */
  readonly last: { readonly segment: number; readonly from: number; readonly to: number } | null;
}

/**
 * Rejects a directory that has lost acknowledged writes, and leaves it as it is. Otherwise makes durable what was found,
 * because it is acted on from now on, and removes what a crash has left over.
 */
export function recover(files: Files, directory: string, catalog: Catalog, found: FoundJournal): void {
  const acknowledged = readWitness(files, directory);
  if (acknowledged === null && catalog.witnessed) throw witnessLost(directory);
  if (acknowledged !== null && acknowledged > found.records)
    throw new Damage(
      directory,
      `it has lost acknowledged writes: it acknowledged ${acknowledged} synced batches and holds ${found.records}`,
    );
  if (acknowledged !== found.records && found.last !== null) writeAgain(files, directory, found.last);
  // A copy of the directory may be in memory only.
  for (const segment of found.segments) syncPath(files, join(directory, segmentName(segment)), "r+");
  if (acknowledged !== found.records || !catalog.witnessed) writeWitness(files, directory, found.records);
  const known = new Set(catalog.tables.map((table) => table.name));
  const leftOver = tablesIn(files, directory)
    .map(tableName)
    .filter((name) => !known.has(name));
  // The catalog on the disk may still be the one before, which names what is left over.
  if (leftOver.length > 0 || !catalog.witnessed) confirm(files, directory, catalog);
  for (const name of leftOver) files.rmSync(join(directory, name), { force: true });
}

/**
 * Only the last record can be one whose sync never ended, or failed. After a failure Linux keeps its pages in memory and
 * calls them clean, so that another sync succeeds and writes nothing. Written again, they have to reach the disk.
 */
function writeAgain(files: Files, directory: string, last: NonNullable<FoundJournal["last"]>): void {
  const file = files.openSync(join(directory, segmentName(last.segment)), "r+");
  try {
    writeAll(files, file, readAll(files, file, last.from, last.to - last.from), last.from);
    files.fsyncSync(file);
  } finally {
    files.closeSync(file);
  }
}

/** A start needs no space for this: on a full disk the catalog stays, and its name is synced. */
function confirm(files: Files, directory: string, catalog: Catalog): void {
  try {
    writeCatalog(files, directory, { ...catalog, witnessed: true });
  } catch (error) {
    if (!isFull(error)) throw error;
    syncDirectory(files, directory);
  }
}
