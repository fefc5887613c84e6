import * as fs from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { errnoOf } from "../../wire/errno.js";

/** The calls by which the store changes files. Tests put a disk in their place that forgets what was not synced. */
export type Files = Pick<
  typeof fs,
  | "openSync"
  | "writeSync"
  | "fsyncSync"
  | "closeSync"
  | "renameSync"
  | "rmSync"
  | "open"
  | "write"
  | "fdatasync"
  | "fsync"
  | "close"
>;

/** The disk itself. */
export const realFiles: Files = fs;

/** A folder does not hold what was written to it. Light, for a thread that is to start quickly. */
export class Damage extends Error {
  constructor(folder: string, what: string) {
    super(`data folder ${folder} is damaged: ${what}`);
  }
}

/** Whether a call failed because the disk, or a quota on it, is used up. */
export function isFull(error: unknown): boolean {
  const code = errnoOf(error);
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Writes all of `bytes` at the end of what was written before. */
export function writeAll(files: Files, file: number, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length; ) done += files.writeSync(file, bytes, done, bytes.length - done);
}

/** Reads `length` bytes from `at` on; fewer where the file ends before. */
export function readAll(file: number, at: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  for (let done = 0; done < length; ) {
    const read = fs.readSync(file, bytes, done, length - done, at + done);
    if (read === 0) return bytes.subarray(0, done);
    done += read;
  }
  return bytes;
}

/** Makes names durable: files that were made, renamed or removed in `folder`. Windows keeps them without being asked. */
export function syncFolder(files: Files, folder: string): void {
  if (process.platform !== "win32") syncPath(files, folder, "r");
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
export function replaceFile(files: Files, folder: string, name: string, text: string): void {
  const draft = join(folder, `${name}.tmp`);
  const file = files.openSync(draft, "w");
  try {
    writeAll(files, file, Buffer.from(`${checksum(text)} ${text}\n`));
    files.fsyncSync(file);
  } finally {
    files.closeSync(file);
  }
  try {
    files.renameSync(draft, join(folder, name));
    syncFolder(files, folder);
  } catch (error) {
    // From here on it is not known which of the two a start would find, so not even a full disk may be waited for.
    throw new Error(`replacing ${name} failed: ${String(error)}`, { cause: error });
  }
}

/** The text in a file that `replaceFile` wrote; null when it is another one. */
export function readReplaced(folder: string, name: string): string | null {
  const found = fs.readFileSync(join(folder, name), "utf8");
  const text = found.slice(9, -1);
  return found === `${checksum(text)} ${text}\n` ? text : null;
}

function checksum(text: string): string {
  return crc32(text).toString(16).padStart(8, "0");
}
