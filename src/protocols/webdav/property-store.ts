import type { Vfs } from "../../vfs/api.js";
import type { Random } from "../../runtime/api.js";
import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { DavError, NOTHING_THERE, PASSING } from "./errors.js";
import { lockBlob, type LockNote, noteOf, parseNote } from "./locks.js";
import { isBelow, parentOf, type Place } from "./places.js";

/** A property that clients made up, as they wrote it. */
export interface DeadProperty {
  readonly space: string;
  readonly name: string;
  readonly xml: string;
}

/** A lock whose client came too late: it gets it back while its file is as it was. */
export interface LapsedLock extends LockNote {
  readonly principal: string;
  readonly etag: string;
  readonly wallMs: number;
}

/** What is kept of a file or folder besides itself. */
export interface Kept {
  readonly properties: readonly DeadProperty[];
  readonly lapsed?: LapsedLock;
}

const NOTHING: Kept = { properties: [] };
/** Beside the share's own files, hidden from all clients: a tree with the same names. */
const ROOT = ".holdfast-dav";
/** Of a folder itself; a client can have no such name. */
const OWN = ".holdfast";
const PIECE = 64 * 1024;

/**
 * Properties that clients set and the file system has no place for, on the share itself. They belong to a path: a file that is
 * replaced keeps them, whatever protocol replaced it. Nothing of them goes through the log.
 */
export class PropertyStore {
  constructor(
    private readonly shares: ReadonlyMap<string, Vfs>,
    private readonly random: Random,
  ) {}

  async read(place: Place, directory: boolean): Promise<Kept> {
    const vfs = this.shares.get(place.share);
    if (vfs === undefined) return NOTHING;
    try {
      return await closing(await vfs.open(nodeOf(place, directory), { write: false }), async (file) => {
        const { size } = await file.stat();
        if (size > limits.davPropertiesBytesMax) return NOTHING;
        const pieces: Uint8Array[] = [];
        for (let at = 0; at < size; at += PIECE) pieces.push(await file.read(at, PIECE));
        return keptOf(JSON.parse(Buffer.concat(pieces).toString("utf8")));
      });
    } catch (error) {
      // Left by a directory of this name that was replaced by a file past this adapter.
      const stale = error instanceof HoldfastError && error.code === ErrorCode.FILE_IS_A_DIRECTORY;
      if (stale || isAbsent(error) || error instanceof SyntaxError) return NOTHING;
      throw error;
    }
  }

  /** Whole or not at all; on stable storage when it resolves. */
  async write(place: Place, directory: boolean, kept: Kept): Promise<void> {
    const vfs = this.shares.get(place.share);
    if (vfs === undefined) return;
    const path = nodeOf(place, directory);
    if (kept.properties.length === 0 && kept.lapsed === undefined) return remove(vfs, path);
    const bytes = Buffer.from(JSON.stringify(kept));
    if (bytes.length > limits.davPropertiesBytesMax)
      throw new DavError(
        507,
        `the properties of one file have at most ${limits.davPropertiesBytesMax} bytes`,
      );
    const folder = path.slice(0, path.lastIndexOf("/"));
    await makeFolders(vfs, folder);
    const fresh = `${ROOT}/${OWN}-new-${Buffer.from(this.random.bytes(8)).toString("hex")}`;
    await closing(await vfs.create(fresh), async (file) => {
      await file.write(0, bytes);
      await file.sync();
    });
    await vfs.rename(fresh, path);
    await vfs.syncDirectory(folder);
  }

  /** The names in a folder of whose files something is kept, and of its folders anything at all: empty for most. */
  async namesIn({ share, path }: Place): Promise<ReadonlySet<string>> {
    const names = new Set<string>();
    const vfs = this.shares.get(share);
    if (vfs === undefined) return names;
    try {
      for await (const part of vfs.names(under(path))) for (const name of part) names.add(name);
    } catch (error) {
      if (!isAbsent(error)) throw error;
    }
    return names;
  }

