import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { parseAddress } from "../wire/address.js";
import { limits } from "../wire/limits.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";

/** A name may have addresses that this host lacks, as where IPv6 is off. */
const NOT_HERE = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT"]);

/**
 * After a failover all clients of a node connect at once. Beyond the backlog the kernel drops their SYN, and
 * they wait a second or more. `net.core.somaxconn` caps it.
 */
const BACKLOG = limits.smbConnectionsMax;

/** Listens on one port of all addresses that a host name has here, and knows every connection that came that way. */
export class Listeners {
  private readonly servers: Server[] = [];
  private readonly sockets = new Set<Socket>();

  /** `what` they are for, for the error message if an address cannot be bound. */
  constructor(private readonly what: string) {}

  /**
   * Returns the port. Rejects with NodeExitError when it is taken, or when this host has none of the
   * addresses.
   */
  listen(address: string, onConnection: (socket: Socket) => void): Promise<number> {
    return this.open(address, onConnection).catch((error: NodeJS.ErrnoException) => {
      throw addressError(this.what, address, error);
    });
  }

  private async open(address: string, onConnection: (socket: Socket) => void): Promise<number> {
    const parsed = parseAddress(address);
    if (parsed === null) throw new Error("it is not of the form host:port");
    let { port } = parsed;
    let missing: unknown;
    for (const { address: host } of await lookup(parsed.host, { all: true })) {
      const server = createServer((socket) => {
        this.sockets.add(socket);
        socket.once("close", () => this.sockets.delete(socket));
        onConnection(socket);
      });
      server.listen({ host: hostToBind(host), port, backlog: BACKLOG });
      try {
        await once(server, "listening");
      } catch (error) {
        if (!NOT_HERE.has((error as NodeJS.ErrnoException).code ?? "")) throw error;
        missing = error;
        continue;
      }
      // A caller that was not accepted retries.
      server.on("error", () => undefined);
      this.servers.push(server);
      ({ port } = server.address() as AddressInfo);
    }
    if (this.servers.length === 0) throw missing;
    return port;
  }

  /** Accepts no new connections; existing ones continue. */
  close(): void {
    for (const server of this.servers) server.close();
  }

  /** Destroys the remaining connections. */
  destroyConnections(): void {
    for (const socket of this.sockets) socket.destroy();
  }
}

/** The one line for an address that cannot be listened on. */
export function addressError(what: string, address: string, error: NodeJS.ErrnoException): NodeExitError {
  const text = `${error.code ?? ""} ${error.message}`;
  const why = text.includes("EADDRINUSE")
    ? "the port is taken"
    : text.includes("EADDRNOTAVAIL")
      ? "this host does not have that address"
      : text.includes("EACCES")
        ? "this user may not listen there (below 1024 that takes CAP_NET_BIND_SERVICE)"
        : error.message;
  return new NodeExitError(
    NODE_EXIT.addressInUse,
    `cannot listen for ${what} on ${address}: ${why}`,
    "stop what uses it, or choose other ports (--base-port, or listen in the configuration)",
    error,
  );
}

/** `::` stands for all addresses. Without a host Node.js binds that, or `0.0.0.0` where the kernel has no IPv6. */
export const hostToBind = (host: string) => (host === "::" ? undefined : host);
