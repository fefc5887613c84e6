import { Signal } from "../../runtime/signal.js";

/**
 * The write barrier of an append, a truncate or an overwrite in flight at this node. Writes beyond `from`
 * wait for its end.
 */
export interface BarrierHold {
  from: number;
  /**
   * True while its intent is parked: it may wait for a lease break, and the holder of the lease has writes to
   * send before it can acknowledge. Until then the state decides about each write.
   */
  readonly parked: () => boolean;
}

/** A write barrier that the cluster has raised for a call of some node. */
interface RaisedBarrier {
  readonly from: number;
  /** It is unknown whether the call behind it reached the log: only the state can say. */
  readonly doubtful: boolean;
}

/**
 * A file's write barrier: whether ordinary writes may go beyond an offset. Recovery of an append, a truncate
 * or an overwrite may truncate the file there, and would lose an acknowledged write beyond it (semantics.md
 * C4). So while one of them has no outcome, writes that end beyond the offset wait. This node knows when its
 * own end; for all others it asks the state.
 */
export class WriteBarrier {
  private readonly holds = new Set<BarrierHold>();
  private closed: RaisedBarrier | null = null;
  private readonly changes = new Signal();

  /** Blocks writes to the whole file at this node, until the caller knows the barrier's offset. */
  hold(parked: () => boolean): BarrierHold {
    const hold = { from: 0, parked };
    this.holds.add(hold);
    return hold;
  }

  /** Moves the barrier to this offset. */
  narrow(hold: BarrierHold, from: number): void {
    hold.from = from;
    this.changed();
  }

  /** The effect has its outcome, or never had an intent. */
  release(hold: BarrierHold): void {
    this.holds.delete(hold);
    this.changed();
  }

  /** It is unknown here whether the intent is, or will be, committed: the next write asks the state. */
  doubt(hold: BarrierHold): void {
    this.close(hold.from, true);
    this.release(hold);
  }

  get inDoubt(): boolean {
    return this.closed?.doubtful === true;
  }

  /**
   * The cluster raises a barrier at this offset, for a call of another node or of an earlier incarnation of
   * this one.
   */
  close(from: number, doubtful = false): void {
    const before = this.closed;
    this.closed = { from: Math.min(from, before?.from ?? from), doubtful: doubtful || this.inDoubt };
  }

  /**
   * An effect on the file has its outcome: there is one at a time, and it was the one that raised the
   * barrier.
   */
  ended(): void {
    if (this.closed === null || this.inDoubt) return;
    this.closed = null;
    this.changed();
  }

  /** The state has admitted a write: there is no barrier, or one at `from`, whatever earlier events said. */
  opened(from: number | null): void {
    this.closed = from === null ? null : { from, doubtful: false };
  }

  /**
   * What a write that ends there has to wait for; null: nothing. `allowed`: the state has admitted it just
   * now.
   */
  against(end: number, allowed = false): "here" | "elsewhere" | null {
    let parked = false;
    for (const hold of this.holds) {
      if (hold.from >= end) continue;
      if (!hold.parked()) return "here";
      parked = true;
    }
    if (parked && !allowed) return "elsewhere";
    return this.closed !== null && this.closed.from < end ? "elsewhere" : null;
  }

  /** Resolves at the next change, or at `changed`. */
  change(): Promise<void> {
    return this.changes.next();
  }

  /** Wakes all waiting calls to check again. */
  changed(): void {
    this.changes.fire();
  }
}
