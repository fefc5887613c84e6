import { statSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { ErrorCode, HoldfastError, type Session, type v1 } from "../../client/index.js";
import { type CliContext, usageError } from "../context.js";
import { errnoOf } from "../../wire/errno.js";
import { num, printable } from "../../wire/format.js";

/** A file or directory of a tree, whose top has the empty path; directories come before what they hold. */
export interface Entry {
  readonly path: string;
  readonly folder: boolean;
  readonly bytes: number;
  readonly modifiedMs: number;
  readonly mode: number;
  /** A symbolic link. A walk never enters one. */
  readonly link?: boolean;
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
  const link = info.link === true;
  return {
    path,
    folder: info.directory === true,
    bytes: num(info.size),
    mode: info.mode ?? 0,
    modifiedMs,
    link,
  };
}

/** The path of the directory that holds it. */
export function directoryOf({ path }: Entry): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

/** True for the error of a file that another program has removed since it was listed. */
export function isGone(error: unknown): boolean {
  if (!(error instanceof HoldfastError)) return errnoOf(error) === "ENOENT";
  return error.code === ErrorCode.OBJECT_NAME_NOT_FOUND || error.code === ErrorCode.OBJECT_PATH_NOT_FOUND;
}

/** Leaves out what a walk has found of an entry that has gone meanwhile. */
async function unlessGone(found: Entry[], visit: () => Promise<void>): Promise<void> {
  const before = found.length;
  await visit().catch((error: unknown) => {
    if (!isGone(error)) throw error;
    found.length = before;
  });
}

/** A local directory and what it holds, at any depth. */
export async function localEntries(context: CliContext, top: string): Promise<Entry[]> {
  const found: Entry[] = [];
  const visit = async (directory: string): Promise<void> => {
    for (const [i, entry] of (await readdir(join(top, directory), { withFileTypes: true })).entries()) {
      if (i % AT_A_TIME === AT_A_TIME - 1) await setImmediate();
      const path = directory === "" ? entry.name : `${directory}/${entry.name}`;
      if (entry.isSymbolicLink())
        found.push({ path, folder: false, bytes: -1, modifiedMs: 0, mode: 0, link: true });
      else if (!entry.isFile() && !entry.isDirectory())
        context.say(printable(`${join(top, path)} is not a regular file or directory: skipped`));
      else
        await unlessGone(found, async () => {
          found.push(localEntry(top, path));
          if (entry.isDirectory()) await visit(path);
        });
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

/** A directory of a share and what it holds, at any depth. */
export async function remoteEntries(session: Session, top: string): Promise<Entry[]> {
  const found: Entry[] = [];
  const visit = async (directory: string): Promise<void> => {
    const directories: Entry[] = [];
    for await (const info of session.list(`${top}/${directory}`)) {
      const entry = remoteEntry(directory === "" ? (info.name ?? "") : `${directory}/${info.name}`, info);
      (entry.folder && !entry.link ? directories : found).push(entry);
    }
    for (const entry of directories)
      await unlessGone(found, () => {
        found.push(entry);
        return visit(entry.path);
      });
  };
  await visit("");
  // A link that the user names is followed.
  return [{ ...remoteEntry("", await session.stat(top)), link: false }, ...found];
}
