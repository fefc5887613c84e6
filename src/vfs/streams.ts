/**
 * Named streams. The stream `FILE/.holdfast-streams/NAME` is the ordinary file `.holdfast-streams/XX/ID/NAME`
 * at the share's root. ID is in an extended attribute of FILE (metadata.ts), so a rename moves nothing, and
 * hard links share their streams. So does a copy that was made on the storage with that attribute: once a
 * node has seen such a copy, the file `ID.shared` keeps the streams from being deleted with the original.
 */
import { lstat } from "node:fs/promises";
import type { Random } from "../runtime/api.js";
import { closing } from "../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { fileOfStream, parentOf, STREAMS } from "../wire/paths.js";
import type { ListOptions, StatOptions, Vfs, VfsAttributes, VfsStat } from "./api.js";
import type { CallKind, Use } from "./forwarding.js";
import { type StreamsAttribute, streamsAttribute, type StreamsLink } from "./metadata.js";
import { ABSENT, removeDirectoryTree, statIfThere, unless } from "./names.js";
import { isClientName } from "./paths.js";
import type { PosixVfs } from "./posix-vfs.js";
import { RoutedVfs } from "./routed-vfs.js";

const ID_BYTES = 16;
const SHARED = ".shared";
/** Stands for the id of a file without streams: nothing is stored there. */
const NO_ID = "none";
const NO_NAMES = { names: [], more: false };

/** `posix` is the share under `vfs`. Without `random` it is read-only, and no id is assigned. */
export async function withStreams(vfs: Vfs, posix: PosixVfs, random: Random | null): Promise<Vfs> {
  const attribute = await streamsAttribute();
  if (attribute === null)
    throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, "named streams need the package koffi", {
      next: "npm install --include=optional",
    });
  return new StreamsVfs(vfs, new StreamStore(posix, attribute, random));
}

class StreamsVfs extends RoutedVfs {
  constructor(
    inner: Vfs,
    private readonly store: StreamStore,
  ) {
    super(inner);
  }

  protected isRouted(path: string): boolean {
    return isRouted(path);
  }

  protected async route<T>(path: string, kind: CallKind, use: Use<T>): Promise<T> {
    const { file, rest } = split(path);
    const id = kind === "change" ? await this.store.provide(file) : await this.store.find(file);
    return use(this.inner, directoryOf(id) + rest);
  }

  protected around(directory: Vfs): Vfs {
    return new StreamsVfs(directory, this.store);
  }

  override stat(path: string, options?: StatOptions): Promise<VfsStat | null> {
    if (!isRouted(path)) return this.inner.stat(path, options);
    return orEmpty(path, super.stat(path, options), null).then(async (stat) => {
      const file = fileOfStream(path);
      const ofFile = stat && file !== null && (await this.inner.stat(file, { posix: !!options?.posix }));
      return stat && ofFile ? asStreamOf(ofFile, stat) : stat;
    });
  }

  override list(path: string, after: string, limit: number, options?: ListOptions) {
    if (!isRouted(path)) return this.inner.list(path, after, limit, options);
    // Most files have no streams, and the storage need not be asked for them.
    const list = this.route(path, "lookup", async (there, stored) =>
      stored === directoryOf(NO_ID) ? NO_NAMES : there.list(stored, after, limit, options),
    );
    return orEmpty(path, list, NO_NAMES);
  }

  override async *names(path: string, options?: ListOptions): AsyncIterable<readonly string[]> {
    try {
      yield* super.names(path, options);
    } catch (error) {
      if (!isRouted(path) || !isAbsent(error)) throw error;
    }
  }

  override statAll(path: string, names: readonly string[], options?: ListOptions) {
    const none = names.map(() => null);
    return orEmpty(path, super.statAll(path, names, options), none);
  }

  override setAttributes(path: string, attributes: VfsAttributes): Promise<void> {
    const isStream = isRouted(path) && isClientName(path.slice(parentOf(path).length + 1));
    return super.setAttributes(isStream ? (fileOfStream(path) ?? path) : path, attributes);
  }

  override unlink(path: string): Promise<void> {
    return this.removing(path, () => super.unlink(path));
  }

  override removeDirectory(path: string): Promise<void> {
    return this.removing(path, () => super.removeDirectory(path));
  }

  override async rename(from: string, to: string): Promise<void> {
    const { store } = this;
    const replaced = isRouted(to) ? null : await store.ownedBy(to);
    await super.rename(from, to);
    if (replaced !== null && !(await store.inherit(to, replaced))) await store.remove(replaced);
  }

  private async removing(path: string, remove: () => Promise<void>): Promise<void> {
    const owned = isRouted(path) ? null : await this.store.ownedBy(path);
    await remove();
    if (owned !== null) await this.store.remove(owned);
  }
}

/** A file without streams has an empty directory of them. */
function orEmpty<T>(path: string, result: Promise<T>, empty: T): Promise<T> {
  if (!isRouted(path)) return result;
  return result.catch((error: unknown) => (isAbsent(error) ? empty : Promise.reject(error)));
}

/** At the root, the name is the directory in which streams are stored. So the root itself has none. */
function isRouted(path: string): boolean {
  return `${path}/`.includes(`/${STREAMS}/`);
}

function split(path: string): { readonly file: string; readonly rest: string } {
  const at = `${path}/`.indexOf(`/${STREAMS}/`);
  return { file: path.slice(0, at), rest: path.slice(at + 1 + STREAMS.length) };
}

