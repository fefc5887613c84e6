import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** A smaller heap is marked too quickly to be noticed, and has nothing to gain. */
const WORTH_BYTES = 256 * 1024 * 1024;

/**
 * Collects the whole heap at once, if it is large; true: it did. For the moment between loading a state and taking part, when
 * no call waits. Otherwise the engine marks that heap for the first time during later work, such as a takeover, and holds up
 * a leader meanwhile.
 */
export function collectLargeHeap(worthBytes = WORTH_BYTES): boolean {
  if (getHeapStatistics().used_heap_size < worthBytes) return false;
  // The engine has no other way to its GC for a process that was started without the flag.
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  setFlagsFromString("--no-expose-gc");
  collect();
  return true;
}
