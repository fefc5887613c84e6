import { statSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import type { Session, v1 } from "../../client/index.js";
import { type CliContext, usageError } from "../context.js";
import { num } from "../../wire/format.js";

/** A file or folder of a tree, whose top has the empty path; folders come before what they hold. */
export interface Entry {
  readonly path: string;
  readonly folder: boolean;
  readonly bytes: number;
  readonly modifiedMs: number;
  readonly mode: number;
}

/** Local files are looked at in one go, this many before others have their turn. */
const AT_A_TIME = 1_000;

/** What stands at a path below `top`. */
export function localEntry(top: string, path: string): Entry {
  const stats = statSync(join(top, path));
  const modifiedMs = Math.round(stats.mtimeMs);
  return { path, folder: stats.isDirectory(), bytes: stats.size, mode: stats.mode & 0o777, modifiedMs };
}

/** What a node tells of a path. */
export function remoteEntry(path: string, info: v1.IFileInfo): Entry {
  const modifiedMs = num(info.modifiedMs) - num(info.beforeEpochMs);
  return { path, folder: info.directory === true, bytes: num(info.size), mode: info.mode ?? 0, modifiedMs };
}

/** The path of the folder that holds it. */
export function folderOf({ path }: Entry): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

/** A local folder and what it holds, at any depth. */
export async function localEntries(context: CliContext, top: string): Promise<Entry[]> {
  const found: Entry[] = [];
  const visit = async (folder: string): Promise<void> => {
    for (const [i, entry] of (await readdir(join(top, folder), { withFileTypes: true })).entries()) {
      if (i % AT_A_TIME === AT_A_TIME - 1) await setImmediate();
      const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
      if (!entry.isFile() && !entry.isDirectory()) {
        context.say(`${join(top, path)} is not a regular file or directory: skipped`);
        continue;
      }
      found.push(localEntry(top, path));
      if (entry.isDirectory()) await visit(path);
    }
  };
  await visit("").catch((error: NodeJS.ErrnoException) => {
    throw usageError(
      `${top} cannot be read: ${error.message}`,
      error.code === "ENOTDIR" ? "omit -r" : "check the path",
    );
  });
  return [localEntry(top, ""), ...found];
}

/** A folder of a share and what it holds, at any depth. */
export async function remoteEntries(session: Session, top: string): Promise<Entry[]> {
  const found: Entry[] = [];
  const visit = async (folder: string): Promise<void> => {
    const folders: string[] = [];
    for await (const info of session.list(`${top}/${folder}`)) {
      const path = folder === "" ? (info.name ?? "") : `${folder}/${info.name}`;
      found.push(remoteEntry(path, info));
      if (info.directory === true) folders.push(path);
    }
    for (const path of folders) await visit(path);
  };
  await visit("");
  return [remoteEntry("", await session.stat(top)), ...found];
}
