import type { HoldfastError } from "../../wire/errors.js";
import type { ConnectionState } from "./connection-table.js";

/** What a session tells its program without being asked. */
export interface SessionEvents {
  /** The connection moved to another state. */
  state: { readonly from: ConnectionState; readonly to: ConnectionState };
  /** The connection was lost and is looked for again; calls wait. */
  disconnected: { readonly node: string; readonly reason: string };
  /** The session is back, handles and locks with it. */
  reconnected: { readonly node: string; readonly epoch: number; readonly pauseMs: number };
  /** The session has another owner than before. */
  moved: { readonly from: string; readonly to: string; readonly epoch: number };
  /** A lease must be given back, in part or whole; without a listener the library agrees by itself. */
  leaseBreak: {
    readonly key: Uint8Array;
    readonly breakTo: number;
    readonly ackRequired: boolean;
    /** Says that the caches are flushed; `state` at most `breakTo`, which is the default. */
    acknowledge(state?: number): Promise<void>;
  };
  /** An operator has moved one handle alone: it goes on at another node, in a session of its own. */
  handleMoved: { readonly path: string; readonly to: string; readonly session: number };
  /** A handle is gone, for another reason than the program's own close. */
  handleLost: { readonly path: string; readonly reason: string; readonly error: HoldfastError };
  /** The whole session is gone: expired while the cluster was out of reach, or replaced. Connect again. */
  lost: { readonly error: HoldfastError };
  /** A node became reachable or unreachable, as a witness saw it. */
  nodeChange: { readonly node: string; readonly available: boolean; readonly reason: string };
}

/** Typed events: `Events` maps a name to what its listeners get. */
export class Emitter<Events extends object> {
  readonly #listeners = new Map<keyof Events, Set<(event: never) => void>>();

  /** Calls `listener` at each event of that name; the returned function ends it. */
  on<Name extends keyof Events>(name: Name, listener: (event: Events[Name]) => void): () => void {
    let set = this.#listeners.get(name);
    if (set === undefined) this.#listeners.set(name, (set = new Set()));
    set.add(listener as (event: never) => void);
    return () => set.delete(listener as (event: never) => void);
  }

  hasListener(name: keyof Events): boolean {
    return (this.#listeners.get(name)?.size ?? 0) > 0;
  }

  /** True if there was a listener. */
  emit<Name extends keyof Events>(name: Name, event: Events[Name]): boolean {
    const set = this.#listeners.get(name);
    if (set === undefined || set.size === 0) return false;
    for (const listener of [...set]) call(listener as (event: Events[Name]) => void, event);
    return true;
  }
}

/** A listener that throws is its program's bug: it surfaces as an uncaught error, and leaves the session's work alone. */
function call<Event>(listener: (event: Event) => void, event: Event): void {
  try {
    listener(event);
  } catch (thrown) {
    queueMicrotask(() => {
      throw thrown;
    });
  }
}
