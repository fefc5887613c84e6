import { ServerConnection } from "../../../src/protocols/smb/connection.js";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { frameOf, Framer } from "../../../src/protocols/smb/wire/frames.js";
import type { SimListener, SimSocket } from "../../simulation/cluster-world/sim-socket.js";
import { SmbTalker } from "../../../src/testing/smb/talker.js";

export * from "../../../src/testing/smb/talker.js";

/** A small SMB client without a socket. */
export class SmbClient extends SmbTalker {
  readonly connection: ServerConnection;
  /** What the server has sent, message by message. */
  readonly messages: Buffer[] = [];

  constructor(server: SmbServer, guid?: Buffer, here = "192.0.2.7") {
    super((message) => void this.connection.receive(message), guid);
    const wire = {
      localAddress: here,
      send: (pieces: readonly Uint8Array[]) => {
        const message = Buffer.concat(pieces);
        this.messages.push(message);
        this.receive(message);
      },
      close: () => this.end(),
    };
    this.connection = new ServerConnection(server, wire, "192.0.2.1");
  }
}

/** A client with a socket, as from the network. */
export async function overSocket(listener: SimListener, user = "anna"): Promise<[SmbTalker, SimSocket]> {
  const framer = new Framer((message) => talker.receive(message));
  const socket = listener.enter({ send: (bytes) => framer.take(bytes), close: () => talker.end() });
  const guid = Buffer.alloc(16, user);
  const talker: SmbTalker = new SmbTalker(
    (message) => void socket.emit("data", Buffer.concat([frameOf([message]), message])),
    guid,
  );
  return [await talker.ready(user), socket];
}
