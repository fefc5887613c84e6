/** A longer chunk is split. */
const CHUNK_MAX = 256;

interface Named {
  readonly key: string;
}

/** Rows in the order of their keys. They are kept in short chunks, so that a change costs about the same among millions. */
export class OrderedRows<Row extends Named> {
  /** None is empty. */
  readonly #chunks: Row[][] = [];

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  add(row: Row): void {
    const at = Math.min(this.#chunkOf(row.key), this.#chunks.length - 1);
    const chunk = this.#chunks[at];
    if (chunk === undefined) return void this.#chunks.push([row]);
    chunk.splice(placeOf(chunk, row.key), 0, row);
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(at, 1, ...halves(chunk));
  }

  remove(row: Row): void {
    const at = this.#chunkOf(row.key);
    const chunk = this.#chunks[at] ?? [];
    const place = placeOf(chunk, row.key);
    if (chunk[place] !== row) return;
    if (chunk.length === 1) this.#chunks.splice(at, 1);
    else chunk.splice(place, 1);
  }

  /** The rows from this key on. Nothing may change while they are gone through. */
  *from(key: string): Generator<Row, undefined> {
    const first = this.#chunkOf(key);
    for (let at = first; at < this.#chunks.length; at++) {
      const chunk = this.#chunks[at] as Row[];
      for (let place = at === first ? placeOf(chunk, key) : 0; place < chunk.length; place++)
        yield chunk[place] as Row;
    }
  }

  /** The first chunk that does not end before this key. */
  #chunkOf(key: string): number {
    let [low, high] = [0, this.#chunks.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const chunk = this.#chunks[middle] as Row[];
      if ((chunk[chunk.length - 1] as Row).key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function halves<Row>(rows: readonly Row[]): Row[][] {
  return [rows.slice(0, rows.length >>> 1), rows.slice(rows.length >>> 1)];
}

/** The index of the first row whose key is not less than this one. */
function placeOf(rows: readonly Named[], key: string): number {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((rows[middle] as Named).key < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The rows of several ordered sources, in one order. */
export function* merged<Row extends Named>(sources: readonly Iterator<Row, undefined>[]): Generator<Row> {
  const heads: (Named & { readonly row: Row; readonly source: Iterator<Row, undefined> })[] = [];
  const advance = (source: Iterator<Row, undefined>) => {
    const { value: row } = source.next();
    if (row !== undefined) heads.splice(placeOf(heads, row.key), 0, { key: row.key, row, source });
  };
  for (const source of sources) advance(source);
  for (let head = heads.shift(); head !== undefined; head = heads.shift()) {
    yield head.row;
    advance(head.source);
  }
}
