import type {
  ByteRange,
  ListOptions,
  PosixLabels,
  SpecialType,
  Vfs,
  VfsAttributes,
  VfsFile,
  VfsSpace,
  VfsStat,
} from "../../vfs/api.js";
import { isStagedBeside } from "../../vfs/names.js";
import { baseName, parentOf } from "../../vfs/paths.js";
import { isReadOnlyMode, shownMode, storedMode } from "../../vfs/posix-labels.js";
import { linkRejected } from "../../vfs/posix-walk.js";
import { isHiddenName } from "../../vfs/served-names.js";
import { page } from "../../vfs/sorted-parts.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isBelow } from "../../wire/paths.js";
import { type MemoryInode, type MemoryShare, namesOf } from "./memory-share.js";
import { Attribute } from "../../wire/attributes.js";

/** What an operation of the share is called when a fault is chosen for it. */
export type MemoryOperation =
  | "stat"
  | "open"
  | "read"
  | "write"
  | "truncate"
  | "sync"
  | "create"
  | "link"
  | "rename"
  | "unlink"
  | "makeDirectory"
  | "removeDirectory"
  | "list"
  | "syncDirectory"
  | "setAttributes"
  | "copy";

/**
 * Called before each operation takes effect: may wait (a slow or hung disk), or throw (EIO, a full disk). Returning
 * nothing lets it through. Called again with `after` once it took effect, so that a response may be delayed or lost.
 */
export type MemoryFaults = (
  operation: MemoryOperation,
  path: string,
  phase: "before" | "after",
) => Promise<void> | void;

/** What a memory share says that it could hold. */
const MEMORY_BYTES = 2 ** 40;

/** One node's mount of a memory share. Without faults every operation resolves in microtasks: no timers, no chance. */
export class MemoryVfs implements Vfs {
  constructor(
    private readonly share: MemoryShare,
    /** The node whose unsynced writes these are. */
    private readonly node: string,
    private readonly faults: MemoryFaults = () => {},
  ) {}

  async stat(path: string, options?: ListOptions): Promise<VfsStat | null> {
    return this.run("stat", path, () => {
      const inode = this.find(path);
      if (inode !== undefined && !isShown(inode, options)) throw linkRejected(path, "it");
      return inode === undefined ? null : statOf(inode, options);
    });
  }

