import type { Connection } from "./connection.js";
import type { Open } from "./opens.js";

/** A client over all of its connections to this node: its leases belong to it and not to a connection. */
export interface Client {
  /** The oldest first. */
  readonly connections: Connection[];
  /** Its leases and oplocks by their keys. */
  readonly leases: Map<string, Lease>;
  /** Creates under way by the lease that they ask for. */
  readonly creating: Map<string, Creating>;
  /** When it last got a handle back; null: never. */
  reclaimedMs: number | null;
}

/** A break as a client was told of it. */
interface Told {
  readonly epoch: number;
  readonly by: Connection;
  /** Its answer is waited for. */
  readonly asked: boolean;
}

export interface Lease {
  readonly opens: Set<Open>;
  /** The break that the client was told of last: each of its sessions brings the same notice. */
  told: Told | null;
}

interface Creating {
  count: number;
  /** The client does not know this lease yet. */
  readonly isNew: boolean;
  /** Waits until the last of them is answered. */
  readonly held: (() => void)[];
}

/** The clients that are connected to this node, by the guids that they give themselves. */
export class Clients {
  private readonly byGuid = new Map<string, Client>();

  join(connection: Connection, guid: Buffer): Client {
    const name = guid.toString("hex");
    const client: Client = this.byGuid.get(name) ?? {
      connections: [],
      leases: new Map(),
      creating: new Map(),
      reclaimedMs: null,
    };
    this.byGuid.set(name, client);
    client.connections.push(connection);
    return client;
  }

  leave(connection: Connection): void {
    const { client, terms } = connection;
    const at = client?.connections.indexOf(connection) ?? -1;
    if (at < 0) return;
    client?.connections.splice(at, 1);
    if (client?.connections.length === 0) this.byGuid.delete(terms.clientGuid.toString("hex"));
  }
}
