import { BoundedMap } from "../../runtime/bounded-map.js";
import { limits } from "../../wire/limits.js";
import { keyOf, type Stateid } from "./ids.js";
import { NfsError } from "./wire/status.js";

/**
 * The lock stateids that this node has given to one client, with their seqids. The log has only the locks, and a stateid outlives
 * its last lock. So those of an open from another node are taken on trust, as the first sequence id of a slot is.
 */
export class LockStateids {
  /** By open, then by lock owner. */
  private readonly opens = new Map<number, Map<number, number> | null>();
  private size = 0;
  /** Of the latest lock owners, for callbacks. */
  private readonly names = new BoundedMap<number, string>(limits.nfsLockWaitersMax);

  keyOfOwner(name: string): number {
    const key = keyOf(name);
    this.names.renew(key, name);
    return key;
  }

  nameOfOwner(key: number): string | undefined {
    return this.names.get(key);
  }

  /** The open was made here. */
  opened(open: number): void {
    this.closed(open);
    this.opens.set(open, null);
    this.grow();
  }

  closed(open: number): void {
    this.size -= this.opens.has(open) ? 1 + (this.opens.get(open)?.size ?? 0) : 0;
    this.opens.delete(open);
  }

  given({ open, lockOwner, seqid }: Stateid): void {
    if (!this.opens.has(open)) return;
    const owners = this.opens.get(open) ?? new Map<number, number>();
    const last = owners.get(lockOwner);
    // Requests of one owner in several slots end in any order.
    if (last === undefined || isBefore(last, seqid)) this.opens.set(open, owners.set(lockOwner, seqid));
    if (last === undefined) this.grow();
  }

  /** Throws for one that has changed since. */
  free(stateid: Stateid): void {
    this.needCurrent(stateid);
    if (this.opens.get(stateid.open)?.delete(stateid.lockOwner)) this.size -= 1;
  }

  /** True for the stateid of an open too. */
  mayExist({ open, lockOwner }: Stateid): boolean {
    return lockOwner === 0 || !this.opens.has(open) || !!this.opens.get(open)?.has(lockOwner);
  }

  /** A seqid of zero means the current one (RFC 8881, 8.2.2). */
  needCurrent(stateid: Stateid): void {
    if (!this.mayExist(stateid)) throw new NfsError("BAD_STATEID");
    const { open, lockOwner, seqid } = stateid;
    if (seqid !== 0 && isBefore(seqid, this.opens.get(open)?.get(lockOwner) ?? seqid))
      throw new NfsError("OLD_STATEID");
  }

  private grow(): void {
    if (++this.size <= limits.nfsStateidsKeptMax) return;
    this.opens.clear();
    this.size = 0;
  }
}

/** Seqids wrap around. */
function isBefore(seqid: number, other: number): boolean {
  return ((seqid - other) | 0) < 0;
}
