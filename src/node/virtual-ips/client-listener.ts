import type { Socket } from "node:net";
import { type Listener, localAddressOf } from "../../protocols/api.js";
import { Listeners } from "../../rpc/listeners.js";
import { isUnspecified, parseAddress } from "../../wire/address.js";

/** Where the clients of a protocol connect. It can refuse them at one of the host's addresses, and serve them at the others. */
export class ClientListener implements Listener {
  private readonly bound = new Map<string, Listeners>();
  /** With the address that each has reached. */
  private readonly sockets = new Map<Socket, string>();
  private onConnection: ((socket: Socket) => void) | null = null;
  private hosts: readonly string[] | null = null;
  private refuses = false;
  private binding: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly address: string,
    readonly protocol: string,
  ) {}

  listen(onConnection: (socket: Socket) => void): Promise<void> {
    this.onConnection = onConnection;
    return this.rebind();
  }

  close(): void {
    this.onConnection = null;
    this.unbindUnwanted();
  }

  /** Listens at these addresses in place of the wildcard address, and with null at that again. Connections stay. */
  restrictTo(hosts: readonly string[] | null): Promise<void> {
    this.hosts = hosts;
    return this.rebind();
  }

  /** Refuses new connections at all addresses, or accepts them again. */
  refuse(refuses: boolean): Promise<void> {
    this.refuses = refuses;
    return this.rebind();
  }

  connectionsTo(host: string): Socket[] {
    return [...this.sockets].flatMap(([socket, reached]) => (reached === host ? [socket] : []));
  }

  private wanted(): string[] {
    if (this.onConnection === null || this.refuses) return [];
    const parsed = parseAddress(this.address);
    if (this.hosts === null || parsed === null || !isUnspecified(parsed.host)) return [this.address];
    return this.hosts.map((host) => `${host}:${parsed.port}`);
  }

  private rebind(): Promise<void> {
    const done = this.binding.then(async () => {
      this.unbindUnwanted();
      for (const address of this.wanted().filter((each) => !this.bound.has(each))) {
        const listeners = new Listeners(this.protocol);
        await listeners
          .listen(address, (socket) => this.accept(socket))
          .catch((error: unknown) => {
            // keepalived may have taken one of the host's addresses away since they were listed.
            if (address === this.address) throw error;
          });
        this.bound.set(address, listeners);
        // It may have been closed meanwhile.
        this.unbindUnwanted();
      }
    });
    this.binding = Promise.allSettled([done]);
    return done;
  }

  private unbindUnwanted(): void {
    const wanted = this.wanted();
    for (const [address, listeners] of this.bound) {
      if (wanted.includes(address)) continue;
      listeners.close();
      this.bound.delete(address);
    }
  }

  private accept(socket: Socket): void {
    if (this.onConnection === null) return void socket.destroy();
    this.sockets.set(socket, localAddressOf(socket));
    socket.once("close", () => this.sockets.delete(socket));
    this.onConnection(socket);
  }
}
