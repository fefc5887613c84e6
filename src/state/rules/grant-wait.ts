import type { v1 } from "../../wire/index.js";

export type Granted = "locks" | "keys";

export const RESUME_GRANTS =
  "wait; if all former holders have stopped, holdfast resume-grants --now --reason TEXT";

/** For how long a cluster that has lost history still grants none of these; zero: it grants them. */
export function grantWaitLeftMs({ grantWait }: v1.IClusterRecord, what: Granted, nowMs: number): number {
  const untilMs = what === "locks" ? grantWait?.locksUntilMs : grantWait?.keysUntilMs;
  return Math.max(0, (untilMs ?? 0) - nowMs);
}