  open(path: string, options: { readonly write: boolean }): Promise<VfsFile> {
    return this.run("open", path, () => {
      const inode = this.must(path);
      if (inode.names !== null)
        throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `open ${path}: it is a directory`);
      if (!isShown(inode)) throw linkRejected(path, "it");
      return this.file(inode, path, options.write);
    });
  }

  create(path: string): Promise<VfsFile> {
    return this.run("create", path, () => {
      const inode = this.share.newInode(false);
      this.addName(path, inode);
      return this.file(inode, path, true);
    });
  }

  link(from: string, to: string): Promise<void> {
    return this.run("link", to, () => {
      const inode = this.must(from);
      if (inode.names !== null)
        throw new HoldfastError(ErrorCode.ACCESS_DENIED, `link ${from}: a folder has one name only`);
      this.addName(to, inode);
    });
  }

  rename(from: string, to: string): Promise<void> {
    return this.run("rename", to, () => {
      const inode = this.must(from);
      const target = this.find(to);
      if (target === inode) return;
      if (isBelow(to, from))
        throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `rename ${from} to ${to}: that is inside it`);
      if (target !== undefined) checkReplace(inode, target, to);
      const source = this.directoryOf(from);
      const destination = this.directoryOf(to);
      const undoPut = this.share.setName(destination, baseName(to), inode);
      const undoTake = this.share.setName(source, baseName(from), null);
      this.share.record([source, destination], () => {
        undoTake();
        undoPut();
      });
    });
  }

  unlink(path: string): Promise<void> {
    return this.run("unlink", path, () => {
      if (this.must(path).names !== null)
        throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `delete ${path}: it is a directory`);
      this.takeName(path);
    });
  }

  symlink(path: string, target: string): Promise<void> {
    return this.run("create", path, () => {
      const data = Buffer.from(target);
      this.addName(path, Object.assign(this.share.newInode(false), { target, mode: 0o777, data }));
    });
  }

  mknod(path: string, special: SpecialType): Promise<void> {
    return this.run("create", path, () =>
      this.addName(path, Object.assign(this.share.newInode(false), { special, mode: 0o600 })),
    );
  }

  readLink(path: string): Promise<string> {
    return this.run("stat", path, () => {
      const { target } = this.must(path);
      if (target !== undefined) return target;
      throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${path}: it is no symbolic link`);
    });
  }

  makeDirectory(path: string): Promise<void> {
    return this.run("makeDirectory", path, () => this.addName(path, this.share.newInode(true)));
  }

  removeDirectory(path: string): Promise<void> {
    return this.run("removeDirectory", path, () => {
      if (!isEmpty(namesOf(this.must(path))))
        throw new HoldfastError(ErrorCode.DIRECTORY_NOT_EMPTY, `rmdir ${path}: it is not empty`);
      this.takeName(path);
    });
  }

  setAttributes(path: string, attributes: VfsAttributes): Promise<void> {
    return this.run("setAttributes", path, () => {
      const inode = this.must(path);
      this.share.touch(inode);
      if (attributes.resetsLabels) inode.labels = {};
      if (attributes.labels !== undefined) label(inode, attributes.labels);
      if (attributes.accessedMs !== undefined) inode.accessedMs = attributes.accessedMs;
      if (attributes.readOnly !== undefined) inode.readOnly = attributes.readOnly;
      if (attributes.descriptor !== undefined) inode.descriptor = attributes.descriptor.slice();
      if (attributes.marks !== undefined) inode.marks = attributes.marks;
      if (inode.names === null && inode.marks & Attribute.READ_ONLY) {
        inode.readOnly = true;
        inode.marks &= ~Attribute.READ_ONLY;
      }
      if (attributes.archived !== undefined || attributes.modifiedMs !== undefined)
        inode.archived = attributes.archived ?? false;
      if (attributes.createdMs !== undefined) {
        inode.createdMs = attributes.createdMs;
        inode.createdTicks = attributes.createdTicks ?? 0;
      }
      if (attributes.mode !== undefined) inode.mode = attributes.mode;
      if (attributes.modifiedMs === undefined) return;
      inode.modifiedMs = attributes.modifiedMs;
      inode.modifiedTicks = attributes.modifiedTicks ?? 0;
    });
  }

  descriptor(path: string): Promise<Uint8Array | null> {
    return this.run("stat", path, () => this.must(path).descriptor ?? null);
  }

  adopt(path: string, from: string): Promise<boolean> {
    return this.run("setAttributes", path, () => {
      this.must(path).mode = this.must(from).mode;
      this.must(path).marks = this.must(from).marks;
      this.must(path).labels = this.must(from).labels ?? {};
      this.must(path).descriptor = this.must(from).descriptor;
      return true;
    });
  }

  copy(from: string, to: string): Promise<void> {
    return this.run("copy", to, () => {
      const copy = this.share.newInode(false);
      this.addName(to, copy);
      this.share.write(copy, { node: this.node, offset: 0, data: this.must(from).data.slice() });
    });
  }

  list(
    path: string,
    after: string,
    limit: number,
    options?: ListOptions,
  ): Promise<{ readonly names: readonly string[]; readonly more: boolean }> {
    return page(this.names(path, options), after, limit);
  }

  async *names(path: string, options?: ListOptions): AsyncGenerator<readonly string[]> {
    const names = await this.run("list", path, () =>
      [...namesOf(this.directory(path))].flatMap(([name, inode]) => (isShown(inode, options) ? [name] : [])),
    );
    yield names.filter((name) => !isHiddenName(name, options?.withRemoved));
  }

  async unlisted(path: string): Promise<readonly string[]> {
    const links = [...(this.find(path)?.names ?? [])].filter(([, inode]) => !isShown(inode));
    return links.map(([name, { special }]) => `the ${special ?? "link"} ${JSON.stringify(name)}`);
  }

  statAll(
    path: string,
    names: readonly string[],
    options?: ListOptions,
  ): Promise<readonly (VfsStat | null)[]> {
    return this.run("stat", path, () => {
      const directory = namesOf(this.directory(path));
      return names.map((name) => {
        const inode = directory.get(name);
        return inode === undefined || !isShown(inode, options) ? null : statOf(inode, options);
      });
    });
  }

  syncDirectory(path: string): Promise<void> {
    return this.run("syncDirectory", path, () => {
      this.share.syncNames(this.directory(path));
    });
  }

  space(): Promise<VfsSpace> {
    return this.run("stat", "", () => {
      const free = MEMORY_BYTES - this.share.usedBytes();
      return { totalBytes: MEMORY_BYTES, freeBytes: free, availableBytes: free };
    });
  }

  private async run<T>(operation: MemoryOperation, path: string, act: () => T): Promise<T> {
    await this.faults(operation, path, "before");
    const result = act();
    await this.faults(operation, path, "after");
    return result;
  }

  private file(inode: MemoryInode, path: string, writable: boolean): VfsFile {
    const change = (operation: "write" | "truncate", offset: number, data: Uint8Array | null) =>
      this.run(operation, path, () => {
        if (!writable)
          throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${operation} ${path}: opened for reading`);
        this.share.write(inode, { node: this.node, offset, data });
      });
    return {
      read: (offset, length) => this.run("read", path, () => inode.data.slice(offset, offset + length)),
      write: (offset, data) => change("write", offset, data.slice()),
      truncate: (size) => change("truncate", size, null),
      sparse: {
        punchHole: async ({ offset, length }) => {
          const inside = Math.min(length, inode.data.length - offset);
          if (inside > 0) await change("write", offset, new Uint8Array(inside));
        },
        allocate: async ({ offset, length }) => {
          if (offset + length > inode.data.length) await change("truncate", offset + length, null);
        },
        dataRanges: (within, limit) =>
          this.run("read", path, () => dataRanges(inode.data, within).slice(0, limit)),
      },
      setAttributes: (attributes) =>
        this.run("setAttributes", path, () => {
          this.share.touch(inode);
          inode.mode = attributes.mode ?? inode.mode;
          if (attributes.modifiedMs === undefined) return;
          inode.modifiedMs = attributes.modifiedMs;
          inode.modifiedTicks = attributes.modifiedTicks ?? 0;
        }),
      sync: () => this.run("sync", path, () => this.share.syncData(inode)),
      stat: (options) => this.run("stat", path, () => statOf(inode, options)),
      close: () => Promise.resolve(),
    };
  }

  private find(path: string): MemoryInode | undefined {
    if (path === "") return this.share.root;
    return namesOf(this.directoryOf(path)).get(baseName(path));
  }

  private must(path: string): MemoryInode {
    const inode = this.find(path);
    if (inode === undefined)
      throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: no such file or directory`);
    return inode;
  }

  private directory(path: string): MemoryInode {
    const inode = this.find(path);
    if (inode?.names) return inode;
    throw new HoldfastError(ErrorCode.OBJECT_PATH_NOT_FOUND, `${path}: no such folder`);
  }

  private directoryOf(path: string): MemoryInode {
    let directory = this.share.root;
    const parent = parentOf(path);
    if (parent === "") return directory;
    for (const name of parent.split("/")) {
      const next = directory.names?.get(name);
      if (next === undefined || next.names === null)
        throw new HoldfastError(ErrorCode.OBJECT_PATH_NOT_FOUND, `${path}: folder "${name}" is missing`);
      directory = next;
    }
    return directory;
  }

  private addName(path: string, inode: MemoryInode): void {
    const directory = this.directoryOf(path);
    if (namesOf(directory).has(baseName(path)))
      throw new HoldfastError(ErrorCode.OBJECT_NAME_COLLISION, `${path}: already exists`);
    this.share.record([directory], this.share.setName(directory, baseName(path), inode));
  }

  private takeName(path: string): void {
    const directory = this.directoryOf(path);
    this.share.record([directory], this.share.setName(directory, baseName(path), null));
  }
}

const BLOCK_BYTES = 4096;

/** A block of zeros counts as a hole. */
function dataRanges(data: Uint8Array, within: ByteRange): ByteRange[] {
  const ranges: { offset: number; length: number }[] = [];
  const end = within.offset + within.length;
  for (let block = within.offset - (within.offset % BLOCK_BYTES); block < end; block += BLOCK_BYTES) {
    if (data.subarray(block, block + BLOCK_BYTES).every((byte) => byte === 0)) continue;
    const offset = Math.max(block, within.offset);
    const length = Math.min(block + BLOCK_BYTES, end) - offset;
    const last = ranges.at(-1);
    if (last !== undefined && last.offset + last.length === offset) last.length += length;
    else ranges.push({ offset, length });
  }
  return ranges;
}

function checkReplace(inode: MemoryInode, target: MemoryInode, to: string): void {
  if (inode.names === null && target.names !== null)
    throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `rename to ${to}: it is a directory`);
  if (inode.names !== null && target.names === null)
    throw new HoldfastError(ErrorCode.NOT_A_DIRECTORY, `rename to ${to}: it is a file`);
  if (target.names !== null && !isEmpty(target.names))
    throw new HoldfastError(ErrorCode.DIRECTORY_NOT_EMPTY, `rename to ${to}: it is not empty`);
}

function isEmpty(names: ReadonlyMap<string, MemoryInode>): boolean {
  return [...names.keys()].every(isStagedBeside);
}

function isShown({ target, special }: MemoryInode, options?: ListOptions): boolean {
  return (target ?? special) === undefined || !!options?.posix;
}

function label(inode: MemoryInode, { mode: asked, uid, gid }: PosixLabels): void {
  const mode = inode.target === undefined ? asked : undefined;
  const before = inode.labels;
  inode.labels = { mode: mode ?? before?.mode, uid: uid ?? before?.uid, gid: gid ?? before?.gid };
  if (mode === undefined) return;
  inode.mode = storedMode(mode, inode.names !== null);
  inode.readOnly = inode.names === null && isReadOnlyMode(mode);
}

function statOf(inode: MemoryInode, options?: ListOptions): VfsStat {
  const stat = plainStatOf(inode);
  if (!options?.posix) return stat;
  const posix = {
    mode: shownMode(stat, inode.labels?.mode),
    uid: inode.labels?.uid ?? 0,
    gid: inode.labels?.gid ?? 0,
    inode: BigInt(inode.number ?? 0),
    changedNs: BigInt(inode.changed ?? 0),
    accessedMs: inode.accessedMs ?? inode.createdMs,
    accessedTicks: 0,
    usedBytes: inode.data.length,
    symlink: inode.target !== undefined,
    fifo: inode.special === "fifo",
    socket: inode.special === "socket",
  };
  return { ...stat, posix };
}

function plainStatOf(inode: MemoryInode): VfsStat {
  return {
    fileId: inode.fileId,
    directory: inode.names !== null,
    size: inode.data.length,
    modifiedMs: inode.modifiedMs,
    modifiedTicks: inode.modifiedTicks,
    createdMs: inode.createdMs,
    createdTicks: inode.createdTicks,
    readOnly: inode.readOnly,
    ...(inode.marks === 0 ? {} : { marks: inode.marks }),
    ...(inode.archived ? { archived: true } : {}),
    linkCount: inode.links,
    mode: inode.mode,
  };
}
