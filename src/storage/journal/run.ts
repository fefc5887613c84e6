import { compareEntries, ENTRY_HEADER_BYTES, entryEndOf, keyEndOf } from "./entries.js";

/** About how many bytes of entries lie in one block: what is read and checked at once. */
const BLOCK_BYTES = 64 * 1024;
const FEW_BYTES = 256;

/** Entries in the order of their keys, each key once, in blocks: in memory, or in a table file. */
export interface Run {
  /** The first key of each block. */
  readonly firstKeys: readonly Buffer[];
  readonly bytes: number;
  block(index: number): Buffer;
}

/** Gathers entries, which come in the order of their keys, into blocks. */
export class RunWriter {
  readonly firstKeys: Buffer[] = [];
  bytes = 0;
  readonly #emit: (block: Buffer) => void;
  #block = Buffer.alloc(0);
  #used = 0;

  constructor(emit: (block: Buffer) => void) {
    this.#emit = emit;
  }

  /** Takes the entry from `at` to `end` of `source`. */
  add(source: Buffer, at: number, end: number): void {
    const length = end - at;
    if (this.#used + length > this.#block.length) {
      this.finish();
      this.#block = Buffer.allocUnsafe(Math.max(BLOCK_BYTES, length));
      const key = source.subarray(at + ENTRY_HEADER_BYTES, keyEndOf(source, at));
      this.firstKeys.push(Buffer.from(key));
    }
    copyBytes(source, at, end, this.#block, this.#used);
    this.#used += length;
  }

  /** Hands over the last block. */
  finish(): void {
    if (this.#used === 0) return;
    this.bytes += this.#used;
    this.#emit(this.#block.subarray(0, this.#used));
    this.#block = Buffer.alloc(0);
    this.#used = 0;
  }
}

/** By hand where there are few: asking the runtime for it costs more than moving them. */
function copyBytes(source: Buffer, at: number, end: number, target: Buffer, to: number): void {
  if (end - at > FEW_BYTES) source.copy(target, to, at, end);
  else for (let i = at; i < end; i++) target[to + i - at] = source[i] as number;
}

/** The last entry of each key in `bodies`, in the order of the keys. */
export function sortedRun(bodies: readonly Buffer[]): Run {
  const all = bodies.length === 1 ? (bodies[0] as Buffer) : Buffer.concat(bodies);
  const places: number[] = [];
  for (let at = 0; at < all.length; at = entryEndOf(all, at, keyEndOf(all, at))) places.push(at);
  const sorted = Uint32Array.from(places);
  sortEntries(all, sorted);
  return runOf((writer) => {
    for (let i = 0; i < sorted.length; i++) {
      const at = sorted[i] as number;
      const next = sorted[i + 1];
      if (next !== undefined && compareEntries(all, at, all, next) === 0) continue;
      writer.add(all, at, entryEndOf(all, at, keyEndOf(all, at)));
    }
  });
}

/** What `write` hands over, as a run in memory. */
export function runOf(write: (writer: RunWriter) => void): Run {
  const blocks: Buffer[] = [];
  const writer = new RunWriter((block) => blocks.push(block));
  write(writer);
  writer.finish();
  return { firstKeys: writer.firstKeys, bytes: writer.bytes, block: (index) => blocks[index] as Buffer };
}

/** So many bytes of the keys are looked at in one pass; the place in the pass takes the rest of 64 bits. */
const PASS_BYTES = 5;
const PLACE_MASK = 0xffffff;
/** So few are sorted by comparing them. */
const FEW = 24;
/** Which half of a 64-bit number counts more. */
const HIGH = new Uint8Array(Uint32Array.of(1).buffer)[0] === 1 ? 1 : 0;

/**
 * Sorts the places of entries in `all` by their keys, those with the same key by their places. The runtime sorts numbers many
 * times faster than it calls a function that compares two entries, so a few bytes of all keys are made numbers and
 * sorted, and then the next few of those that are still alike.
 */
function sortEntries(all: Buffer, places: Uint32Array): void {
  if (places.length === 0) return;
  if (places.length > PLACE_MASK) places.sort((a, b) => compareEntries(all, a, all, b) || a - b);
  else sortFrom(all, places, 0);
}

function sortFrom(all: Buffer, places: Uint32Array, depth: number): void {
  const first = places[0] as number;
  const isOver = first + ENTRY_HEADER_BYTES + depth >= keyEndOf(all, first);
  if (places.length <= FEW || isOver) {
    places.sort((a, b) => compareEntries(all, a, all, b) || a - b);
    return;
  }
  const numbers = new BigUint64Array(places.length);
  const halves = new Uint32Array(numbers.buffer);
  for (let i = 0; i < places.length; i++) {
    const at = places[i] as number;
    const keyEnd = keyEndOf(all, at);
    const from = at + ENTRY_HEADER_BYTES + depth;
    let high = 0;
    for (let k = from; k < from + PASS_BYTES - 1; k++)
      high = (high << 8) | (k < keyEnd ? (all[k] as number) : 0);
    const last = from + PASS_BYTES - 1;
    halves[i * 2 + HIGH] = high;
    halves[i * 2 + 1 - HIGH] = ((last < keyEnd ? (all[last] as number) : 0) << 24) | i;
  }
  numbers.sort();
  const before = places.slice();
  let start = 0;
  for (let i = 0; i < places.length; i++) {
    places[i] = before[(halves[i * 2 + 1 - HIGH] as number) & PLACE_MASK] as number;
    if (i > start && !isAlike(halves, i, start)) {
      if (i - start > 1) sortFrom(all, places.subarray(start, i), depth + PASS_BYTES);
      start = i;
    }
  }
  if (places.length - start > 1) sortFrom(all, places.subarray(start), depth + PASS_BYTES);
}

function isAlike(halves: Uint32Array, a: number, b: number): boolean {
  const [low, other] = [halves[a * 2 + 1 - HIGH] as number, halves[b * 2 + 1 - HIGH] as number];
  return halves[a * 2 + HIGH] === halves[b * 2 + HIGH] && low >>> 24 === other >>> 24;
}
