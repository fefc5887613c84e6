import type { Runtime, Timer } from "../../runtime/api.js";
import type { v1 } from "../../wire/index.js";
import type { ClientNetwork, ClientStream } from "../connection/transport-api.js";

const KINDS = ["key-moved", "key-recalled", "effect-needed", "key-removed", "node-down", "node-up"];
/** How soon a watch that has ended is opened again. */
const LOOK_MS = 100;

export interface KeyWatchOptions {
  readonly server: string;
  /** Events after this one are wanted. */
  readonly revision: number;
  /** A key that expires is routine, and each costs a message. */
  wantsExpiries(): boolean;
  /** The node that has the server's commands, whose silence the link notices. Empty while there is none. */
  address(): string;
  onEvent(event: v1.IEvent): void;
  /** Events after this revision were lost. */
  onResync(revision: number): void;
}

/** The events about a file server's keys and its peers. They go on where they stopped when the server turns to another node. */
export class KeyWatch {
  #open: { readonly address: string; readonly stream: ClientStream<never> } | null = null;
  #timer: Timer | null = null;
  #revision: number;
  #hasExpiries = false;

  constructor(
    private readonly network: ClientNetwork,
    private readonly runtime: Runtime,
    private readonly options: KeyWatchOptions,
  ) {
    this.#revision = options.revision;
    this.#look();
  }

  close(): void {
    this.#timer?.cancel();
    this.#follow("");
  }

  #look(): void {
    const address = this.options.address();
    // A program may begin to follow its keys at any time, by a subscription to their events.
    const had = this.#hasExpiries;
    this.#hasExpiries ||= this.options.wantsExpiries();
    if (address !== this.#open?.address || this.#hasExpiries !== had) this.#follow(address);
    this.#timer = this.runtime.scheduler.after(LOOK_MS, () => this.#look());
  }

  #follow(address: string): void {
    const former = this.#open;
    this.#open = null;
    former?.stream.close();
    if (address === "") return;
    const kinds = this.#hasExpiries ? [...KINDS, "key-released"] : KINDS;
    const request = { node: this.options.server, kinds, ownKeys: true, fromRevision: this.#revision };
    const stream: ClientStream<never> | undefined = this.network.openWatch?.(address, request, {
      onMessage: (response) => {
        if (this.#open?.stream === stream) this.#take(response);
      },
      onClosed: () => {
        if (this.#open?.stream === stream) this.#open = null;
      },
    });
    this.#open = stream ? { address, stream } : null;
  }

  #take({ resync, events, progressRevision }: v1.IWatchResponse): void {
    const before = this.#revision;
    this.#revision = Math.max(before, progressRevision ?? 0);
    // A node that is behind the former one also asks for a resync, and then sends what it has yet to apply.
    if (resync && this.#revision > before) this.options.onResync(before);
    for (const event of events ?? []) if ((event.revision ?? 0) > before) this.options.onEvent(event);
  }
}
