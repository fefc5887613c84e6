import { readdir, readFile, truncate } from "node:fs/promises";
import { join } from "node:path";
import { REBUILD_FROM_PEERS, storageFailed } from "../errors.js";
import { openError } from "../directory-errors.js";
import { checkLog, type LogFile } from "./rocks-log-check.js";
import { readManifest, type Manifest } from "./rocks-manifest.js";
import { checkTable } from "./rocks-table.js";

const LOG_FILE = /^(\d+)\.log$/;

/**
 * Rejects a directory that holds the remains of a database without the file that names its parts: RocksDB would make a
 * new, empty one in its place, and the member would have forgotten its votes. Answers whether there is a database.
 */
export async function holdsDatabase(directory: string): Promise<boolean> {
  const names = await namesIn(directory);
  if (names.includes("CURRENT")) return true;
  // The first list of files is what a crash leaves of a database that was being made; the first opening replaces it.
  const remains = names.find((name) => /^MANIFEST-(?!000001$)|\.sst$|^\d+\.log$|^SYNCED$/.test(name));
  if (remains !== undefined) throw damaged(directory, `it holds ${remains} but no CURRENT file`);
  return false;
}

/**
 * Compares all that a database counts on with its checksums, before it is opened: RocksDB would pass over what is broken in
 * its log, and never end reading a broken table. No other process may have the directory. `acknowledged`: so many synced batches
 * were, or more.
 */
export async function checkDatabase(
  directory: string,
  acknowledged: number,
  withTables: boolean,
): Promise<void> {
  const manifest = await manifestOf(directory);
  if (withTables) for (const [number, size] of manifest.tables) await checkTableFile(directory, number, size);
  const files = await logFiles(directory, manifest.firstLog);
  const found = checkLog(files, { lastSequence: manifest.lastSequence, acknowledged });
  if (found === null) return;
  if ("why" in found) throw damaged(directory, `${found.name}, byte ${found.at}: ${found.why}`);
  // From the end, so that a crash in between leaves a log that ends at the same place.
  for (let file = files.length - 1; file >= found.file; file--)
    await truncate(join(directory, (files[file] as LogFile).name), file === found.file ? found.at : 0);
}

async function manifestOf(directory: string): Promise<Manifest> {
  const name = await contentOf(directory, "CURRENT", (bytes) => bytes.toString("latin1").trim());
  if (!/^MANIFEST-\d+$/.test(name)) throw damaged(directory, "CURRENT does not name a list of files");
  return contentOf(directory, name, readManifest);
}

function checkTableFile(directory: string, number: number, size: number): Promise<void> {
  return contentOf(directory, `${String(number).padStart(6, "0")}.sst`, (table) => {
    if (table.length !== size) throw new RangeError(`it has ${table.length} bytes instead of ${size}`);
    checkTable(table);
  });
}

/** The logs that will be read, oldest first. */
async function logFiles(directory: string, firstLog: number): Promise<LogFile[]> {
  const files: LogFile[] = [];
  const numberOf = (name: string) => Number(LOG_FILE.exec(name)?.[1] ?? -1);
  const names = (await namesIn(directory)).filter((name) => numberOf(name) >= firstLog);
  for (const name of names.sort((a, b) => numberOf(a) - numberOf(b)))
    files.push({ name, bytes: await contentOf(directory, name, (bytes) => bytes) });
  return files;
}

function namesIn(directory: string): Promise<string[]> {
  return readdir(directory).catch((error: Error) => {
    throw openError(directory, error);
  });
}

/** What `parse` makes of a file that has to be there; a RangeError of it says what is wrong with the file. */
async function contentOf<T>(directory: string, name: string, parse: (bytes: Buffer) => T): Promise<T> {
  const bytes = await readFile(join(directory, name)).catch((error: NodeJS.ErrnoException) => {
    throw error.code === "ENOENT" ? damaged(directory, `${name} is missing`) : openError(directory, error);
  });
  try {
    return parse(bytes);
  } catch (error) {
    if (error instanceof RangeError) throw damaged(directory, `${name}: ${error.message}`);
    throw error;
  }
}

function damaged(directory: string, what: string) {
  return storageFailed(`data directory ${directory} is corrupt: ${what}`, REBUILD_FROM_PEERS);
}
