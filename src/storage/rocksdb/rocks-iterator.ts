import type { EngineIterator } from "../engine-store.js";
import { viewIterator } from "../view-iterator.js";
import type { RocksIterator } from "./rocks-binding.js";

type Pair = readonly [key: Uint8Array, value: Uint8Array];

/**
 * A forward view of the database as it was when the iterator was made. `onError` is told when reading fails, and answers what
 * the reader is told.
 */
export function rocksIterator(
  iterator: RocksIterator,
  onEnd: (ended: EngineIterator) => void,
  onError: (error: Error) => Error,
): EngineIterator {
  let exhausted = false;
  let failed = false;
  const view = viewIterator(read, async () => {
    // After an error the binding would never call back.
    if (!failed) await new Promise<void>((resolve) => iterator.end(() => resolve()));
    onEnd(view);
  });
  return view;

  async function read(countMax: number, bytesMax: number): Promise<Pair[]> {
    const pairs: Pair[] = [];
    let bytes = 0;
    while (!exhausted && pairs.length < countMax && bytes < bytesMax) {
      const pair = await nextPair();
      if (pair === null) {
        exhausted = true;
        break;
      }
      pairs.push(pair);
      bytes += pair[0].length + pair[1].length;
      // The binding has fetched more than it handed out; taking it here saves a tick and a callback an entry.
      const cache = iterator.cache;
      while (cache && cache.length > 1 && pairs.length < countMax && bytes < bytesMax) {
        const key = cache.pop() as Buffer;
        const value = cache.pop() as Buffer;
        pairs.push([key, value]);
        bytes += key.length + value.length;
      }
      // Where what was fetched is used up, the next read begins with a fetch, which a thread does while the caller works.
      if (pairs.length > countMax / 2) break;
    }
    return pairs;
  }

  function nextPair(): Promise<Pair | null> {
    return new Promise((resolve, reject) => {
      iterator.next((error, key, value) => {
        if (error) {
          failed = true;
          reject(onError(error));
        } else resolve(key === undefined || value === undefined ? null : [key, value]);
      });
    });
  }
}