  /** After a removal. */
  async forget(place: Place): Promise<void> {
    const vfs = this.shares.get(place.share);
    if (vfs !== undefined && place.path !== "") await removeTree(vfs, under(place.path));
  }

  /** After a move within a share. */
  async move(from: Place, to: Place): Promise<void> {
    const vfs = this.shares.get(from.share);
    if (vfs === undefined || isBelow(to, from)) return;
    await removeTree(vfs, under(to.path));
    if ((await vfs.stat(under(from.path)).catch(unlessTransient)) === null) return;
    await makeFolders(vfs, under(parentOf(to).path));
    await vfs.rename(under(from.path), under(to.path));
  }

  /** What is kept of one file or folder holds for its copy too, a lapsed lock aside. */
  async copy(from: Place, to: Place, directory: boolean): Promise<void> {
    const { properties } = await this.read(from, directory);
    const there = await this.read(to, directory);
    if (properties.length > 0 || there.properties.length > 0) await this.write(to, directory, { properties });
  }
}

type Fields<T> = Partial<Record<keyof T, unknown>> | null | undefined;

/** Any program that can write to the storage may have written it: what `write` would not have is left out. */
function keptOf(stored: unknown): Kept {
  const { properties, lapsed } = (stored as Fields<Kept>) ?? {};
  const valid = Array.isArray(properties) ? properties.filter(isProperty) : [];
  const { principal, etag, wallMs } = (lapsed as Fields<LapsedLock>) ?? {};
  const note = lapsed ? parseNote(Buffer.from(lockBlob(noteOf(lapsed as LockNote)))) : null;
  if (
    note === null ||
    typeof principal !== "string" ||
    typeof etag !== "string" ||
    typeof wallMs !== "number"
  )
    return { properties: valid };
  return { properties: valid, lapsed: { ...note, principal, etag, wallMs } };
}

function isProperty(stored: unknown): stored is DeadProperty {
  const { space, name, xml } = (stored as Fields<DeadProperty>) ?? {};
  return [space, name, xml].every((field) => typeof field === "string");
}

function under(path: string): string {
  return path === "" ? ROOT : `${ROOT}/${path}`;
}

function nodeOf(place: Place, directory: boolean): string {
  return directory ? `${under(place.path)}/${OWN}` : under(place.path);
}

function isAbsent(error: unknown): boolean {
  return error instanceof HoldfastError && NOTHING_THERE.has(error.code);
}

/** Storage that is away for a moment does not say that nothing is kept. */
function unlessTransient(error: unknown): null {
  if (error instanceof HoldfastError && PASSING.has(error.code)) throw error;
  return null;
}

async function makeFolders(vfs: Vfs, path: string): Promise<void> {
  if ((await vfs.stat(path).catch(unlessTransient))?.directory) return;
  if (path.includes("/")) await makeFolders(vfs, path.slice(0, path.lastIndexOf("/")));
  try {
    // Left by a file of this name that was replaced by a folder past this adapter.
    if ((await vfs.stat(path)) !== null) await vfs.unlink(path);
    await vfs.makeDirectory(path);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.OBJECT_NAME_COLLISION) throw error;
  }
}

async function remove(vfs: Vfs, path: string): Promise<void> {
  await vfs.unlink(path).catch((error: unknown) => {
    if (!isAbsent(error)) throw error;
  });
}

async function removeTree(vfs: Vfs, path: string): Promise<void> {
  const stat = await vfs.stat(path).catch(unlessTransient);
  if (stat === null) return;
  if (!stat.directory) return remove(vfs, path);
  for await (const names of vfs.names(path))
    for (const name of names) await removeTree(vfs, `${path}/${name}`);
  await remove(vfs, `${path}/${OWN}`);
  await vfs.removeDirectory(path).catch(unlessTransient);
}
