import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { PORTS } from "../lab/addresses.js";

/** Passes SMB connections on to a node, and loses one response. */
export class LossyRelay {
  /** Once this is true, the connection breaks in place of the next response. Null again from then on. */
  loseWhen: (() => boolean) | null = null;
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (client) => this.#relay(client));

  private constructor(private readonly node: string) {}

  static async listen(address: string, node: string): Promise<LossyRelay> {
    const relay = new LossyRelay(node);
    await once(relay.#server.listen(PORTS.smb, address), "listening");
    return relay;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #relay(client: Socket): void {
    const node = connect({ host: this.node, port: PORTS.smb, noDelay: true });
    const end = () => [client, node].map((socket) => socket.destroy());
    for (const socket of [client, node]) this.#sockets.add(socket.on("error", end).on("close", end));
    client.pipe(node);
    node.on("data", (bytes) => {
      if (!this.loseWhen?.()) return void client.write(bytes);
      this.loseWhen = null;
      end();
    });
  }
}
