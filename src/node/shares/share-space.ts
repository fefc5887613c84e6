import type { Meter, Runtime, Scheduler } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import type { Vfs, VfsSpace } from "../../vfs/api.js";
import { ReportedSize } from "../../vfs/reported-size.js";
import { freePart } from "../../vfs/shares/free-space.js";
import type { v1 } from "../../wire/index.js";
import type { Share } from "./share-catalog.js";
import { type Condition, condition, type ConditionCode, CONDITIONS } from "../../wire/conditions.js";

export const SPACE_TIMEOUT_MS = 1_000;
/** deploy/monitoring/alerts.yml has the same bound. */
const NEARLY_FULL_PERCENT = 5;
const NAMES_SHOWN = 5;

/** A share's space as its monitor has last measured it. */
export interface Measured {
  readonly share: string;
  readonly space: VfsSpace | null;
}

/** The warnings have no figures, so that all nodes say the same and `status` prints it once. */
export function spaceWarnings(shares: readonly Measured[]): Condition[] {
  const warning = (code: ConditionCode, state: string, applies: (free: number) => boolean) => {
    const names = shares.flatMap(({ share, space }) => (applies(freePart(space)) ? [share] : [])).sort();
    if (names.length === 0) return [];
    const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : "";
    const subject =
      names.length === 1
        ? `share ${names[0]} is`
        : `shares ${names.slice(0, NAMES_SHOWN).join(", ")}${more} are`;
    return [condition(code, `${subject} ${state}`, "shares", CONDITIONS[code].next)];
  };
  return [
    ...warning("SHARE_FULL", "full", (free) => free === 0),
    ...warning(
      "SHARE_NEARLY_FULL",
      `over ${100 - NEARLY_FULL_PERCENT}% full`,
      (free) => free > 0 && free * 100 < NEARLY_FULL_PERCENT,
    ),
  ];
}

const GAUGES = [
  ["share_size_bytes", "totalBytes"],
  ["share_free_bytes", "availableBytes"],
  ["share_inodes", "totalInodes"],
  ["share_free_inodes", "freeInodes"],
] as const;

/** Returns what sets the gauges of the shares, and removes those of shares that are gone. */
export function spaceGauges(meter: Meter): (shares: readonly Measured[]) => void {
  let shown: readonly Measured[] = [];
  return (shares) => {
    for (const [name, field] of GAUGES) {
      for (const { share } of shown) meter.forget?.(name, { share });
      for (const { share, space } of shares)
        if (space !== null) meter.gauge(name, space[field] ?? 0, { share });
    }
    shown = shares;
  };
}

/**
 * Reads the size and free space of each share's storage. Storage that fails or hangs is left out. It gets one call at a time, so
 * an open console takes one of its threads at most.
 */
export function spaceReader(
  shares: () => Iterable<[string, Pick<Vfs, "space">]>,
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
  return async () => (await Promise.all([...shares()].map(read))).flat();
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
