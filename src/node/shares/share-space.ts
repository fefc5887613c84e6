import type { Runtime, Scheduler } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import type { Vfs } from "../../vfs/api.js";
import { ReportedSize } from "../../vfs/reported-size.js";
import type { v1 } from "../../wire/index.js";
import type { Share } from "./share-catalog.js";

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

/** By share, for those that have `sizeBytes` now. A count is kept until the size or the directory changes. */
export function reportedSizes(
  shares: () => readonly Share[],
  runtime: Runtime,
): { get(share: string): ReportedSize | undefined } {
  const known = new Map<string, { readonly key: string; readonly size: ReportedSize }>();
  return {
    get(share) {
      const { sizeBytes, path } = shares().find(({ name }) => name === share) ?? {};
      if (sizeBytes === undefined) return undefined;
      const key = `${sizeBytes} ${path}`;
      if (known.get(share)?.key !== key)
        known.set(share, { key, size: new ReportedSize(sizeBytes, runtime) });
      return known.get(share)?.size;
    },
  };
}
