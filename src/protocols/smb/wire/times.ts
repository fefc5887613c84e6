import type { v1 } from "../../../wire/index.js";

/** Milliseconds from 1601, the epoch of FILETIME, to 1970. */
const BEFORE_1970 = 11_644_473_600_000n;
const TICKS = 10_000n;
/** FILETIME is signed; some storage holds later times. */
const TIME_MAX = 2n ** 63n - 1n;

/** A FILETIME (MS-FSCC 2.1.1). `ticks`: units of 100 ns beyond the millisecond. */
export function windowsTime(unixMs: number, ticks = 0): bigint {
  const time = (BigInt(Math.floor(unixMs)) + BEFORE_1970) * TICKS + BigInt(ticks);
  return time < 0n ? 0n : time > TIME_MAX ? TIME_MAX : time;
}

/** A FILETIME as the file node takes it. */
export function fileTime(time: bigint): v1.IFileTime {
  const { ms, ticks } = unixTime(time);
  return { ms: Math.max(0, ms), beforeEpochMs: Math.max(0, -ms), ticks };
}

/** The inverse of `windowsTime`. */
export function unixTime(time: bigint): { readonly ms: number; readonly ticks: number } {
  return { ms: Number(time / TICKS - BEFORE_1970), ticks: Number(time % TICKS) };
}
