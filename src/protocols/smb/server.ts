import type { Socket } from "node:net";
import { RejectionLog } from "../../auth/users/rejection-log.js";
import { readInto } from "../../runtime/read-into.js";
import { limits } from "../../wire/limits.js";
import { doneWith } from "../../wire/piece.js";
import { type Listener, localAddressOf, type Protocol } from "../api.js";
import { ListenPause } from "../listen-pause.js";
import { requestsFor, Turns } from "../turns.js";
import { ServerConnection } from "./connection.js";
import { Clients, DisconnectedOpens, type SmbServer, type Transport } from "./model.js";
import { framed, frameOf, Framer } from "./wire/frames.js";
import { lengthOf } from "./wire/layout.js";

/** TCP keepalive probes begin after this much silence. */
const KEEP_ALIVE_MS = 10_000;

const LINGER_MS = 1_000;
const COPIED_MAX = 16 * 1024;

/** SMB 2 and 3 for Windows, macOS and Linux, above the file node. */
export function smbProtocol(
  parts: Omit<SmbServer, "guid" | "clients" | "disconnectedOpens" | "rejections" | "draining">,
  listener: Listener,
): Protocol {
  const guid = Buffer.from(parts.runtime.random.bytes(limits.guidBytes));
  const server: SmbServer = {
    ...parts,
    guid,
    clients: new Clients(),
    disconnectedOpens: new DisconnectedOpens(),
    rejections: new RejectionLog(parts.runtime),
    draining: false,
  };
  const sockets = new Map<ServerConnection, Socket>();
  const closeAll = async () => {
    listener.close();
    await Promise.all([...sockets.keys()].map((connection) => connection.closeGracefully()));
  };
  const endAll = () => {
    for (const connection of sockets.keys()) connection.end();
  };
  const drain = () => {
    server.draining = true;
    return closeAll();
  };
  const start = () =>
    listener.listen((socket) => {
      if (server.draining || sockets.size >= limits.smbConnectionsMax) return void socket.destroy();
      const connection = serve(server, socket);
      sockets.set(connection, socket);
      socket.once("close", () => {
        sockets.delete(connection);
        connection.end();
      });
    });
  const pause = new ListenPause("SMB", parts.runtime, {
    shut: closeAll,
    open: async () => (server.draining ? undefined : start()),
  });
  server.onClosing = () => {
    if (!server.draining && parts.isDrained?.()) pause.begin();
  };
  return {
    name: "smb",
    start,
    needsAddress: () => [...sockets.keys()].some(({ isClosing, isEnded }) => isClosing && !isEnded),
    async release(address) {
      const leaving = [...sockets].filter(([, socket]) => localAddressOf(socket) === address);
      await Promise.all(leaving.map(([connection]) => connection.closeGracefully()));
    },
    prepareStop: () => void drain(),
    drain,
    abandon: endAll,
    close: endAll,
  };
}

/** Serves one client until its socket closes. */
function serve(server: SmbServer, socket: Socket): ServerConnection {
  const transport: Transport = {
    localAddress: socket.localAddress ?? "",
    unsent: () => socket.writableLength,
    send(message: readonly Uint8Array[]) {
      // One write is cheaper than a few, up to where copying costs more.
      if (lengthOf(message) <= COPIED_MAX) return void socket.write(framed(message));
      socket.cork();
      for (const piece of [frameOf(message), ...message])
        socket.write(
          piece,
          piece.length < limits.pieceBytesMax ? undefined : (error) => error ?? doneWith(piece),
        );
      socket.uncork();
    },
    // Responses that were given still go out, if the client reads them. After a graceful close it closes its side first: a request
    // that meets a closed socket resets the connection, and that discards responses in transit.
    close() {
      socket.end(() => (connection.isClosing ? socket.resume() : socket.destroy()));
      server.runtime.scheduler.after(LINGER_MS, () => socket.destroy());
    },
  };
  const connection = new ServerConnection(server, transport, socket.remoteAddress ?? "");
  // A client that sends faster than it is served, or does not read, waits.
  const flow = () => {
    if (connection.isEnded) return;
    if (connection.load > limits.smbBytesUnderWayMax || socket.writableNeedDrain || turns.isWaiting)
      socket.pause();
    else socket.resume();
  };
  const turns = new Turns<Buffer>(server.runtime.scheduler, flow, (message) => {
    const before = connection.requestCount;
    void connection.receive(message, flow);
    return connection.requestCount - before + requestsFor(message.length);
  });
  const framer = new Framer((message) => turns.take(message));
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  socket.on("drain", () => {
    connection.backpressure.next();
    flow();
  });
  socket.on("error", () => {});
  const take = (chunk: Buffer) => {
    if (!connection.isReading) return;
    try {
      framer.take(chunk);
    } catch (thrown) {
      connection.abort(thrown);
    }
    flow();
  };
  readInto(socket, { rest: () => framer.rest(), take });
  return connection;
}
