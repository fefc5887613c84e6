import type { Duplex } from "node:stream";
import type { Scheduler, Timer } from "../../../../runtime/api.js";
import { Frame, FrameReader, FrameWriter } from "./frames.js";
import { LinkSocket } from "./link-socket.js";

const TICK_MS = 250;
const PING_MS = 1_000;
const GREETING_MS = 10_000;

/** What one end of a link hears. */
export interface LinkEvents {
  onHello(text: string): void;
  /** Only the owner's end has this. */
  onOpen?(socket: LinkSocket, facts: string): void;
  onRetire?(): void;
  onTick(): void;
  onClosed(): void;
}

/** Carries all connections from one server to a peer, over one stream. */
export class Link {
  /** Counted in ticks, so that a pause of this process is not taken for the other end's. */
  silentMs = 0;
  isClosed = false;
  readonly #sockets = new Map<number, LinkSocket>();
  readonly #frames: FrameWriter;
  #silentMsMax = GREETING_MS;
  #stage: "new" | "greeted" | "trusted" = "new";
  #lastId = 0;
  #timer: Timer;

  constructor(
    private readonly carrier: Duplex,
    private readonly scheduler: Scheduler,
    private readonly events: LinkEvents,
  ) {
    this.#frames = new FrameWriter(carrier, scheduler);
    const reader = new FrameReader((type, id, value, payload) => this.#receive(type, id, value, payload));
    const destroy = () => this.destroy();
    carrier.on("error", destroy).on("end", destroy).on("close", destroy);
    carrier.on("data", (chunk: Buffer) => {
      if (this.#stage === "trusted") this.silentMs = 0;
      if (!reader.read(chunk)) this.destroy();
    });
    this.#timer = scheduler.after(TICK_MS, this.#tick);
  }

  hello(text: string): void {
    this.#frames.payload(Frame.HELLO, 0, Buffer.from(text));
  }

  /** The other end has shown who it is. After a silence of twice its lease, it is down or cannot be reached. */
  trust(leaseMs: number): void {
    this.#stage = "trusted";
    this.#silentMsMax = 2 * Math.max(leaseMs, PING_MS);
    this.silentMs = 0;
  }

  open(facts: string): LinkSocket {
    do this.#lastId = (this.#lastId + 1) >>> 0;
    while (this.#sockets.has(this.#lastId));
    this.#frames.payload(Frame.OPEN, this.#lastId, Buffer.from(facts));
    return this.#add(this.#lastId, false);
  }

  retire(): void {
    if (this.#stage === "trusted") this.#frames.signal(Frame.RETIRE, 0, 0);
    else this.destroy();
  }

  /** Resolves when all that was written has left this process, or never will. */
  flushed(): Promise<void> {
    this.#frames.flush();
    return new Promise((resolve) =>
      this.carrier.writable ? this.carrier.write("", () => resolve()) : resolve(),
    );
  }

  destroy(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#timer.cancel();
    this.#frames.flush();
    this.carrier.destroy();
    // A connection that has ended in order still has bytes for its reader.
    for (const socket of this.#sockets.values())
      if (socket.hasEnded) socket.receive(Frame.CLOSE, socket.delivered ?? -1, Buffer.alloc(0));
      else socket.destroy();
    this.events.onClosed();
  }

  #add(id: number, isAtOwner: boolean): LinkSocket {
    const socket = new LinkSocket(this.#frames, id, isAtOwner, () => this.#sockets.delete(id));
    this.#sockets.set(id, socket);
    return socket;
  }

  #receive(type: number, id: number, value: number, payload: Buffer): void {
    if (this.isClosed) return;
    if (this.#stage !== "trusted") {
      if (type !== Frame.HELLO || this.#stage !== "new") return this.destroy();
      this.#stage = "greeted";
      return this.events.onHello(payload.toString());
    }
    if (type === Frame.OPEN) this.events.onOpen?.(this.#add(id, true), payload.toString());
    else if (type === Frame.PING) this.#frames.signal(Frame.PONG, 0, 0);
    else if (type === Frame.RETIRE) this.events.onRetire?.();
    else if (type !== Frame.PONG) this.#sockets.get(id)?.receive(type, value, payload);
  }

  readonly #tick = (): void => {
    this.silentMs += TICK_MS;
    this.#timer = this.scheduler.after(TICK_MS, this.#tick);
    if (this.#stage === "trusted" && this.silentMs % PING_MS === 0) this.#frames.signal(Frame.PING, 0, 0);
    for (const socket of this.#sockets.values()) socket.tick(TICK_MS);
    this.events.onTick();
    if (this.silentMs > this.#silentMsMax) this.destroy();
  };
}
