import { duration } from "./format.js";
import { limits } from "./limits.js";

/** How far a host's clock is ahead of some reference. The time that a request takes makes it a range. */
export interface ClockOffset {
  readonly leastMs: number;
  readonly mostMs: number;
}

/** Of a host that read `itsMs` between two readings of the reference. `resolutionMs`: how far its reading may lag. */
export function clockOffset(beforeMs: number, itsMs: number, afterMs: number, resolutionMs = 1): ClockOffset {
  return { leastMs: itsMs - afterMs, mostMs: itsMs + resolutionMs - beforeMs };
}

/** Null unless the clock of `one` is certain to be further from that of `other` than the limit allows. */
export function clockWarning(one: ClockOffset, other: ClockOffset, otherName: string): string | null {
  const [aheadMs, behindMs] = [one.leastMs - other.mostMs, other.leastMs - one.mostMs];
  const apartMs = Math.max(aheadMs, behindMs);
  if (apartMs <= limits.clockOffsetMsMax) return null;
  const how = `${duration(apartMs)} ${aheadMs > 0 ? "ahead of" : "behind"} that of ${otherName}`;
  return `its clock is at least ${how}, and beyond ${limits.clockOffsetMsMax} ms NFS clients can miss changes`;
}
