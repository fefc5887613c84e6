import type { Scheduler } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import type { Vfs } from "../../vfs/api.js";
import type { v1 } from "../../wire/index.js";

export const SPACE_TIMEOUT_MS = 1_000;

/**
 * Reads the size and free space of each share's storage. Storage that fails or hangs is left out. It gets one call at a time, so
 * an open console takes one of its threads at most.
 */
export function spaceReader(
  shares: ReadonlyMap<string, Pick<Vfs, "space">>,
  scheduler: Scheduler,
): () => Promise<v1.IShareSpace[]> {
  const inFlight = new Map<string, Promise<v1.IShareSpace[]>>();
  const read = async ([share, vfs]: [string, Pick<Vfs, "space">]) => {
    const call =
      inFlight.get(share) ??
      vfs
        .space()
        .then(({ totalBytes, availableBytes }) => [{ share, totalBytes, availableBytes }])
        .catch(() => [])
        .finally(() => inFlight.delete(share));
    inFlight.set(share, call);
    const space = await within(scheduler, SPACE_TIMEOUT_MS, call);
    return space === "late" ? [] : space;
  };
  return async () => (await Promise.all([...shares].map(read))).flat();
}
