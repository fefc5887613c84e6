import type { Socket } from "node:net";
import type { FileNode } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { Door, Protocol } from "../api.js";
import { Turns } from "../turns.js";
import type { GuessGuard } from "../../auth/users/guess-guard.js";
import { RefusalLog } from "../../auth/users/refusal-log.js";
import type { Users } from "../../auth/users/users.js";
import { Clients } from "./clients.js";
import { Connection, type Wire } from "./connection.js";
import { LeftOpens } from "./opens.js";
import { SteppingAside } from "./stepping-aside.js";
import { Framer, frameOf } from "./frames.js";

/** What the connections of a node share. */
export interface SmbServer {
  /** Of the node, as clients see it. */
  readonly name: string;
  readonly runtime: Runtime;
  readonly node: FileNode;
  readonly users: Pick<Users, "find">;
  readonly guard: GuessGuard;
  readonly shares: () => readonly v1.IShareRecord[];
  /** Refuses clients that do not encrypt. */
  readonly encrypt: boolean;
  /** The oldest dialect that is accepted; by default SMB 2.0.2. */
  readonly minDialect?: number;
  /** False: SMB2_GLOBAL_CAP_MULTI_CHANNEL is not announced. */
  readonly multichannel?: boolean;
  readonly refusals: RefusalLog;
  readonly guid: Buffer;
  readonly clients: Clients;
  readonly leftOpens: LeftOpens;
  /** The node stops: it takes no new connections, and closes the others gracefully. */
  draining: boolean;
  /** An operator has drained the node, so the virtual IP is about to leave it, or has. */
  readonly isDrained?: () => boolean;
  /** Told when the graceful close of a connection has begun. */
  onClosing?: () => void;
}

/** A client whose machine is gone is noticed after this and a few questions more. */
const KEEP_ALIVE_MS = 10_000;

const GOODBYE_MS = 1_000;
const COPIED_MAX = 16 * 1024;

/** SMB 2 and 3 for Windows, macOS and Linux, above the file node. */
export function smbProtocol(
  parts: Omit<SmbServer, "guid" | "clients" | "leftOpens" | "refusals" | "draining">,
  door: Door,
): Protocol {
  const guid = Buffer.from(parts.runtime.random.bytes(limits.guidBytes));
  const server: SmbServer = {
    ...parts,
    guid,
    clients: new Clients(),
    leftOpens: new LeftOpens(),
    refusals: new RefusalLog(parts.runtime),
    draining: false,
  };
  const links = new Map<Connection, Socket>();
  const closeAll = async () => {
    door.close();
    await Promise.all([...links.keys()].map((connection) => connection.closeGracefully()));
  };
  const drain = () => {
    server.draining = true;
    return closeAll();
  };
  const start = () =>
    door.listen((socket) => {
      if (server.draining || links.size >= limits.smbConnectionsMax) return void socket.destroy();
      const connection = serve(server, socket);
      links.set(connection, socket);
      socket.once("close", () => {
        links.delete(connection);
        connection.end();
      });
    });
  const aside = new SteppingAside(parts.runtime, {
    shut: closeAll,
    open: async () => (server.draining ? undefined : start()),
  });
  server.onClosing = () => {
    if (!server.draining && parts.isDrained?.()) aside.begin();
  };
  return {
    name: "smb",
    start,
    needsAddress: () => [...links.keys()].some(({ isClosing, isEnded }) => isClosing && !isEnded),
    prepareStop: () => void drain(),
    drain,
    close() {
      for (const connection of links.keys()) connection.end();
    },
  };
}

/** Serves one client until its socket closes. */
function serve(server: SmbServer, socket: Socket): Connection {
  const wire: Wire = {
    here: socket.localAddress ?? "",
    unsent: () => socket.writableLength,
    send(message: readonly Uint8Array[]) {
      const head = frameOf(message);
      // One write is cheaper than a few, up to where copying costs more.
      if (head.readUInt32BE() <= COPIED_MAX) return void socket.write(Buffer.concat([head, ...message]));
      socket.cork();
      for (const piece of [head, ...message]) socket.write(piece);
      socket.uncork();
    },
    // Responses that were given still go out, if the client reads them. After a graceful close it closes its side first: a request
    // that meets a closed socket resets the connection, and that discards responses in transit.
    close() {
      socket.end(() => (connection.isClosing ? socket.resume() : socket.destroy()));
      server.runtime.scheduler.after(GOODBYE_MS, () => socket.destroy());
    },
  };
  const connection = new Connection(server, wire, socket.remoteAddress ?? "");
  // A client that sends faster than it is served, or does not read, waits.
  const flow = () => {
    if (connection.isEnded) return;
    if (connection.load > limits.smbBytesUnderWayMax || socket.writableNeedDrain || turns.isWaiting)
      socket.pause();
    else socket.resume();
  };
  const turns = new Turns<Buffer>(server.runtime.scheduler, flow, (message) => {
    const before = connection.requests;
    void connection.receive(message).then(flow);
    return connection.requests - before;
  });
  const framer = new Framer((message) => turns.take(message));
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  socket.on("drain", () => {
    connection.room.next();
    flow();
  });
  socket.on("error", () => {});
  socket.on("data", (chunk: Buffer) => {
    if (!connection.isReading) return;
    try {
      framer.take(chunk);
    } catch (thrown) {
      connection.abort(thrown);
    }
    flow();
  });
  return connection;
}
