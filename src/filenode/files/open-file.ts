import { keepLast } from "../../runtime/keep-last.js";
import { Signal } from "../../runtime/signal.js";
import type { v1 } from "../../wire/index.js";
import { WriteBarrier } from "./write-barrier.js";
import { idKey } from "../ids.js";
import { type RangeLock, rangeLock } from "./range-locks.js";

/** An I/O in flight. */
interface RunningIo {
  readonly handle: string;
  readonly offset: number;
  readonly last: number;
  readonly write: boolean;
}

/** A handle, as far as its locks go. */
interface LockOwner {
  readonly key: string;
  locksRevision: number;
}

/** What this node knows of a file that it has or had open: the locks of all handles anywhere, and its own I/O in flight. */
export class OpenFile<Handle = unknown> {
  locks: RangeLock[] = [];
  /** Revision of the latest whole lock table. */
  private locksRevision = 0;
  /** Handles here. */
  handles = 0;
  /** Appends are given their offsets one after the other. */
  appends: Promise<unknown> = Promise.resolve();
  /** Grants of leases on the file that this node has heard of; each may have to be broken before the next write. */
  leaseGrants = 1;
  readonly barrier = new WriteBarrier();
  /** Handles that have written here since they were opened. */
  readonly writers = new Set<Handle>();
  /** How many of the grants were broken for writes under a lease key. */
  private readonly broken = new Map<string, number>();
  private readonly running = new Set<RunningIo>();
  private readonly ended = new Signal();

  constructor(
    readonly share: string,
    readonly fileId: string,
  ) {}

  /** The whole table. */
  setLocks(locks: readonly v1.IFileLock[], revision: number): void {
    this.locksRevision = revision;
    this.locks = locks.map((lock) => rangeLock(idKey(lock.handleId), lock));
  }

  /** Locks that are about to be granted elsewhere: in force until the next table says what became of them. */
  announce(ranges: readonly v1.IFileLock[]): void {
    this.locks = [...this.locks, ...ranges.map((lock) => rangeLock(idKey(lock.handleId), lock))];
  }

  /** One handle's part of the table, from the response to its own call. A replay's response may be stale. */
  setLocksOf(handle: LockOwner, locks: readonly v1.ILockRecord[], revision: number): void {
    if (revision < Math.max(this.locksRevision, handle.locksRevision)) return;
    handle.locksRevision = revision;
    this.dropLocksOf(handle.key);
    this.locks.push(...locks.map((lock) => rangeLock(handle.key, lock)));
  }

  /** The handle was closed. */
  dropLocksOf(handle: string): void {
    this.locks = this.locks.filter((lock) => lock.handle !== handle);
  }

  /** True when leases may conflict with a write of a handle with this lease key. */
  leasesPossible(key: Uint8Array | null | undefined): boolean {
    return (this.broken.get(idKey(key)) ?? 0) < this.leaseGrants;
  }

  /** All leases of others that were granted until now are broken. */
  leasesBroken(key: Uint8Array | null | undefined): void {
    this.broken.set(idKey(key), this.leaseGrants);
  }

  /** There is a lease now that a write may have to break: not one under the same key. */
  leaseGranted(key: Uint8Array): void {
    const ownAlone = !this.leasesPossible(key);
    this.leaseGrants += 1;
    if (ownAlone) this.leasesBroken(key);
  }

  /** True while a write of this handle is in flight. */
  isWriting({ key }: LockOwner): boolean {
    for (const io of this.running) if (io.write && io.handle === key) return true;
    return false;
  }

  begin(handle: string, offset: number, length: number, write: boolean): RunningIo {
    const io = { handle, offset, last: offset + length - 1, write };
    this.running.add(io);
    return io;
  }

  end(io: RunningIo): void {
    this.running.delete(io);
    this.ended.fire();
  }

  /** Resolves once no I/O is in flight that the present locks would reject: only then does a new lock hold. */
  async settled(): Promise<void> {
    while (this.anyConflict()) await this.ended.next();
  }

  /** Resolves once no write is in flight that ends beyond this offset. */
  async writesEnded(from: number): Promise<void> {
    while (this.anyWriteBeyond(from)) await this.ended.next();
  }

  private anyWriteBeyond(from: number): boolean {
    for (const io of this.running) if (io.write && io.last >= from) return true;
    return false;
  }

  private anyConflict(): boolean {
    for (const io of this.running)
      for (const lock of this.locks) {
        if (lock.handle === io.handle || lock.offset > io.last || lock.last < io.offset) continue;
        if (io.write || lock.exclusive) return true;
      }
    return false;
  }
}

/** The files that this node has open, by share and identity. */
export class OpenFiles<Handle = unknown> {
  private readonly files = new Map<string, OpenFile<Handle>>();
  /** Files no longer open that may have a write barrier which only this node knows of. */
  private readonly doubtful = new Set<string>();
  /** Those that were opened while there was no lease of their directory: a write does not ask for one to be broken. */
  readonly unlisted = new Set<OpenFile<Handle>>();

  take(share: string, fileId: string): OpenFile<Handle> {
    const key = keyOf(share, fileId);
    let file = this.files.get(key);
    if (file === undefined) {
      file = new OpenFile<Handle>(share, fileId);
      this.files.set(key, file);
      if (this.doubtful.delete(key)) file.barrier.close(0, true);
    }
    file.handles += 1;
    return file;
  }

  give(file: OpenFile<Handle>): void {
    file.handles -= 1;
    if (file.handles > 0) return;
    const key = keyOf(file.share, file.fileId);
    this.files.delete(key);
    this.unlisted.delete(file);
    if (!file.barrier.inDoubt) return;
    this.doubtful.add(key);
    keepLast(this.doubtful, DOUBTFUL_MAX);
  }

  find(share: string, fileId: string): OpenFile<Handle> | undefined {
    return this.files.get(keyOf(share, fileId));
  }
}

const DOUBTFUL_MAX = 1024;

function keyOf(share: string, fileId: string): string {
  return `${share}\0${fileId}`;
}
