import { BusyMap } from "../runtime/busy-map.js";
import type { VfsCall } from "./intercept.js";
import { parentOf } from "./paths.js";

/** Calls on one path or descriptor that may be in the kernel at once, and whose they are. */
export interface Claim {
  /** Calls of a group tend to hang together: those on one mount. */
  readonly group: string;
  /** So do those of one lane: on one file. */
  readonly lane: string;
  readonly laneMax: number;
}

/** A thread of the pool, until `release`. */
export interface Thread {
  /** Resolves when the thread is free. Null: it is. */
  readonly turn: Promise<void> | null;
  release(): void;
}

interface Lane {
  readonly group: Group;
  readonly name: string;
  readonly max: number;
  running: number;
  readonly waiting: (() => void)[];
}

interface Group {
  running: number;
  readonly lanes: BusyMap<string, Lane>;
  /** Lanes that have a free slot for a waiting call, in the order of their turn. */
  readonly ready: Set<Lane>;
}

/** A group may take so many threads for each that it leaves free: three quarters of what the others have left. */
const TAKEN_PER_FREE = 3;

/** Calls on one file in the kernel at once. A file that hangs holds no more threads than this, however often clients retry. */
const BY_NAME_MAX = 2;
const ON_DESCRIPTORS_MAX = 4;

/**
 * Many files may hang at once, as those of a dead host do. From this load of a mount on, the calls by name in one directory count as
 * on one file: other directories still get threads.
 */
const BY_DIRECTORY_FROM = 1 / 3;
/** From this load on all calls by name do: the remaining threads are for files that are open. */
const AS_ONE_FROM = 0.85;

/** libuv's pool, which the write-ahead log, name lookups and password hashes need too. */
const POOL_DEFAULT = 4;
const RESERVED_MAX = 8;

/** How many threads of a pool of this size (UV_THREADPOOL_SIZE) calls into shares may hold. */
export function threadsForShares(poolSize: string | undefined): number {
  const size = Number.parseInt(poolSize ?? "", 10) || POOL_DEFAULT;
  return Math.max(1, size - Math.min(RESERVED_MAX, Math.ceil(size / 4)));
}

/**
 * Shares the thread pool among calls that may never return. A call that hangs in the kernel cannot be recalled and keeps its
 * thread, so no file gets all threads of its mount, no mount all of the budget, and the budget is less than the pool.
 */
export class ThreadBudget {
  private running = 0;
  private waiting = 0;
  private readonly groups = new Map<string, Group>();

  constructor(private readonly threads: number) {}

  /** A thread for a call into a share, in the lane of its file. */
  acquireFor(group: string, share: string, { path, isOpen }: VfsCall): Thread {
    const of = this.group(group);
    if (isOpen) return this.inLane(of, `open ${share}/${path}`, ON_DESCRIPTORS_MAX);
    const load = this.load(of);
    const place = load < BY_DIRECTORY_FROM ? `name ${share}/${path}` : `directory ${share}/${parentOf(path)}`;
    return this.inLane(of, load < AS_ONE_FROM ? place : "names", BY_NAME_MAX);
  }

  acquire({ group, lane, laneMax }: Claim): Thread {
    return this.inLane(this.group(group), lane, laneMax);
  }

  private inLane(group: Group, name: string, max: number): Thread {
    const lane = group.lanes.get(name) ?? { group, name, max, running: 0, waiting: [] };
    group.lanes.set(name, lane);
    const release = () => {
      this.count(lane, -1);
      review(lane);
      if (this.waiting > 0) this.admitWaiting();
    };
    if (lane.running < max && this.hasCapacity(group)) {
      this.count(lane, 1);
      return { turn: null, release };
    }
    const turn = new Promise<void>((resolve) => lane.waiting.push(resolve));
    this.waiting += 1;
    review(lane);
    return { turn, release };
  }

  /** How much of the threads that a group may have now it holds: from 0 to about 1. */
  private load({ running }: Group): number {
    const most = ((this.threads - this.running + running) * TAKEN_PER_FREE) / (TAKEN_PER_FREE + 1);
    return running === 0 ? 0 : running / most;
  }

  private group(name: string): Group {
    const group = this.groups.get(name) ?? { running: 0, lanes: new BusyMap(), ready: new Set() };
    this.groups.set(name, group);
    return group;
  }

  private hasCapacity(group: Group): boolean {
    return group.running < TAKEN_PER_FREE * (this.threads - this.running);
  }

  private count(lane: Lane, change: number): void {
    this.running += change;
    lane.group.running += change;
    lane.running += change;
  }

  private admitWaiting(): void {
    for (const group of this.groups.values())
      for (const lane of group.ready) {
        if (!this.hasCapacity(group)) break;
        this.count(lane, 1);
        this.waiting -= 1;
        lane.waiting.shift()?.();
        // To the end of the line.
        group.ready.delete(lane);
        review(lane);
      }
  }
}

function review(lane: Lane): void {
  const { group, waiting, running } = lane;
  if (waiting.length > 0 && running < lane.max) group.ready.add(lane);
  if (waiting.length === 0 && running === 0) group.lanes.delete(lane.name);
}
