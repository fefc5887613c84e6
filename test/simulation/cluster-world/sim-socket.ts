import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { Listener } from "../../../src/protocols/api.js";

/** One direction of a connection, to the process at its end. */
export interface Link {
  readonly send: (bytes: Buffer) => void;
  readonly close: () => void;
}

/** What servers use of a socket, on a simulated connection; the link there takes all at once. */
export class SimSocket extends EventEmitter {
  readonly remoteAddress = "192.0.2.1";
  readonly remotePort = 700;
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  /** The server takes nothing for now. */
  isPaused = false;
  destroyed = false;

  constructor(private readonly client: Link) {
    super();
  }

  write(bytes: Uint8Array, written?: () => void): boolean {
    this.client.send(Buffer.from(bytes));
    if (written) queueMicrotask(written);
    return true;
  }

  end(ended: () => void): void {
    ended();
    // The server only half-closes, and a client would close its side at that.
    if (!this.destroyed) this.destroy();
  }

  destroy(): void {
    this.destroyed = true;
    this.client.close();
    this.emit("close");
  }

  resetAndDestroy(): void {
    this.destroy();
  }

  cork(): void {}
  uncork(): void {}
  pause(): void {
    this.isPaused = true;
  }
  resume(): void {
    this.isPaused = false;
  }
  setNoDelay(): void {}
  setKeepAlive(): void {}
}

const refuse = (socket: Socket): void => void socket.destroy();

/** Where a server takes the clients of simulated connections. */
export class SimListener implements Listener {
  private onConnection: (socket: Socket) => void = refuse;

  async listen(onConnection: (socket: Socket) => void): Promise<void> {
    this.onConnection = onConnection;
  }

  close(): void {
    this.onConnection = refuse;
  }

  /** A client comes. What it sends are `data` events of its socket, as for the server. */
  enter(client: Link): SimSocket {
    const socket = new SimSocket(client);
    this.onConnection(socket as unknown as Socket);
    return socket;
  }

  /** The same for a client that has only bytes to send. */
  link(client: Link): Link {
    const socket = this.enter(client);
    return {
      send: (bytes) => void (socket.destroyed || socket.emit("data", bytes)),
      close: () => void socket.emit("close"),
    };
  }
}
