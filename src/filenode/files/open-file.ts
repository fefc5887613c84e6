import type { LockCheck } from "../../coordinator/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { Signal } from "../../runtime/signal.js";
import { WriteBarrier } from "./write-barrier.js";
import type { v1 } from "../../wire/index.js";
import { idKey } from "../ids.js";

/** An I/O in flight. */
interface RunningIo {
  readonly handle: string;
  readonly offset: number;
  readonly length: number;
  readonly write: boolean;
}

type Leased = Pick<v1.IHandleRecord, "clientGuid" | "leaseKey">;

/** Two clients may choose the same key (semantics.md F3). Empty: the handle has no lease. */
function leaseIdOf({ clientGuid, leaseKey }: Leased): string {
  return leaseKey?.length ? idKey(clientGuid) + idKey(leaseKey) : "";
}

const NO_APPENDS = Promise.resolve();

/** What this node knows of a file that it has or had open: its own I/O in flight, and what that has to wait for. */
export class OpenFile<Handle = unknown> {
  /** Handles here. */
  handles = 0;
  /** The latest of them that was granted as sole. It may have been recalled or closed since. */
  sole: Handle | null = null;
  /** Appends are given their offsets one after the other. */
  appends: Promise<unknown> = NO_APPENDS;
  /** Grants of leases on the file that this node has heard of; each may have to be broken before the next write. */
  leaseGrants = 1;
  readonly barrier = new WriteBarrier();
  /** Handles that have written here since they were opened. */
  readonly writers = new Set<Handle>();
  /** How many of the grants were broken for writes under a lease. */
  private readonly broken = new Map<string, number>();
  private readonly running = new Set<RunningIo>();
  private readonly ended = new Signal();

  constructor(
    readonly share: string,
    readonly fileId: string,
    private readonly lockCheck: LockCheck,
  ) {}

  /** A byte-range lock, held or announced at any node, that forbids this I/O of a handle. */
  lockAgainst(handleId: string, offset: number, length: number, write: boolean): ReturnType<LockCheck> {
    if (length === 0) return undefined;
    return this.lockCheck({ share: this.share, fileId: this.fileId, handleId, offset, length, write });
  }

  /** True when leases may conflict with a write of this handle. */
  leasesPossible(handle: Leased): boolean {
    return (this.broken.get(leaseIdOf(handle)) ?? 0) < this.leaseGrants;
  }

  /** All leases of others that were granted until now are broken. */
  leasesBroken(handle: Leased): void {
    this.broken.set(leaseIdOf(handle), this.leaseGrants);
  }

  /** There is a lease now that a write may have to break: not one under the same lease. */
  leaseGranted(handle: Leased): void {
    const ownAlone = !this.leasesPossible(handle);
    this.leaseGrants += 1;
    if (ownAlone) this.leasesBroken(handle);
  }

  begin(handle: string, offset: number, length: number, write: boolean): RunningIo {
    const io = { handle, offset, length, write };
    this.running.add(io);
    return io;
  }

  end(io: RunningIo): void {
    this.running.delete(io);
    this.ended.fire();
  }

  /** Resolves once no I/O is in flight that the present locks would reject: only then does a new lock hold. */
  async settled(): Promise<void> {
    while (this.hasConflictingIo) await this.ended.next();
  }

  /** Resolves once no write is in flight that ends beyond this offset. */
  async writesEnded(from: number): Promise<void> {
    while (this.anyWriteBeyond(from)) await this.ended.next();
  }

  /** Resolves once the writes that are in flight now have ended. Later ones are not waited for. */
  async presentWritesEnded(): Promise<void> {
    const writes = [...this.running].filter(({ write }) => write);
    while (writes.some((io) => this.running.has(io))) await this.ended.next();
  }

  private anyWriteBeyond(from: number): boolean {
    for (const io of this.running) if (io.write && io.offset + io.length > from) return true;
    return false;
  }

  get hasConflictingIo(): boolean {
    for (const { handle, offset, length, write } of this.running)
      if (this.lockAgainst(handle, offset, length, write) !== undefined) return true;
    return false;
  }
}

/** The files that this node has open, by share and identity. */
export class OpenFiles<Handle = unknown> {
  private readonly files = new Map<string, OpenFile<Handle>>();
  /** Files no longer open that may have a write barrier which only this node knows of. */
  private readonly doubtful = new BoundedMap<string, true>(DOUBTFUL_MAX);
  /** Those that were opened while there was no lease of their directory: a write does not ask for one to be broken. */
  readonly unlisted = new Set<OpenFile<Handle>>();

  constructor(private readonly lockCheck: LockCheck) {}

  take(share: string, fileId: string): OpenFile<Handle> {
    const key = keyOf(share, fileId);
    let file = this.files.get(key);
    if (file === undefined) {
      file = new OpenFile<Handle>(share, fileId, this.lockCheck);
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
    this.doubtful.set(key, true);
  }

  find(share: string, fileId: string): OpenFile<Handle> | undefined {
    return this.files.get(keyOf(share, fileId));
  }
}

const DOUBTFUL_MAX = 1024;

function keyOf(share: string, fileId: string): string {
  return `${share}\0${fileId}`;
}
