/**
 * The one forwarder: it relays a request to an upstream, in the protocol in which it came. Each connection of a client has its own
 * to the upstream, so all that belongs to a connection keeps its meaning, and no client's bytes can pass for another's.
 */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Exchange } from "../exchange.js";
import { type BodySink, RequestBody } from "./request-body.js";

/** Where requests are relayed to. */
export interface Upstream {
  /**
   * A link tells by its own frames whether a handler has taken a request. A server of release 0.6.0 does so by 102 and 421. An app
   * takes whatever reaches it.
   */
  readonly kind: "link" | "0.6.0" | "app";
  open(client: Socket, isHttp2: boolean): Duplex;
  /** Lines that follow the client's headers in HTTP/1, each with its line end. */
  moreHeaders?(exchange: Exchange): string;
}

/** After `unserved`, no handler has got the request, and it can go elsewhere. Otherwise the client has got what it will get. */
export type Outcome = "served" | "unserved" | "failed";

export abstract class Relay implements BodySink {
  /** No handler is known to have the request. */
  isWaiting = true;
  /** The code with which its TCP connection has failed, if any. */
  error = "";
  protected isFinished = false;
  protected readonly body: RequestBody | null;
  /** While a review holds the response back: what the upstream has done since. */
  #held: (() => void)[] | null = null;

  constructor(
    protected readonly exchange: Exchange,
    protected readonly upstream: Upstream,
    private readonly onFinished: (outcome: Outcome) => void,
  ) {
    this.body = exchange.hasBody ? new RequestBody(exchange, this) : null;
  }

  /** Whether the upstream will say that a handler has the request. */
  abstract readonly isConfirmable: boolean;

  abstract start(): void;
  abstract writeBody(chunk: Buffer): boolean;
  abstract endBody(rawTrailers: readonly string[]): void;
  /** Lets go of the way to the upstream. */
  protected abstract release(outcome: Outcome): void;

  /** The upstream is gone, or has not taken the request in time. */
  fail(text = "the key's owner has not responded, and may have got the request"): void {
    if (this.isFinished) return;
    this.exchange.fail(503, text);
    this.finish("failed");
  }

  protected get isHeld(): boolean {
    return this.#held !== null;
  }

  /** Takes nothing from the upstream until the review is over. */
  protected hold(review: Promise<void>, source: Duplex): void {
    const held: (() => void)[] = (this.#held = []);
    source.pause();
    const release = () => {
      this.#held = null;
      source.resume();
      for (const step of held) if (!this.isFinished) step();
    };
    review.then(release, () =>
      this.fail("the app has responded, but its state or its new key could not be stored"),
    );
  }

  /** Takes a step now, or after the review. */
  protected inOrder(step: () => void): void {
    if (this.#held === null) step();
    else this.#held.push(step);
  }

  protected taken(): void {
    this.isWaiting = false;
    this.body?.commit();
  }

  protected sentBack(): void {
    if (this.isWaiting) this.finish("unserved");
    else this.fail();
  }

  protected finish(outcome: Outcome): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.body?.stop();
    if (this.body !== null && outcome === "unserved") this.exchange.discardBodyAtEnd();
    else if (this.body !== null) this.exchange.request.resume();
    this.release(outcome);
    this.onFinished(outcome);
  }
}
