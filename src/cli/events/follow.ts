import { setTimeout as sleep } from "node:timers/promises";
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { type EventRow, keyOf, toRow, unreachable } from "../../admin/merge-events.js";
import { readEvents } from "../../admin/read-events.js";

/** Keys of shown rows that are kept: enough for all nodes to tell the same before they fall out. */
const SHOWN_MAX = 20_000;
const RETRY_MS = 1_000;

/** Where one node is followed. */
export interface Followed {
  readonly address: string;
  readonly name: string;
}

/**
 * Follows the events of several nodes at once: each is shown when its first node tells it. A node that goes is told once,
 * and followed again from where it was as soon as it is back.
 */
export class Follower {
  private readonly shown = new BoundedMap<string, true>(SHOWN_MAX);
  private readonly resume = new Map<string, number>();
  private readonly stops: AbortController[] = [];

  constructor(
    private readonly request: v1.IListEventsRequest,
    private readonly show: (row: EventRow) => void,
  ) {}

  /** Shows a row unless it was shown. */
  offer(row: EventRow): void {
    const key = keyOf(row);
    if (this.shown.has(key)) return;
    this.shown.set(key, true);
    this.show(row);
  }

  /** Resolves after `stop`. */
  async follow({ address, name }: Followed, from: number): Promise<void> {
    const stop = new AbortController();
    const { signal } = stop;
    this.stops.push(stop);
    this.resume.set(address, from);
    const request = { ...this.request, fromRevision: from, follow: true };
    let gone = false;
    const take = (chunk: Decoded<v1.IEventsChunk>) => {
      gone = false;
      request.fromRevision = Math.max(request.fromRevision, chunk.resumeRevision);
      this.resume.set(address, request.fromRevision);
      chunk.events.forEach((event, i) => this.offer(toRow(event, chunk.topics[i])));
    };
    while (!signal.aborted) {
      const why = await readEvents(address, request, Infinity, take, signal).then(
        () => "the node ended the stream",
        (error: Error) => error.message,
      );
      if (!gone && !signal.aborted) this.show(unreachable(name || address, why));
      gone = true;
      await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /** From where a later call goes on. */
  stop(): number {
    for (const stop of this.stops) stop.abort();
    return Math.min(...this.resume.values());
  }
}
