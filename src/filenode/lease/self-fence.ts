import type { Scheduler } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import type { LeaseKeeper } from "./lease-keeper.js";

const POLL_MS = 20;

type Lease = Pick<LeaseKeeper, "incarnation" | "leftMs" | "revoked" | "withheld">;

/**
 * A node's side of fencing: it knows whether changes of its clients are in the kernel. A revoked incarnation that has none
 * can write no more, and needs no fence.
 */
export class SelfFence {
  /** Counted by the gates of all shares. */
  readonly changes = { inFlight: 0 };
  private givenUp = 0;
  private closed = false;

  constructor(
    private readonly scheduler: Scheduler,
    /** Null: the process has no file node. */
    private readonly lease: () => Lease | null,
  ) {}

  /** The incarnation that serves or is about to; zero: there is none, or it was given up. */
  get serving(): number {
    const incarnation = this.lease()?.incarnation ?? 0;
    return incarnation === this.givenUp ? 0 : incarnation;
  }

  /** Gives a revoked incarnation up. True once it can write no more. */
  stop(incarnation: number): boolean {
    const lease = this.lease();
    // An earlier one of this process has drained. Any other process held the data directory's lock, so it has ended.
    if (incarnation !== lease?.incarnation) return true;
    if (this.givenUp === incarnation) return this.isStill(lease);
    this.givenUp = incarnation;
    lease.revoked();
    // The files that this has released are yet to be closed.
    return false;
  }

  /**
   * To be awaited before the next incarnation registers. It inherits the sessions, so a late write of this one would land on
   * its writes. And while the storage stalls it would only be revoked again.
   */
  async beforeNextIncarnation(): Promise<void> {
    const lease = this.lease();
    if (lease === null || lease.incarnation === 0) return;
    this.givenUp = lease.incarnation;
    do await sleep(this.scheduler, POLL_MS);
    while (!this.closed && (!this.isStill(lease) || lease.withheld !== ""));
    if (this.closed) throw new Error("the node is stopping");
  }

  close(): void {
    this.closed = true;
  }

  private isStill(lease: Lease): boolean {
    return this.changes.inFlight === 0 && lease.leftMs() <= 0;
  }
}
