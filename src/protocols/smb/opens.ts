import type { v1 } from "../../wire/index.js";
import type { Lease } from "./clients.js";
import type { KeptTime } from "./kept-time.js";
import type { Watch } from "./notify.js";
import type { Pipe } from "./pipes.js";
import type { Session } from "./session.js";
import type { Tree } from "./trees.js";

/** Where a client is in a folder that it reads. */
export interface Cursor {
  readonly pattern: string;
  /** The name looked at last. */
  after: string;
  /** "." and ".." come first. */
  dots: number;
  /** Something was answered since the start. */
  begun: boolean;
  ended: boolean;
}

/** A file, folder or pipe that a client has open on a connection. */
export interface Open {
  readonly session: Session;
  /** As the client has it: both halves of the handle's id. */
  readonly id: Buffer;
  readonly tree: Tree;
  readonly handle: v1.IHandleId;
  readonly pipe: Pipe | null;
  /** No handle stands behind it: its compound is a replay, and the first run has removed or renamed the file in this way. */
  readonly gone: v1.INameChangeRecord | null;
  /** Its client had it on an earlier connection. */
  readonly isReconnected: boolean;
  readonly directory: boolean;
  readonly access: number;
  readonly kind: v1.HandleKind;
  /** Of its lease or oplock, in hex; empty: it has none. */
  readonly leaseKey: string;
  readonly leaseVersion: number;
  cursor: Cursor | null;
  /** Listings of it take turns, and a close waits for the last one. */
  listed: Promise<unknown>;
  /** Where the last read ended, or what the client has set. */
  position: bigint;
  /** Null: its writes move the write time. */
  keptTime: KeptTime | null;
  /** Ends what waits for changes of the folder. */
  watch: Watch | null;
}

/** The opens of a session by the ids that their client has. */
export class Opens {
  private readonly byId = new Map<string, Open>();

  /** `leases`: of the client, over all its sessions. */
  constructor(private readonly leases: Map<string, Lease>) {}

  get size(): number {
    return this.byId.size;
  }

  get(id: Buffer): Open | undefined {
    return this.byId.get(id.toString("latin1"));
  }

  add(open: Open): void {
    this.byId.set(open.id.toString("latin1"), open);
    if (open.leaseKey === "") return;
    const lease = this.leases.get(open.leaseKey) ?? { opens: new Set(), told: null };
    this.leases.set(open.leaseKey, lease);
    lease.opens.add(open);
  }

  remove(open: Open): void {
    this.byId.delete(open.id.toString("latin1"));
    const lease = this.leases.get(open.leaseKey);
    if (lease?.opens.delete(open) && lease.opens.size === 0) this.leases.delete(open.leaseKey);
    open.watch?.close();
    open.watch = null;
  }

  [Symbol.iterator](): IterableIterator<Open> {
    return this.byId.values();
  }
}

const LEFT_MAX = 1_000;

type Left = Pick<Open, "position" | "keptTime">;

/** What only this node knows of the opens that wait for their clients. */
export class LeftOpens {
  private readonly byHandle = new Map<string, Left>();

  keep({ id, position, keptTime }: Open): void {
    if (position === 0n && keptTime === null) return;
    this.byHandle.set(persistentOf(id).toString("latin1"), { position, keptTime });
    const [oldest] = this.byHandle.keys();
    if (this.byHandle.size > LEFT_MAX && oldest !== undefined) this.byHandle.delete(oldest);
  }

  take(id: Buffer): Left | undefined {
    const name = persistentOf(id).toString("latin1");
    const left = this.byHandle.get(name);
    this.byHandle.delete(name);
    return left;
  }
}

const HALF = 8;

/** A file id from a handle's: the first half of the persistent one, and the volatile one. */
export function fileIdOf({ persistent, volatile }: v1.IHandleId): Buffer {
  const id = Buffer.alloc(2 * HALF);
  id.set((persistent ?? new Uint8Array(HALF)).subarray(0, HALF));
  id.writeBigUInt64LE(BigInt(volatile ?? 0), HALF);
  return id;
}

/** A handle's persistent id from the half that clients know; the other half is zero. */
export function persistentOf(fileId: Uint8Array): Buffer {
  const id = Buffer.alloc(2 * HALF);
  id.set(fileId.subarray(0, HALF));
  return id;
}
