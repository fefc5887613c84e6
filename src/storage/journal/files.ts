import * as fs from "node:fs";
import { dirname, join, resolve } from "node:path";
import { crc32 } from "node:zlib";
import { errnoOf } from "../../wire/errno.js";

type Done<T = void> = (error: Error | null, result?: T) => void;

/** All calls that the journal makes of a file system, as `node:fs` has them. The simulator puts its own disk here. */
export interface Files {
  openSync(path: string, flags: string | number): number;
  readSync(file: number, into: Uint8Array, from: number, length: number, at: number): number;
  /** `at` null: behind what was written before. */
  writeSync(file: number, bytes: Uint8Array, from: number, length: number, at: number | null): number;
  fstatSync(file: number): { readonly size: number };
  fsyncSync(file: number): void;
  closeSync(file: number): void;
  readdirSync(directory: string): string[];
  renameSync(from: string, to: string): void;
  rmSync(path: string, options: { readonly force: true }): void;
  statfsSync(directory: string): { readonly bavail: number; readonly bsize: number };
  open(path: string, flags: string | number, done: Done<number>): void;
  write(file: number, bytes: Uint8Array, from: number, length: number, at: number, done: Done<number>): void;
  fdatasync(file: number, done: Done): void;
  fsync(file: number, done: Done): void;
  close(file: number, done: Done): void;
}

/** The disk itself. */
export const realFiles: Files = fs;

/** A directory does not hold what was written to it. Light, for a thread that is to start quickly. */
export class Damage extends Error {
  constructor(directory: string, what: string) {
    super(`data directory ${directory} is corrupt: ${what}`);
  }
}

/** Whether a call failed because the disk, or a quota on it, is used up. */
export function isFull(error: unknown): boolean {
  const code = errnoOf(error);
  return code === "ENOSPC" || code === "EDQUOT";
}

/** A call of the file system as a promise. */
export function call<T>(start: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    start((error, result) => (error ? reject(error) : resolve(result as T))),
  );
}

/** Writes all of `bytes` at `at`, or behind what was written before. */
export function writeAll(files: Files, file: number, bytes: Uint8Array, at: number | null = null): void {
  for (let done = 0; done < bytes.length; )
    done += files.writeSync(file, bytes, done, bytes.length - done, at === null ? null : at + done);
}

/** Reads `length` bytes from `at` on; fewer where the file ends before. */
export function readAll(files: Files, file: number, at: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  for (let done = 0; done < length; ) {
    const read = files.readSync(file, bytes, done, length - done, at + done);
    if (read === 0) return bytes.subarray(0, done);
    done += read;
  }
  return bytes;
}

/** The bytes of a file from `from` on, up to `to` or its end. */
export function readFile(files: Files, path: string, from = 0, to = Number.POSITIVE_INFINITY): Buffer {
  const file = files.openSync(path, "r");
  try {
    return readAll(files, file, from, Math.max(0, Math.min(to, files.fstatSync(file).size) - from));
  } finally {
    files.closeSync(file);
  }
}

/** Makes a real directory and those above it. Their names have to last, or a power failure takes everything in them. */
export function makeDirectory(directory: string, mode = 0o777): void {
  const first = fs.mkdirSync(directory, { recursive: true, mode });
  // Also for a directory that was there: the process that made it may have been killed before this.
  const top = resolve(first ?? directory);
  for (
    let made = resolve(directory);
    made.length >= top.length && made !== dirname(made);
    made = dirname(made)
  )
    try {
      syncDirectory(realFiles, dirname(made));
    } catch (error) {
      // A parent that this user cannot read, or that lies on a file system without syncs, is not of its making.
      if (!["EACCES", "EINVAL", "EROFS"].includes(errnoOf(error))) throw error;
    }
}

/** Makes names durable: files that were made, renamed or removed in `directory`. Windows keeps them without being asked. */
export function syncDirectory(files: Files, directory: string): void {
  if (process.platform !== "win32") syncPath(files, directory, "r");
}

/** Makes durable what was written to `path`, by whichever process. */
export function syncPath(files: Files, path: string, flags: "r" | "r+"): void {
  const handle = files.openSync(path, flags);
  try {
    files.fsyncSync(handle);
  } finally {
    files.closeSync(handle);
  }
}

/** Puts `text` with its checksum into a file, whole or not at all. Fails for lack of space only while the old one is there. */
export function replaceFile(files: Files, directory: string, name: string, text: string): void {
  const draft = join(directory, `${name}.tmp`);
  const file = files.openSync(draft, "w");
  try {
    writeAll(files, file, Buffer.from(`${checksum(text)} ${text}\n`));
    files.fsyncSync(file);
  } finally {
    files.closeSync(file);
  }
  try {
    files.renameSync(draft, join(directory, name));
    syncDirectory(files, directory);
  } catch (error) {
    // From here on it is not known which of the two a start would find, so not even a full disk may be waited for.
    throw new Error(`replacing ${name} failed: ${String(error)}`, { cause: error });
  }
}

/** The text in a file that `replaceFile` wrote; null when it is another one. */
export function readReplaced(files: Files, directory: string, name: string): string | null {
  const found = readFile(files, join(directory, name)).toString();
  const text = found.slice(9, -1);
  return found === `${checksum(text)} ${text}\n` ? text : null;
}

function checksum(text: string): string {
  return crc32(text).toString(16).padStart(8, "0");
}
