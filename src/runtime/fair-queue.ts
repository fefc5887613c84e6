import { Fifo } from "./fifo.js";

/** What a client may take in one turn. */
const QUANTUM = 64 * 1024;

interface Line<T> {
  readonly client: unknown;
  readonly items: Fifo<T>;
  credit: number;
}

/** A queue for each client. The clients take turns by deficit round robin, so each gets the same share of the cost. */
export class FairQueue<T> {
  readonly #lines = new Map<unknown, Line<T>>();
  #turns = new Fifo<Line<T>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(client: unknown): boolean {
    return this.#size > 0 && this.#lines.has(client);
  }

  push(client: unknown, item: T): void {
    let line = this.#lines.get(client);
    if (line === undefined) {
      this.#lines.set(client, (line = { client, items: new Fifo(), credit: QUANTUM }));
      this.#turns.push(line);
    }
    line.items.push(item);
    this.#size++;
  }

  /** Gives the next item to `use`, which returns what it has cost. A client pays off a debt by missing turns. */
  take(use: (item: T) => number): void {
    let line = this.#turns.first;
    for (; line !== undefined && line.credit <= 0; line = this.#turns.first) {
      line.credit += QUANTUM;
      this.#turns.shift();
      this.#turns.push(line);
    }
    if (line === undefined) return;
    const item = line.items.shift() as T;
    this.#size--;
    if (line.items.size === 0) {
      this.#turns.shift();
      this.#lines.delete(line.client);
    }
    line.credit -= use(item);
  }

  /** Takes out the items that are not to be kept, and returns them. */
  remove(isKept: (item: T) => boolean): T[] {
    const removed: T[] = [];
    const turns = this.#turns;
    this.#turns = new Fifo();
    for (let line = turns.shift(); line !== undefined; line = turns.shift()) {
      for (let left = line.items.size; left > 0; left--) {
        const item = line.items.shift() as T;
        (isKept(item) ? line.items : removed).push(item);
      }
      if (line.items.size > 0) this.#turns.push(line);
      else this.#lines.delete(line.client);
    }
    this.#size -= removed.length;
    return removed;
  }
}
