/** Something that has to be looked at, at the earliest at some cluster time. */
export interface Timed {
  /** When the row is due; Infinity: it is not. Bookkeeping of the queue. */
  scheduledMs: number;
}

/**
 * Earliest-first queue. Entries may be outdated (what they wait for was cancelled or moved): a taker looks at
 * the row itself. Not part of the replicated state: it is derived from it and may differ between members.
 */
export class Deadlines<T extends Timed> {
  #heap: { atMs: number; row: T }[] = [];
  /** Rows that were forgotten since the heap was last built. */
  #forgotten = 0;

  /** Looks at `row` at `atMs` or earlier. */
  schedule(row: T, atMs: number): void {
    if (!Number.isFinite(atMs) || row.scheduledMs <= atMs) return;
    row.scheduledMs = atMs;
    const heap = this.#heap;
    heap.push({ atMs, row });
    let i = heap.length - 1;
    while (i > 0) {
      const up = (i - 1) >> 1;
      if ((heap[up] as { atMs: number }).atMs <= (heap[i] as { atMs: number }).atMs) break;
      this.#swap(i, up);
      i = up;
    }
  }

  /** Lets go of a row that is deleted. Only a leader takes rows, so a follower's queue would otherwise keep all of them. */
  forget(row: T): void {
    if (row.scheduledMs === Number.POSITIVE_INFINITY) return;
    row.scheduledMs = Number.POSITIVE_INFINITY;
    if (2 * ++this.#forgotten < this.#heap.length) return;
    this.#forgotten = 0;
    this.#heap = this.#heap.filter((entry) => entry.row.scheduledMs === entry.atMs);
    for (let i = (this.#heap.length >> 1) - 1; i >= 0; i--) this.#sink(i);
  }

  /** Time of the earliest entry, outdated or not. */
  earliestMs(): number {
    return this.#heap[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** Takes the earliest row if its time has come. */
  take(nowMs: number): T | null {
    const heap = this.#heap;
    for (;;) {
      const top = heap[0];
      if (top === undefined || top.atMs > nowMs) return null;
      const last = heap.pop() as { atMs: number; row: T };
      if (heap.length > 0) {
        heap[0] = last;
        this.#sink(0);
      }
      // A row that was scheduled again for an earlier time has left this entry behind.
      if (top.row.scheduledMs !== top.atMs) continue;
      top.row.scheduledMs = Number.POSITIVE_INFINITY;
      return top.row;
    }
  }

  #sink(from: number): void {
    const heap = this.#heap;
    for (let i = from; ; ) {
      const left = 2 * i + 1;
      if (left >= heap.length) return;
      const right = left + 1;
      const least = right < heap.length && at(heap, right) < at(heap, left) ? right : left;
      if (at(heap, i) <= at(heap, least)) return;
      this.#swap(i, least);
      i = least;
    }
  }

  #swap(a: number, b: number): void {
    const heap = this.#heap;
    const held = heap[a] as { atMs: number; row: T };
    heap[a] = heap[b] as { atMs: number; row: T };
    heap[b] = held;
  }
}

function at(heap: readonly { atMs: number }[], i: number): number {
  return (heap[i] as { atMs: number }).atMs;
}
