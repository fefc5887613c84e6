import type { v1 } from "./index.js";

/** The cluster time at which a key is deleted, as an orphan or by its time to live. Infinity: it stays. */
export function keyEndMs({ deadlineMs, expiresMs }: v1.IResumeKeyRecord): number {
  return Math.min(deadlineMs || Infinity, expiresMs || Infinity);
}
