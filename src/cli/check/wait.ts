import { setTimeout as sleep } from "node:timers/promises";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** Asks until there is a response other than undefined; errors count as none. Rejects with DEADLINE_EXCEEDED. */
export async function pollUntil<T>(
  what: string,
  withinMs: number,
  next: string,
  look: () => Promise<T | undefined> | T | undefined,
  everyMs = 20,
): Promise<T> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    const value = await Promise.resolve()
      .then(look)
      .catch(() => undefined);
    if (value !== undefined) return value;
    if (performance.now() > deadline)
      throw new HoldfastError(
        ErrorCode.DEADLINE_EXCEEDED,
        `timed out after ${withinMs} ms waiting until ${what}`,
        { next },
      );
    await sleep(everyMs);
  }
}
