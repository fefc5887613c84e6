import type { EngineIterator } from "./engine-store.js";
import { invariant } from "./errors.js";

/** Reads a view of a database forward, one read at a time. `end` is called once, after the last read. */
export function viewIterator(read: EngineIterator["next"], end: () => Promise<void>): EngineIterator {
  let reading: ReturnType<typeof read> | null = null;
  let closing: Promise<void> | null = null;
  let aborted: Error | null = null;
  const close = () => (closing ??= Promise.resolve(reading).then(end, end));
  return {
    async next(countMax, bytesMax) {
      if (aborted !== null) throw aborted;
      if (closing !== null) return [];
      invariant(reading === null, "two reads of one iterator at once");
      reading = read(Math.max(1, countMax), bytesMax);
      try {
        return await reading;
      } finally {
        reading = null;
      }
    },
    abort(reason) {
      if (closing === null) aborted = reason;
      return close();
    },
    close,
  };
}
