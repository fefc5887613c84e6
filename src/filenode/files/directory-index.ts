/**
 * Finds a directory by its id (semantics.md P9). `.holdfast/directories/ID` is a symbolic link with the text `PARENT-ID/NAME`: one
 * system call writes it whole, and one fsync serves a listing. The ancestors of a directory that has an entry have one too.
 *
 * A rename moves the directory, and then looks for its entry. A node that makes an entry writes it, and then looks for the directory.
 * So one of the two sees the other. An entry is only a hint: the path that it gives is checked by a stat.
 */
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { makeSymlink, openDirectory, readLink } from "../../vfs/directory.js";
import { ensureEffectsDirectory, removeIfThere, unless } from "../../vfs/names.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { ErrorCode } from "../../wire/errors.js";
import { withoutBirth } from "../../wire/file-ids.js";
import { limits } from "../../wire/limits.js";
import { baseName, parentOf } from "../../wire/paths.js";
import { outcomeClassOf } from "../effects/outcome.js";
import { isElsewhere, orIfMoved } from "./expected.js";

const INDEX = `${EFFECTS_DIRECTORY}/directories`;
/** An id may come from a client. Those in snapshots do not match: nothing would ever remove their entries. */
const FILE_ID = /^[0-9a-z-]{1,64}$/;
const AT_ONCE = 8;
const BARE = { bare: true };

/** A directory, as a stat has just found it. */
export interface Seen {
  readonly path: string;
  readonly stat: VfsStat;
}

/** Remembers what this node has put into the index of one share, or found there. */
export class DirectoryIndex {
  private readonly known = new BoundedMap<string, string>(limits.indexedDirectoriesKeptMax);

  /**
   * Gives entries to directories that have one parent, durably, unless the share cannot be written. Returns the paths of those that
   * have moved meanwhile: their ids must not be told.
   */
  async add(vfs: Vfs, directories: readonly Seen[]): Promise<ReadonlySet<string>> {
    const fresh: Seen[] = [];
    for (const seen of directories)
      if (this.lacks(seen) && !(await this.stillHas(vfs, seen))) fresh.push(seen);
    if (fresh.length === 0) return new Set();
    const written: Seen[] = [];
    try {
      await this.write(vfs, fresh, written);
      if (written.length > 0) await vfs.syncDirectory(INDEX);
    } catch (error) {
      return orIfRejected(error, new Set());
    }
    const moved = new Set(fresh.map(({ path }) => path));
    for (const seen of written) {
      moved.delete(seen.path);
      this.known.set(seen.stat.fileId, stampOf(seen));
    }
    return moved;
  }

  private lacks(seen: Seen): boolean {
    const { path, stat } = seen;
    if (path === "" || !stat.directory) return false;
    return this.known.get(stat.fileId) !== stampOf(seen) && FILE_ID.test(stat.fileId);
  }

  /** Each change of a directory alters its stamp, if it has no birth time. Had it been removed, its entry would be gone. */
  private async stillHas(vfs: Vfs, seen: Seen): Promise<boolean> {
    const { fileId } = seen.stat;
    if (!this.known.get(fileId)?.startsWith(`${seen.path}\0`)) return false;
    if (baseName(await readEntry(vfs, fileId)) !== baseName(seen.path)) return false;
    this.known.set(fileId, stampOf(seen));
    return true;
  }

  private async write(share: Vfs, directories: readonly Seen[], written: Seen[]): Promise<void> {
    const path = parentOf(directories[0]?.path ?? "");
    const directory = await openDirectory(share, path).catch(orIfMoved);
    if (directory === null) return;
    const { vfs, close } = directory;
    try {
      const stat = await vfs.stat(path, BARE).catch(orIfMoved);
      if (stat === null) return;
      const parent = { path, stat };
      if (this.lacks(parent)) {
        await this.write(share, [parent], written);
        if (written.at(-1) !== parent) return;
      }
      const writeOne = async (seen: Seen) => {
        if (await writeEntry(vfs, stat.fileId, seen)) written.push(seen);
      };
      for (let i = 0; i < directories.length; i += AT_ONCE)
        await Promise.all(directories.slice(i, i + AT_ONCE).map(writeOne));
    } finally {
      close();
    }
  }
}

/** Without a birth time, a new directory may have the id and the path of one that another node has removed, with its entry. */
function stampOf({ path, stat: { fileId, posix } }: Seen): string {
  return withoutBirth(fileId) === fileId ? `${path}\0${posix?.changedNs}` : path;
}

/** False: the directory is no longer there. */
async function writeEntry(vfs: Vfs, parentId: string, { path, stat: { fileId } }: Seen): Promise<boolean> {
  const entry = `${INDEX}/${fileId}`;
  const text = `${parentId}/${baseName(path)}`;
  const isThere = async () => (await vfs.stat(path, BARE).catch(orIfMoved))?.fileId === fileId;
  if (!(await makeLink(vfs, entry, text)) && (await readEntry(vfs, fileId)) !== text) {
    // The entry may be newer than what the caller has seen.
    if (!(await isThere())) return false;
    const next = `${entry}.new`;
    await removeIfThere(vfs, next);
    await makeLink(vfs, next, text);
    await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.rename(next, entry));
  }
  return isThere();
}

/** False: the name is taken. */
async function makeLink(vfs: Vfs, path: string, text: string): Promise<boolean> {
  const make = () => unless(ErrorCode.OBJECT_NAME_COLLISION, makeSymlink(vfs, path, text));
  return make().catch(async (error: unknown) => {
    if (!isElsewhere(error)) throw error;
    await ensureEffectsDirectory(vfs);
    await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.makeDirectory(INDEX, 0o700));
    await vfs.syncDirectory(EFFECTS_DIRECTORY);
    return make();
  });
}

/** Empty: it has none. */
async function readEntry(vfs: Vfs, fileId: string): Promise<string> {
  if (!FILE_ID.test(fileId)) return "";
  return readLink(vfs, `${INDEX}/${fileId}`).catch((error: unknown) => orIfRejected(error, ""));
}

/** What the storage rejects for good makes an id stale, and fails no call. */
function orIfRejected<T>(error: unknown, instead: T): T {
  if (outcomeClassOf(error) === "recorded") return instead;
  throw error;
}

/** The path that the index has for a directory; null: none. Of one that is too deep it is the end, which is too deep itself. */
export async function indexedPath(vfs: Vfs, fileId: string): Promise<string | null> {
  const rootId = (await vfs.stat("", BARE))?.fileId;
  const names: string[] = [];
  const passed = new Set<string>();
  for (let id = fileId; id !== rootId && names.length <= limits.pathDepthMax; ) {
    const [parentId = "", name] = (await readEntry(vfs, id)).split("/");
    if (name === undefined || passed.has(id)) return null;
    passed.add(id);
    names.unshift(name);
    id = parentId;
  }
  return names.join("/");
}

/** After the rename of a directory, by any protocol. */
export async function reindex(vfs: Vfs, moved: Seen): Promise<void> {
  if ((await readEntry(vfs, moved.stat.fileId)) !== "") await new DirectoryIndex().add(vfs, [moved]);
}

/** After the removal of a directory. True: it had an entry. One of another name is that of a new directory with the same id. */
export async function unindex(vfs: Vfs, path: string, fileId: string): Promise<boolean> {
  if (baseName(await readEntry(vfs, fileId)) !== baseName(path)) return false;
  await removeIfThere(vfs, `${INDEX}/${fileId}`).catch((error: unknown) => orIfRejected(error, undefined));
  return true;
}
