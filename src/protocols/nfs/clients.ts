import { keepLast } from "../../runtime/keep-last.js";
import { limits } from "../../wire/limits.js";
import type { Host } from "./account.js";
import { NfsClient } from "./client.js";
import { type Connection, type NfsParts, Unanswered } from "./model.js";
import { NfsError } from "./wire/status.js";

/** The clients that this node serves. An id counts together with its address, which decides the principals. */
export class Clients {
  private readonly served = new Map<string, NfsClient>();
  /** Those whose sessions are being resumed or opened. */
  private readonly arriving = new Map<string, Promise<unknown>>();
  /** Between EXCHANGE_ID and CREATE_SESSION. A client whose record is gone begins again. */
  private readonly unconfirmed = new Map<string, Host>();

  constructor(
    private readonly parts: NfsParts,
    private readonly onDropped: () => void,
  ) {}

  propose(connection: Connection, clientId: bigint, host: Host): void {
    this.unconfirmed.set(keyOf(connection, clientId), host);
    keepLast(this.unconfirmed, limits.nfsClientsMax);
  }

  /** Brings a client to this node, and renews its lease. Null only if the cluster does not have it. */
  find(
    connection: Connection,
    clientId: bigint,
    principals: () => readonly string[],
  ): Promise<NfsClient | null> {
    return this.arrive(connection, clientId, (client) => client.resume(principals()));
  }

  /** The same, or a new one from its EXCHANGE_ID. */
  confirm(
    connection: Connection,
    clientId: bigint,
    principals: () => readonly string[],
  ): Promise<NfsClient | null> {
    return this.arrive(connection, clientId, async (client) => {
      const key = keyOf(connection, clientId);
      if (await client.resume(principals())) return true;
      const host = this.unconfirmed.get(key);
      if (host === undefined) return false;
      if (this.served.size > limits.nfsClientsMax) throw new NfsError("NOSPC");
      await client.open(host, principals());
      this.unconfirmed.delete(key);
      return true;
    });
  }

  dropAll(): void {
    for (const client of this.served.values()) client.drop();
  }

  private async arrive(
    connection: Connection,
    clientId: bigint,
    attach: (client: NfsClient) => Promise<boolean>,
  ): Promise<NfsClient | null> {
    const key = keyOf(connection, clientId);
    while (this.arriving.has(key)) await this.arriving.get(key);
    if (connection.isEnded) throw new Unanswered("the client has left the connection");
    const client = this.served.get(key) ?? (await this.attach(key, connection, clientId, attach));
    await client?.heardOn(connection);
    return client;
  }

  private attach(
    key: string,
    connection: Connection,
    clientId: bigint,
    attach: (client: NfsClient) => Promise<boolean>,
  ): Promise<NfsClient | null> {
    const client = new NfsClient(this.parts, clientId, connection, () => {
      this.served.delete(key);
      if (!this.arriving.has(key)) this.onDropped();
    });
    this.served.set(key, client);
    const attached = (async () => {
      let exists = false;
      try {
        exists = await attach(client);
        return exists ? client : null;
      } finally {
        if (!exists) client.drop();
        this.arriving.delete(key);
      }
    })();
    this.arriving.set(key, Promise.allSettled([attached]));
    return attached;
  }
}

function keyOf({ address }: Connection, clientId: bigint): string {
  return `${clientId} ${address}`;
}
