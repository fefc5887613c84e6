import { setTimeout as sleep } from "node:timers/promises";
import { WITHIN_MS } from "../../test/lab/processes.js";
import { until } from "../../test/until.js";

const POLL_MS = 300;

/** Progress, with the seconds since the start. */
export function say(text: string): void {
  console.log(`[${process.uptime().toFixed(0).padStart(3)} s] ${text}`);
}

export function secondsSince(beganMs: number): number {
  return (performance.now() - beganMs) / 1_000;
}

/** Rejects if a server leaves `work` waiting. */
export function bounded<T>(what: string, work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not within ${WITHIN_MS} ms: ${what}`)), WITHIN_MS);
  });
  return Promise.race([work, late]).finally(() => clearTimeout(timer));
}

/** `until`, for a check that starts programs: asked less often, it leaves the cores to what it waits for. */
export function poll<T>(what: string, check: () => Promise<T>): Promise<NonNullable<T>> {
  return until(what, WITHIN_MS, async () => {
    await sleep(POLL_MS);
    return check();
  });
}
