import type { Handle } from "../../src/client/index.js";

/** The longest time between two answers, as a client with one or many calls in progress sees it. */
export class Pulse {
  private lastMs = performance.now();
  longestMs = 0;
  answers = 0;

  beat(): void {
    const nowMs = performance.now();
    this.longestMs = Math.max(this.longestMs, nowMs - this.lastMs);
    this.lastMs = nowMs;
    this.answers += 1;
  }
}

/** Writes the same place again and again. An error is one of the run: a failover brings a pause, and nothing else. */
export async function keepWriting(
  handle: Handle,
  offset: number,
  bytes: number,
  pulse: Pulse,
  stop: AbortSignal,
): Promise<void> {
  const data = new Uint8Array(bytes);
  while (!stop.aborted) {
    await handle.write(offset, data);
    pulse.beat();
  }
}
