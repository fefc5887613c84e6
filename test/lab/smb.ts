import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { SmbTalker } from "../../src/testing/smb/talker.js";
import { PORTS } from "./addresses.js";

/** The test SMB client over TCP, framed as in MS-SMB2 2.1. */
export class TcpSmbClient extends SmbTalker {
  private constructor(
    readonly socket: Socket,
    guid: Buffer,
  ) {
    super((message) => {
      const length = Buffer.alloc(4);
      length.writeUInt32BE(message.length);
      socket.write(Buffer.concat([length, message]));
    }, guid);
    let rest = Buffer.alloc(0);
    socket.on("data", (bytes) => {
      rest = Buffer.concat([rest, bytes]);
      while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE(0)) {
        const end = 4 + rest.readUInt32BE(0);
        this.receive(rest.subarray(4, end));
        rest = rest.subarray(end);
      }
    });
    socket.on("error", () => {}).once("close", () => this.end());
  }

  /** Connects, and has not negotiated yet. To reclaim handles, pass the `guid` of the client that opened them. */
  static async connect(
    address: string,
    guid: Buffer = randomBytes(16),
    timeoutMs = 5_000,
  ): Promise<TcpSmbClient> {
    const socket = connect({ host: address, port: PORTS.smb, noDelay: true });
    try {
      await once(socket, "connect", { signal: AbortSignal.timeout(timeoutMs) });
    } catch (error) {
      socket.destroy();
      throw error;
    }
    return new TcpSmbClient(socket, guid);
  }
}
