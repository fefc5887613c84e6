import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { LinkSocket } from "../link/link-socket.js";
import type { Upstream } from "./relay.js";

/** What the relay that uses a connection hears. */
export interface ConnectionUser {
  onData(chunk: Buffer): void;
  onDrain(): void;
  onSignal(type: number): void;
  onUpstreamEnd(): void;
  onClientEnd(): void;
  onClientGone(): void;
}

/** One connection to an upstream. It keeps its listeners from one request to the next. */
export class Http1Connection {
  user: ConnectionUser | null = null;
  #isConnected: boolean;
  #writtenBefore = 0;

  constructor(
    readonly upstream: Upstream,
    readonly socket: Duplex,
  ) {
    this.#isConnected = socket instanceof LinkSocket;
    if (socket instanceof LinkSocket) socket.onSignal = (type) => this.user?.onSignal(type);
    else socket.on("timeout", () => this.user ?? socket.destroy());
    const onEnd = () => (this.user ? this.user.onUpstreamEnd() : socket.destroy());
    socket.on("end", onEnd).on("close", onEnd);
    socket.on("data", (chunk: Buffer) => (this.user ? this.user.onData(chunk) : socket.destroy()));
    socket.on("drain", () => this.user?.onDrain());
    socket.on("connect", () => (this.#isConnected = true)).on("error", () => {});
  }

  use(user: ConnectionUser): this {
    this.user = user;
    if (this.socket instanceof LinkSocket) this.#writtenBefore = this.socket.bytesWritten >>> 0;
    return this;
  }

  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** The connection has closed before any byte of the present request arrived. */
  get hasMissedRequest(): boolean {
    return this.socket instanceof LinkSocket
      ? this.socket.delivered === this.#writtenBefore
      : !this.#isConnected;
  }

  /** The owner's program has ended the connection, as it would have ended the client's. */
  get isEndedByProgram(): boolean {
    return this.socket instanceof LinkSocket && (this.socket.hasEnded || this.socket.delivered !== null);
  }
}

const ofClients = new WeakMap<Duplex, ClientConnections>();

/** The connections that stand for one of a client. They end with it. */
export class ClientConnections {
  #all: Http1Connection[] = [];

  static of(client: Duplex): ClientConnections {
    return ofClients.get(client) ?? new ClientConnections(client);
  }

  private constructor(private readonly client: Duplex) {
    ofClients.set(client, this);
    client.on("close", () => {
      for (const { user, socket } of this.#all)
        if (user) user.onClientGone();
        else socket.destroy();
    });
    client.prependListener("end", () => this.#onHalfClose());
  }

  take(upstream: Upstream, user: ConnectionUser): Http1Connection {
    for (const each of this.#all)
      if (each.upstream === upstream && each.user === null && each.socket.writable) return each.use(user);
    const connection = new Http1Connection(upstream, upstream.open(this.client as Socket, false));
    this.#all = [...this.#all.filter(({ socket }) => !socket.destroyed), connection];
    return connection.use(user);
  }

  /**
   * Node's server ends a connection as soon as its client has. Then a response that the owner gives at once would be lost only here.
   * So the owner's server gets the half-close instead, and decides.
   */
  #onHalfClose(): void {
    const users = this.#all.flatMap(({ user, upstream }) => (user && upstream.kind === "link" ? [user] : []));
    if (users.length === 0) return;
    this.client.allowHalfOpen = true;
    this.client.end = () => this.client;
    process.nextTick(() => {
      Reflect.deleteProperty(this.client, "end");
      for (const user of users) user.onClientEnd();
    });
  }
}
