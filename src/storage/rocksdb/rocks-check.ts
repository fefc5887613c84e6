import { readdir, readFile, truncate } from "node:fs/promises";
import { join } from "node:path";
import { REBUILD_FROM_PEERS, storageFailed } from "../errors.js";
import { openError } from "../folder-errors.js";
import { checkLog, type LogFile } from "./rocks-log-check.js";
import { readManifest, type Manifest } from "./rocks-manifest.js";
import { checkTable } from "./rocks-table.js";

const LOG_FILE = /^(\d+)\.log$/;

/**
 * Refuses a folder that holds the remains of a database without the file that names its parts: RocksDB would make a
 * new, empty one in its place, and the member would have forgotten its votes. Answers whether there is a database.
 */
export async function holdsDatabase(folder: string): Promise<boolean> {
  const names = await namesIn(folder);
  if (names.includes("CURRENT")) return true;
  // The first list of files is what a crash leaves of a database that was being made; the first opening replaces it.
  const remains = names.find((name) => /^MANIFEST-(?!000001$)|\.sst$|^\d+\.log$|^SYNCED$/.test(name));
  if (remains !== undefined) throw damaged(folder, `it holds ${remains} but no CURRENT file`);
  return false;
}

/**
 * Compares all that a database counts on with its checksums, before it is opened: RocksDB would pass over what is broken in
 * its log, and never end reading a broken table. No other process may have the folder. `acknowledged`: so many synced batches
 * were, or more.
 */
export async function checkDatabase(
  folder: string,
  acknowledged: number,
  withTables: boolean,
): Promise<void> {
  const manifest = await manifestOf(folder);
  if (withTables) for (const [number, size] of manifest.tables) await checkTableFile(folder, number, size);
  const files = await logFiles(folder, manifest.firstLog);
  const found = checkLog(files, { lastSequence: manifest.lastSequence, acknowledged });
  if (found === null) return;
  if ("why" in found) throw damaged(folder, `${found.name}, byte ${found.at}: ${found.why}`);
  // From the end, so that a crash in between leaves a log that ends at the same place.
  for (let file = files.length - 1; file >= found.file; file--)
    await truncate(join(folder, (files[file] as LogFile).name), file === found.file ? found.at : 0);
}

async function manifestOf(folder: string): Promise<Manifest> {
  const name = await contentOf(folder, "CURRENT", (bytes) => bytes.toString("latin1").trim());
  if (!/^MANIFEST-\d+$/.test(name)) throw damaged(folder, "CURRENT does not name a list of files");
  return contentOf(folder, name, readManifest);
}

function checkTableFile(folder: string, number: number, size: number): Promise<void> {
  return contentOf(folder, `${String(number).padStart(6, "0")}.sst`, (table) => {
    if (table.length !== size) throw new RangeError(`it has ${table.length} bytes instead of ${size}`);
    checkTable(table);
  });
}

/** The logs that will be read, oldest first. */
async function logFiles(folder: string, firstLog: number): Promise<LogFile[]> {
  const files: LogFile[] = [];
  const numberOf = (name: string) => Number(LOG_FILE.exec(name)?.[1] ?? -1);
  const names = (await namesIn(folder)).filter((name) => numberOf(name) >= firstLog);
  for (const name of names.sort((a, b) => numberOf(a) - numberOf(b)))
    files.push({ name, bytes: await contentOf(folder, name, (bytes) => bytes) });
  return files;
}

function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: Error) => {
    throw openError(folder, error);
  });
}

/** What `parse` makes of a file that has to be there; a RangeError of it says what is wrong with the file. */
async function contentOf<T>(folder: string, name: string, parse: (bytes: Buffer) => T): Promise<T> {
  const bytes = await readFile(join(folder, name)).catch((error: NodeJS.ErrnoException) => {
    throw error.code === "ENOENT" ? damaged(folder, `${name} is missing`) : openError(folder, error);
  });
  try {
    return parse(bytes);
  } catch (error) {
    if (error instanceof RangeError) throw damaged(folder, `${name}: ${error.message}`);
    throw error;
  }
}

function damaged(folder: string, what: string) {
  return storageFailed(`data directory ${folder} is corrupt: ${what}`, REBUILD_FROM_PEERS);
}
