import { Signal } from "../../runtime/signal.js";

/** An append, a truncate or an overwrite that this node has in flight. Writes that go beyond `from` wait for its end. */
export interface TailHold {
  from: number;
  /**
   * True while its announcement is parked: it may wait for a lease break, and the holder of the lease has writes to send
   * before it can acknowledge. Until then the state decides about each write.
   */
  readonly parked: () => boolean;
}

/** The end of a file as the cluster has closed it for a call of some node. */
interface ClosedTail {
  readonly from: number;
  /** Whether the call behind it is known to the log at all is not known: only the state can say. */
  readonly doubtful: boolean;
}

/**
 * Whether plain writes may go beyond a place near the end of a file. Resolving an append, a truncate or an overwrite may truncate the
 * file there, and a write behind that place would be lost although it was answered (semantics.md C4). So while one of them
 * has no outcome, plain writes that end beyond the place wait: for this node's own it is known when they end, for all
 * others the state is asked.
 */
export class FileTail {
  private readonly holds = new Set<TailHold>();
  private closed: ClosedTail | null = null;
  private readonly changes = new Signal();

  /** Closes the whole file at this node, until the caller knows from where on it has to be closed. */
  hold(parked: () => boolean): TailHold {
    const hold = { from: 0, parked };
    this.holds.add(hold);
    return hold;
  }

  /** From here on only. */
  narrow(hold: TailHold, from: number): void {
    hold.from = from;
    this.changed();
  }

  /** The effect has its outcome, or was never announced. */
  release(hold: TailHold): void {
    this.holds.delete(hold);
    this.changed();
  }

  /** It is unknown here whether the effect is, or will be, announced: the next write asks the state. */
  doubt(hold: TailHold): void {
    this.close(hold.from, true);
    this.release(hold);
  }

  get inDoubt(): boolean {
    return this.closed?.doubtful === true;
  }

  /** The cluster closes the file from here on, for a call of another node or of an earlier life of this one. */
  close(from: number, doubtful = false): void {
    const before = this.closed;
    this.closed = { from: Math.min(from, before?.from ?? from), doubtful: doubtful || this.inDoubt };
  }

  /** An effect on the file has its outcome: there is one at a time, and it was the one that closed the tail. */
  ended(): void {
    if (this.closed === null || this.inDoubt) return;
    this.closed = null;
    this.changed();
  }

  /** The state has let a write go: the tail is open, or closed from `from` on, whatever was heard before. */
  opened(from: number | null): void {
    this.closed = from === null ? null : { from, doubtful: false };
  }

  /** What a write that ends there has to wait for; null: nothing. `allowed`: the state has let it go just now. */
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

  /** Makes all waiting calls look again. */
  changed(): void {
    this.changes.fire();
  }
}
