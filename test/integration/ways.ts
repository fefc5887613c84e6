import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

/** One address in front of nodes. It gives each connection to the next of them, as a Service of Kubernetes does. */
export class Way {
  dials = 0;
  #isCut = false;
  readonly #sockets = new Set<Socket>();
  readonly #silent = new WeakSet<Socket>();
  readonly #server: Server;

  private constructor(ports: readonly number[]) {
    this.#server = createServer((near) => {
      const far = connect(ports[this.dials++ % ports.length] ?? 0, "127.0.0.1");
      this.#pass(near, far);
      this.#pass(far, near);
    }).listen(0, "127.0.0.1");
  }

  /** `nodes`: addresses on loopback. */
  static async to(nodes: readonly string[]): Promise<Way> {
    const way = new Way(nodes.map((node) => Number(node.split(":")[1])));
    await once(way.#server, "listening");
    return way;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** On the connections so far, nothing passes and nothing is closed, as when their host has died. */
  silence(): void {
    for (const socket of this.#sockets) this.#silent.add(socket);
  }

  /** The same for all connections to come. */
  cut(): void {
    this.#isCut = true;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #pass(from: Socket, to: Socket): void {
    const isSilent = () => this.#isCut || this.#silent.has(from);
    this.#sockets.add(from);
    from.on("data", (data) => isSilent() || to.write(data)).on("error", () => {});
    from.on("close", () => isSilent() || to.destroy());
  }
}
