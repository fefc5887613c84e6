import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { lockDirectory, rocksProblem, type StoreKind, storeOf } from "../storage/index.js";
import { makeDirectory } from "../storage/journal/files.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { quoted } from "../wire/shell.js";
import { ownedLike } from "./owner.js";
import { storageExit } from "./storage-exits.js";

/** Makes the directory of a node and checks that it can be written. */
export function prepareDataDirectory(directory: string): void {
  try {
    makeDirectory(directory, 0o750);
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
    // A file system that the kernel has made read-only after an error still grants access; only opening a file tells.
    const log = join(directory, "log");
    closeSync(openSync(log, "a"));
    ownedLike(log, directory);
  } catch (error) {
    throw new NodeExitError(
      NODE_EXIT.dataUnwritable,
      `data directory ${directory} cannot be used: ${(error as Error).message}`,
      "make the directory writable for this user, or set data in the configuration to another",
    );
  }
}

/** Locks the directory for this process, before its ports and its reserve are touched. Returns the function that unlocks it. */
export function lockDataDirectory(directory: string): Promise<() => void> {
  return lockDirectory(directory).catch((thrown: unknown) => {
    throw storageExit(directory, thrown);
  });
}

/** Why the store that a start would open cannot run here; null if it can. */
export function storeProblem(directory: string, preferred?: StoreKind): string | null {
  try {
    const problem = storeOf(join(directory, "db"), preferred) === "rocksdb" ? rocksProblem() : null;
    return problem && `its store is RocksDB, and ${problem.why}; ${problem.next}`;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Why this user could not use the directory or make it, as far as that shows without writing; null if nothing is wrong. */
export function dataDirectoryProblem(directory: string): string | null {
  let nearest = directory;
  while (!existsSync(nearest)) nearest = dirname(nearest);
  if (!statSync(nearest).isDirectory()) return `${nearest} is not a directory`;
  try {
    accessSync(nearest, constants.W_OK | constants.X_OK);
    return null;
  } catch {
    return `this user may not write to ${nearest}`;
  }
}

/** `data/<node>/pid`, for scripts. To be written once the directory's lock is held; answers what removes it. */
export function writePidFile(directory: string): () => void {
  const file = join(directory, "pid");
  try {
    // One that a run of another user left behind may be replaced where it may not be written.
    rmSync(file, { force: true });
    writeFileSync(file, `${process.pid}\n`);
  } catch (error) {
    throw new NodeExitError(
      NODE_EXIT.dataUnwritable,
      `${file} cannot be written: ${(error as Error).message}`,
      `remove it, or make this user the directory's owner: chown -R USER ${quoted(directory)}`,
    );
  }
  return () => {
    // Only our own: after a restart in haste it may be the successor's.
    if (existsSync(file) && readFileSync(file, "utf8").trim() === String(process.pid)) rmSync(file);
  };
}