/** Where the streams with this id are stored. */
export function directoryOf(id: string): string {
  return `${STREAMS}/${id.slice(0, 2)}/${id}`;
}

export function newStreamsId(random: Random): string {
  return Buffer.from(random.bytes(ID_BYTES)).toString("hex");
}

function isAbsent(error: unknown): boolean {
  return error instanceof HoldfastError && ABSENT.has(error.code);
}

/** Times and attributes are those of the file (MS-FSA 2.1.1.3). */
function asStreamOf(file: VfsStat, { fileId, size, mode }: VfsStat): VfsStat {
  const { foreign: _, ...shared } = file as VfsStat & { foreign?: true };
  return { ...shared, fileId, size, mode, directory: false, readOnly: file.readOnly && !file.directory };
}

class StreamStore {
  constructor(
    private readonly posix: PosixVfs,
    private readonly attribute: StreamsAttribute,
    private readonly random: Random | null,
  ) {}

  /** The id of a file's streams. Those that Samba left in extended attributes are copied at the first use. */
  async find(file: string): Promise<string> {
    const link = await this.link(file);
    if (link !== null) {
      // A full share can still be read.
      if (this.random !== null) await this.noteIfCopy(file, link).catch(() => undefined);
      return link.id;
    }
    const left = await this.posix.pinned(file, file, (name) => this.attribute.leftBySamba(name));
    if (left.size === 0 || this.random === null) return NO_ID;
    return this.assign(file, left).catch((error: unknown) => {
      // The node may not change this file: it can still be listed and read.
      if (HoldfastError.from(error).code === ErrorCode.ACCESS_DENIED) return NO_ID;
      throw error;
    });
  }

  /** The same, for a stream that is about to be created: id and directory exist afterwards, durably. */
  async provide(file: string): Promise<string> {
    const id = await this.find(file);
    if (id === NO_ID) return this.assign(file, new Map());
    await this.makeDirectory(directoryOf(id));
    return id;
  }

  /**
   * The id of the streams that go when this name does: the last one of the inode that they were made for. A temporary file or a copy
   * that has taken the attribute along takes nothing with it.
   */
  async ownedBy(path: string): Promise<string | null> {
    const link = await this.link(path).catch((error: unknown) =>
      isAbsent(error) ? null : Promise.reject(error),
    );
    if (link === null) return null;
    return this.posix.pinned(path, path, async (_, stats) =>
      BigInt.asUintN(64, stats.ino) === link.owner && (stats.isDirectory() || stats.nlink === 1n)
        ? link.id
        : null,
    );
  }

  /** True if the file has these streams as the successor of their owner, as after a put. It owns them from now on. */
  async inherit(path: string, id: string): Promise<boolean> {
    if ((await this.link(path))?.id !== id) return false;
    await this.posix.pinned(path, path, (name, { ino }) => this.attribute.replace(name, { id, owner: ino }));
    return true;
  }

  /** The file is gone, so a failure here only wastes space. */
  async remove(id: string): Promise<void> {
    const directory = directoryOf(id);
    await statIfThere(this.posix, directory + SHARED)
      .then((shared) => (shared === null ? removeDirectoryTree(this.posix, directory) : undefined))
      .catch(() => undefined);
  }

  private async noteIfCopy(file: string, { id, owner }: StreamsLink): Promise<void> {
    const { ino } = await this.posix.at(file, file, (name) => lstat(name, { bigint: true }));
    const note = directoryOf(id) + SHARED;
    if (BigInt.asUintN(64, ino) === owner || (await this.posix.stat(note, { bare: true })) !== null) return;
    await (await this.posix.create(note)).close();
  }

  private link(path: string): Promise<StreamsLink | null> {
    return this.posix.at(path, path, (name) => this.attribute.read(name));
  }

  /** Of two nodes that do this at once, one wins and the other takes its id. */
  private async assign(file: string, streams: ReadonlyMap<string, Uint8Array>): Promise<string> {
    if (this.random === null)
      throw new HoldfastError(ErrorCode.MEDIA_WRITE_PROTECTED, `${file} is read-only`);
    const id = newStreamsId(this.random);
    const directory = directoryOf(id);
    let won = false;
    try {
      await this.makeDirectory(directory);
      for (const [name, content] of streams) {
        if (!isClientName(name)) continue;
        await closing(await this.posix.create(`${directory}/${name}`), async (stream) => {
          await stream.write(0, content);
          await stream.sync();
        });
      }
      if (streams.size > 0) await this.posix.syncDirectory(directory);
      won = await this.posix.pinned(file, `add a stream to ${file}`, (name, { ino }) =>
        this.attribute.create(name, { id, owner: ino }),
      );
    } finally {
      if (!won) await this.remove(id);
    }
    // Setting no attribute fsyncs the file.
    await this.posix.setAttributes(file, {});
    const link = await this.link(file);
    if (link !== null) return link.id;
    throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${file}: its attribute for streams is corrupt`, {
      next: "remove it on the storage, as the nodes' user: setfattr -h -x user.holdfast.streams",
    });
  }

  private async makeDirectory(path: string): Promise<void> {
    if ((await statIfThere(this.posix, path)) !== null) return;
    if (path !== STREAMS) await this.makeDirectory(parentOf(path));
    await unless(ErrorCode.OBJECT_NAME_COLLISION, this.posix.makeDirectory(path, 0o700));
    await this.posix.syncDirectory(parentOf(path));
  }
}
