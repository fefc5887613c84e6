import { spawn } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import { join } from "node:path";
import { getSystemErrorName } from "node:util";
import { errnoOf } from "../wire/errno.js";
import { StorageError } from "./errors.js";
import { inUse, openError } from "./directory-errors.js";

/** Flags of open(2) on macOS and of libuv on Windows that Node has no names for: the file is locked while it is open. */
const OPEN_LOCKED: Partial<Record<NodeJS.Platform, number>> = {
  darwin: 0x20 | constants.O_NONBLOCK,
  win32: 0x10000000,
};
const LOCKED_CODES = ["EAGAIN", "EWOULDBLOCK", "EBUSY", "EPERM"];
const LOCK_EX = 2;
const LOCK_NB = 4;

/** Gives a lock back. The system does that for a process that dies. */
export type Unlock = () => void;

/** Locks the journal in `directory`, by its file LOCK. Rejects with STORAGE_FAILED when another process has it. */
export function lockJournal(directory: string): Promise<Unlock> {
  return lock(directory, join(directory, "LOCK"), constants.O_RDWR | constants.O_CREAT);
}

/** Locks a directory itself, whichever store lies in it: there is no file that somebody could take for stale and remove. */
export async function lockDirectory(directory: string): Promise<Unlock> {
  // Windows does not lock directories; the lock of the store remains.
  if (process.platform === "win32") return () => undefined;
  return lock(directory, directory, constants.O_RDONLY).catch((error: Error) => {
    throw openError(directory, error);
  });
}

async function lock(directory: string, path: string, flags: number): Promise<Unlock> {
  const locking = OPEN_LOCKED[process.platform];
  let file: number;
  try {
    file = openSync(path, flags | (locking ?? 0), 0o640);
  } catch (error) {
    throw locking !== undefined && LOCKED_CODES.includes(errnoOf(error)) ? inUse(directory) : error;
  }
  try {
    // Both ways take the same lock, flock(2), which holds across containers too.
    const locked = locking !== undefined || ((await byCall(file)) ?? (await byCommand(file)));
    if (locked === null) throw cannotLock(directory);
    if (!locked) throw inUse(directory);
    return () => closeSync(file);
  } catch (error) {
    closeSync(file);
    throw error;
  }
}

/** Whether the lock was free. Null where the package `koffi` does not work. */
async function byCall(file: number): Promise<boolean | null> {
  const koffi = await import("koffi").then(
    (loaded) => loaded.default,
    () => null,
  );
  if (koffi === null) return null;
  const flock = koffi.load(null).func("flock", "int", ["int", "int"]);
  if (flock(file, LOCK_EX | LOCK_NB) === 0) return true;
  const code = getSystemErrorName(-koffi.errno());
  if (code === "EAGAIN") return false;
  throw Object.assign(new Error(`flock: ${code}`), { code });
}

/** The lock belongs to the opened file, which a child shares: it takes the lock and ends, and this process keeps it. */
function byCommand(file: number): Promise<boolean | null> {
  return new Promise((resolve) => {
    const child = spawn("flock", ["-n", "-x", "3"], { stdio: ["ignore", "ignore", "ignore", file] });
    child.once("error", () => resolve(null));
    child.once("exit", (code) => resolve(code === 0 || code === 1 ? code === 0 : null));
  });
}

function cannotLock(directory: string): StorageError {
  return new StorageError(
    "unusable",
    `data directory ${directory} cannot be locked: neither the package koffi nor the command flock works here`,
    "npm install --include=optional, or install util-linux",
  );
}
