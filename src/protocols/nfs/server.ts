import type { Socket } from "node:net";
import { RejectionLog } from "../../auth/users/rejection-log.js";
import { readInto } from "../../runtime/read-into.js";
import { every } from "../../runtime/wait.js";
import { limits } from "../../wire/limits.js";
import { ipOf } from "../../wire/networks.js";
import { doneWith } from "../../wire/piece.js";
import { type Listener, localAddressOf, type Protocol } from "../api.js";
import { ListenPause } from "../listen-pause.js";
import { AcceptFloor } from "./accept-floor.js";
import { Clients } from "./clients.js";
import type { NfsServer } from "./compound.js";
import { ServerConnection, type Transport } from "./connection.js";
import { Listings } from "./listings.js";
import type { NfsParts } from "./model.js";
import { MountFailures } from "./mount-failures.js";
import { Paths } from "./paths.js";
import { UnreadResponses } from "./responses.js";
import { Turns } from "./turns.js";
import { recordFramer } from "./wire/rpc.js";

/** TCP keepalive probes begin after this much silence. */
const KEEP_ALIVE_MS = 10_000;
/** A client that changes nodes twice within this time has to connect once more. */
const RAISE_FLOOR_MS = 200;
const IPPORT_RESERVED = 1024;

/** `onDropped`: a client's session has left this node. */
export function nfsServer(parts: NfsParts, onDropped = () => {}): NfsServer {
  return {
    ...parts,
    clients: new Clients(parts, onDropped),
    paths: new Paths(),
    listings: new Listings(parts.runtime),
    turns: new Turns(parts.runtime.scheduler),
    unread: new UnreadResponses(),
    mountFailures: new MountFailures(parts.runtime),
    rejections: new RejectionLog(parts.runtime),
  };
}

/** NFS 4.1 above the file node. Its sessions are exactly-once across nodes, so a connection may be reset at any time. */
export function nfsProtocol(parts: NfsParts, listener: Listener): Protocol {
  const { scheduler } = parts.runtime;
  const connections = new Set<ServerConnection>();
  /** From addresses without an export. They are told so, which makes `mount` fail with a reason. */
  const strangers = new Set<ServerConnection>();
  const floor = new AcceptFloor(scheduler, () => parts.revision());
  let isStopping = false;
  let stopRaising = () => {};
  const resetAll = () => {
    for (const connection of connections) connection.reset();
  };
  const shut = async () => {
    listener.close();
    resetAll();
  };
  const listen = () =>
    listener.listen((socket) => {
      const revision = floor.accept();
      if (isStopping || connections.size >= limits.nfsConnectionsMax) return void socket.destroy();
      const connection = serve(server, socket, revision);
      connections.add(connection);
      if (!connection.exports.exist()) strangers.add(connection);
      socket.once("close", () => {
        connections.delete(connection);
        strangers.delete(connection);
        connection.reset();
        floor.raise();
      });
      const ofAddress = [...connections].filter(({ address }) => address === connection.address);
      const isOneStrangerTooMany = strangers.size > limits.nfsStrangersMax && strangers.has(connection);
      if (isOneStrangerTooMany || ofAddress.length > limits.nfsConnectionsPerAddressMax) connection.reset();
    });
  const pause = new ListenPause("NFS", parts.runtime, {
    shut,
    open: async () => (isStopping ? undefined : listen()),
  });
  const server = nfsServer(parts, () => {
    if (!isStopping && parts.isDrained?.()) pause.begin();
  });
  const drain = () => {
    isStopping = true;
    stopRaising();
    return shut();
  };
  const abandon = () => {
    server.clients.dropAll();
    resetAll();
  };
  return {
    name: "nfs",
    start() {
      floor.raise();
      stopRaising = every(scheduler, RAISE_FLOOR_MS, () => floor.raise());
      return listen();
    },
    abandon,
    prepareStop: () => void drain(),
    drain,
    close() {
      void drain();
      abandon();
    },
  };
}

/** Serves one client until its socket closes. */
function serve(server: NfsServer, socket: Socket, revision: number): ServerConnection {
  const transport: Transport = {
    localAddress: localAddressOf(socket),
    send(pieces, onSent) {
      if (pieces.length > 1) socket.cork();
      for (const piece of pieces)
        socket.write(piece, (error) => {
          if (!error) doneWith(piece);
          if (piece === pieces.at(-1)) onSent();
        });
      if (pieces.length > 1) socket.uncork();
    },
    setReading: (reads) => void (reads ? socket.resume() : socket.pause()),
    reset: () =>
      void (socket.writableEnded || socket.destroyed ? socket.destroy() : socket.resetAndDestroy()),
  };
  const address = ipOf(socket.remoteAddress ?? "").replace(/^::ffff:(?=.*\.)/i, "");
  const isPrivileged = (socket.remotePort ?? Infinity) < IPPORT_RESERVED;
  const connection = new ServerConnection(server, transport, address, revision, isPrivileged);
  const framer = recordFramer((record) => connection.receive(record));
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  socket.on("error", () => {});
  const take = (chunk: Buffer) => {
    try {
      if (!connection.isEnded) framer.take(chunk);
    } catch (thrown) {
      connection.abort(thrown);
    }
  };
  readInto(socket, { rest: () => framer.rest(), take });
  return connection;
}
