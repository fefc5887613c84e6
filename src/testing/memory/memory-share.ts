import type { Random } from "../../runtime/api.js";
import type { PosixLabels, SpecialType } from "../../vfs/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

const FILE_BYTES_MAX = 2 ** 32;

/** A file or directory of the memory share. Hard links are several names of one. */
export interface MemoryInode {
  readonly fileId: string;
  readonly names: Map<string, MemoryInode> | null;
  data: Uint8Array;
  /** Content that survives a power cut; the writes since then are in `unsynced`. */
  durable: Uint8Array;
  unsynced: MemoryWrite[];
  readOnly: boolean;
  marks: number;
  archived?: boolean;
  descriptor?: Uint8Array | undefined;
  mode: number;
  modifiedMs: number;
  modifiedTicks: number;
  createdMs: number;
  createdTicks: number;
  links: number;
  readonly number?: number;
  /** Stands for ctime: the share's count of changes at its last one. */
  changed?: number;
  accessedMs?: number;
  labels?: PosixLabels;
  /** Of a symbolic link. */
  target?: string;
  special?: SpecialType;
}

/** One change of content that no sync has covered. */
export interface MemoryWrite {
  readonly node: string;
  readonly offset: number;
  /** Null: cut or extended to `offset`. */
  readonly data: Uint8Array | null;
}

/** One change of names that no sync has covered; `undo` takes it back, newest first. */
interface NameChange {
  readonly folders: readonly MemoryInode[];
  readonly undo: () => void;
}

/**
 * Storage that several file nodes share, in memory, with the failures of the real thing: content and names that no sync
 * covered are lost when the power fails, at a random point of their order, as with a journaling file system.
 */
export class MemoryShare {
  readonly root: MemoryInode;
  private nextInode = 1;
  private changes = 0;
  private journal: NameChange[] = [];
  /** Writes of which a loss of power has left a part. */
  tornWrites = 0;

  constructor(private readonly wallMs: () => number = () => 0) {
    this.root = this.newInode(true);
  }

  newInode(directory: boolean): MemoryInode {
    const now = this.wallMs();
    return {
      number: this.nextInode,
      fileId: `m${this.nextInode++}`,
      changed: ++this.changes,
      names: directory ? new Map() : null,
      data: new Uint8Array(0),
      durable: new Uint8Array(0),
      unsynced: [],
      readOnly: false,
      marks: 0,
      mode: directory ? 0o755 : 0o644,
      modifiedMs: now,
      modifiedTicks: 0,
      createdMs: now,
      createdTicks: 0,
      links: 0,
    };
  }

  touch(inode: MemoryInode | null | undefined): void {
    if (inode) inode.changed = ++this.changes;
  }

  usedBytes(): number {
    const all = new Set<MemoryInode>();
    collect(this.root, all);
    let used = 0;
    for (const { data } of all) used += data.length;
    return used;
  }

  /** Puts a name into a directory, replacing what stands there, or takes it out with `inode` null. */
  setName(directory: MemoryInode, name: string, inode: MemoryInode | null): () => void {
    const names = namesOf(directory);
    const before = names.get(name);
    const put = (value: MemoryInode | undefined | null) => {
      const present = names.get(name);
      for (const changed of [directory, present, value]) this.touch(changed);
      if (present !== undefined) present.links -= 1;
      if (value === undefined || value === null) names.delete(name);
      else {
        names.set(name, value);
        value.links += 1;
      }
    };
    put(inode);
    return () => put(before);
  }

  /** Remembers how to take a change of names back, until one of its directories is synced. */
  record(directories: readonly MemoryInode[], undo: () => void): void {
    this.journal.push({ folders: directories, undo });
  }

  /** Everything up to the last change of this directory is durable, as with one journal for the file system. */
  syncNames(directory: MemoryInode): void {
    let last = this.journal.length - 1;
    while (last >= 0 && !this.journal[last]?.folders.includes(directory)) last--;
    this.journal.splice(0, last + 1);
  }

  write(inode: MemoryInode, change: MemoryWrite): void {
    if (change.offset + (change.data?.length ?? 0) > FILE_BYTES_MAX)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `a file in memory has at most ${FILE_BYTES_MAX} bytes`,
        { errno: "EFBIG" },
      );
    inode.data = applied(inode.data, change);
    inode.unsynced.push(change);
    this.touch(inode);
    inode.modifiedMs = this.wallMs();
    inode.archived = false;
    inode.modifiedTicks = 0;
  }

  syncData(inode: MemoryInode): void {
    inode.durable = inode.data;
    inode.unsynced = [];
  }

  /** The power fails: of what was not synced, a random beginning of the order survives; a last write may be torn. */
  powerCut(random: Random): void {
    // Inodes are collected before names are taken back: one may come back whose name was removed.
    const all = new Set<MemoryInode>();
    collect(this.root, all);
    const kept = random.below(this.journal.length + 1);
    while (this.journal.length > kept) this.journal.pop()?.undo();
    this.journal = [];
    collect(this.root, all);
    for (const inode of all) this.loseContent(inode, () => true, random);
  }

  /** A node dies whose writes lay in its own cache, as with a network file system: they are lost like at a power cut. */
  loseUnsyncedOf(node: string, random: Random): void {
    const all = new Set<MemoryInode>();
    collect(this.root, all);
    for (const inode of all) this.loseContent(inode, (write) => write.node === node, random);
  }

  private loseContent(inode: MemoryInode, mayLose: (write: MemoryWrite) => boolean, random: Random): void {
    if (inode.unsynced.length === 0) return;
    let data = inode.durable;
    const survivors: MemoryWrite[] = [];
    for (const write of inode.unsynced) {
      const survivor = mayLose(write) ? maybeTorn(write, random) : write;
      if (survivor === null) continue;
      if (survivor !== write) this.tornWrites++;
      survivors.push(survivor);
      data = applied(data, survivor);
    }
    inode.data = data;
    inode.unsynced = survivors;
  }
}

// Writes reach a disk in any order: each survives whole, in part, or not at all, whatever became of the others.
function maybeTorn(write: MemoryWrite, random: Random): MemoryWrite | null {
  const outcome = random.below(3);
  if (outcome === 0) return null;
  if (outcome === 1 || write.data === null || write.data.length < 2) return write;
  return { ...write, data: write.data.slice(0, 1 + random.below(write.data.length - 1)) };
}

function applied(data: Uint8Array, change: MemoryWrite): Uint8Array {
  if (change.data === null) {
    const cut = new Uint8Array(change.offset);
    cut.set(data.subarray(0, change.offset));
    return cut;
  }
  const grown = new Uint8Array(Math.max(data.length, change.offset + change.data.length));
  grown.set(data);
  grown.set(change.data, change.offset);
  return grown;
}

function collect(inode: MemoryInode, into: Set<MemoryInode>): void {
  if (into.has(inode)) return;
  into.add(inode);
  if (inode.names !== null) for (const child of inode.names.values()) collect(child, into);
}

/** The names in a directory; throws NOT_A_DIRECTORY for a file. */
export function namesOf(inode: MemoryInode): Map<string, MemoryInode> {
  if (inode.names === null) throw new HoldfastError(ErrorCode.NOT_A_DIRECTORY, "it is a file, not a folder");
  return inode.names;
}
