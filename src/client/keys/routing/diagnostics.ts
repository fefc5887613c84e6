/** What a server tells on `node:diagnostics_channel`. Each channel's name is `holdfast:` and the event's. */
import { channel } from "node:diagnostics_channel";
import type { IncomingMessage, ServerResponse } from "node:http";

interface OfKey {
  /** The server that tells this. */
  readonly server: string;
  readonly key: string;
}

/** The message of each channel. */
export interface KeyDiagnostics {
  /** A handler gets a request under a key. An upgrade has no response. */
  readonly request: OfKey & {
    readonly request: IncomingMessage;
    readonly response: ServerResponse | null;
    readonly isForwarded: boolean;
  };
  /** An attempt to forward a request has ended. After `unserved`, the router looks for the owner again. */
  readonly forward: OfKey & {
    readonly request: IncomingMessage;
    readonly owner: string;
    readonly outcome: "served" | "unserved" | "failed";
    readonly durationMs: number;
  };
  readonly gain: OfKey & { readonly epoch: number };
  readonly loss: OfKey & { readonly epoch: number; readonly reason: string };
}

const CHANNELS = {
  request: channel("holdfast:request"),
  forward: channel("holdfast:forward"),
  gain: channel("holdfast:gain"),
  loss: channel("holdfast:loss"),
};

export function isWatched(event: keyof KeyDiagnostics): boolean {
  return CHANNELS[event].hasSubscribers;
}

/** The message is made only if the channel has a subscriber. */
export function publish<Event extends keyof KeyDiagnostics>(
  event: Event,
  message: () => KeyDiagnostics[Event],
): void {
  if (CHANNELS[event].hasSubscribers) CHANNELS[event].publish(message());
}
