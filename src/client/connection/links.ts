import type { Runtime, Timer } from "../../runtime/api.js";
import { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { greet } from "./connector.js";
import type { Idleness } from "./idleness.js";
import { type FileLink, Liveness } from "./link.js";
import type { ClientSettings } from "./options.js";
import { Backoff, isFatal } from "./retry.js";
import type { ClientNetwork } from "./transport-api.js";

/** What the channels of a session ask of the session. */
export interface LinksOwner {
  readonly idleness: Idleness;
  onMessage(message: v1.IFileResponse): void;
  /** Puts a ping on this channel. */
  ping(link: FileLink): void;
  /** A further channel is there. */
  added(): void;
  /** A channel broke and others are left. */
  lostOne(link: FileLink): void;
  /** The last channel broke; `silent`: the node did not answer on it. */
  lostAll(link: FileLink, reason: string, silent: boolean): void;
}

const PAUSE_FIRST_MS = 50;
const PAUSE_MAX_MS = 5_000;

/**
 * The channels of an attached session (semantics.md H 26): the link of the session step, and as many more, each over a
 * connection of its own, as the program asked for. Each is watched by itself; the session is lost with the last of them.
 */
export class Links {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #settings: ClientSettings;
  readonly #owner: LinksOwner;
  readonly #pauses: Backoff;
  /** Oldest first. */
  #all: readonly FileLink[] = [];
  #context: (() => v1.ICallContext) | null = null;
  #binding: AbortController | null = null;
  #pause: Timer | null = null;

  constructor(network: ClientNetwork, runtime: Runtime, settings: ClientSettings, owner: LinksOwner) {
    this.#network = network;
    this.#runtime = runtime;
    this.#settings = settings;
    this.#owner = owner;
    this.#pauses = new Backoff(runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
  }

  /** The oldest channel; undefined while the session is attached nowhere. */
  get first(): FileLink | undefined {
    return this.#all[0];
  }

  /** The channel with the fewest calls; but calls of one handle go one behind the other on the same. */
  for(handle: { readonly inFlight: number; readonly link: FileLink | null } | undefined): FileLink {
    if (handle !== undefined && handle.inFlight > 0 && handle.link !== null)
      if (this.#all.includes(handle.link)) return handle.link;
    return this.#all.reduce((best, link) => (link.inFlight < best.inFlight ? link : best));
  }

  /** The session step has succeeded on this link. False when it is closed already. */
  begin(link: FileLink): boolean {
    this.#add(link);
    return !link.closed;
  }

  /** Calls flow: binds what is missing to the number of channels that was asked for, now and after each loss. */
  widen(context: () => v1.ICallContext): void {
    this.#context = context;
    void this.#bind();
  }

  /** Ends all channels without a word. */
  close(silent: boolean): void {
    this.#context = null;
    this.#binding?.abort();
    this.#binding = null;
    this.#pause?.cancel();
    this.#pause = null;
    const all = this.#all;
    this.#all = [];
    for (const link of all) link.close(silent);
  }

  #add(link: FileLink): void {
    const { pingIntervalMs, silenceLimitMs } = this.#settings;
    this.#all = [...this.#all, link];
    if (link.closed) return;
    link.liveness = new Liveness(this.#runtime, {
      pingIntervalMs,
      silenceLimitMs,
      idleness: this.#owner.idleness,
      bytesInFlight: () => link.bytesInFlight,
      ping: () => this.#owner.ping(link),
      onSilent: (silentMs) =>
        this.#lose(link, `${link.address} was silent for ${Math.round(silentMs)} ms`, true),
    });
    link.listen({
      onMessage: (message) => this.#owner.onMessage(message),
      onClosed: (reason) => this.#lose(link, `${link.address}: ${reason}`, false),
    });
  }

  #lose(link: FileLink, reason: string, silent: boolean): void {
    if (!this.#all.includes(link)) return;
    if (this.#all.length === 1) return this.#owner.lostAll(link, reason, silent);
    this.#all = this.#all.filter((other) => other !== link);
    link.close(silent);
    this.#owner.lostOne(link);
    void this.#bind();
  }

  /** One further channel after the other, until there are enough. */
  async #bind(): Promise<void> {
    while (this.#context !== null && this.#binding === null && this.#pause === null) {
      const { first } = this;
      if (first === undefined || this.#all.length >= this.#settings.channels) return;
      const context = this.#context();
      const binding = new AbortController();
      this.#binding = binding;
      try {
        const { link } = await greet(
          this.#network,
          this.#runtime,
          {
            to: first.address,
            first: () => ({ attach: { bind: { context } } }),
            timeoutMs: this.#settings.attemptTimeoutMs,
            ownConnection: true,
          },
          binding.signal,
        );
        if (binding.signal.aborted) return link.close();
        this.#binding = null;
        this.#pauses.reset();
        this.#add(link);
        if (link.closed) this.#lose(link, `${link.address} closed the stream`, false);
        else this.#owner.added();
      } catch (thrown) {
        if (binding.signal.aborted) return;
        this.#binding = null;
        // A node that knows no channels, or has no more for us, is served with those that there are.
        if (isFatal(HoldfastError.from(thrown).code)) this.#context = null;
        else
          this.#pause = this.#runtime.scheduler.after(this.#pauses.next(), () => {
            this.#pause = null;
            void this.#bind();
          });
      }
    }
  }
}
