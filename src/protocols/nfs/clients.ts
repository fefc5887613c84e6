import { BoundedMap } from "../../runtime/bounded-map.js";
import { limits } from "../../wire/limits.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { Host } from "./account.js";
import { NfsClient } from "./client.js";
import { type Connection, type NfsParts, Unanswered } from "./model.js";
import { RecentFiles } from "./recent-files.js";
import { NfsError } from "./wire/status.js";

/** What an EXCHANGE_ID leaves until its CREATE_SESSION. */
interface Proposal {
  readonly host: Host;
  readonly connection: Connection;
  /** Committed before the response to the EXCHANGE_ID was sent. */
  readonly revision: number;
  readonly untilMs: number;
}

/** The clients that this node serves. An id counts together with its address, which decides the principals. */
export class Clients {
  /** The files whose delegations have met a conflict. */
  readonly contended: RecentFiles;
  private readonly served = new Map<string, NfsClient>();
  /** Those whose sessions are being resumed or opened. */
  private readonly arriving = new Map<string, Promise<unknown>>();
  /** The oldest first. A client whose proposal is gone begins again. */
  private readonly unconfirmed = new BoundedMap<string, Proposal>(limits.nfsClientsMax);

  constructor(
    private readonly parts: NfsParts,
    private readonly onDropped: () => void,
  ) {
    this.contended = new RecentFiles(parts.runtime.clock, limits.nfsContendedMs);
  }

  /** It replaces the proposal of the host's former boot. An address that makes too many displaces only its own. */
  propose(connection: Connection, clientId: bigint, host: Host): void {
    const { address } = connection;
    const nowMs = this.parts.runtime.clock.monotonicMs();
    const own: string[] = [];
    for (const [key, other] of this.unconfirmed) {
      const isOwn = other.connection.address === address;
      if (other.untilMs < nowMs || (isOwn && sameBytes(other.host.guid, host.guid)))
        this.unconfirmed.delete(key);
      else if (isOwn) own.push(key);
    }
    if (own.length >= limits.nfsClientsPerAddressMax) this.unconfirmed.delete(own[0] as string);
    const proposal = {
      host,
      connection,
      revision: this.parts.revision(),
      untilMs: nowMs + limits.nfsLeaseMs,
    };
    this.unconfirmed.set(keyOf(connection, clientId), proposal);
  }

  /** False: there is no such proposal. */
  withdraw(connection: Connection, clientId: bigint): boolean {
    return this.unconfirmed.delete(keyOf(connection, clientId));
  }

  /** The boots of a host that this node serves. */
  ofHost(guid: Uint8Array): NfsClient[] {
    return [...this.served.values()].filter(({ host }) => sameBytes(host?.guid, guid));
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
      const proposal = this.unconfirmed.get(key);
      const isProposed = proposal !== undefined && proposal.untilMs >= this.parts.runtime.clock.monotonicMs();
      if (await client.resume(principals())) return true;
      if (!isProposed) return false;
      this.checkLimits(connection);
      for (const former of this.ofHost(proposal.host.guid)) former.unbind(connection);
      // An EXCHANGE_ID on another connection may itself have come late.
      const aliveAt = proposal.connection === connection ? proposal.revision : connection.revision;
      await client.open(proposal.host, principals(), aliveAt);
      this.unconfirmed.delete(key);
      return true;
    });
  }

  dropAll(): void {
    for (const client of this.served.values()) client.drop();
  }

  /** Only for new clients: those of a node that has failed are all taken. The one that asks is counted already. */
  private checkLimits({ address }: Connection): void {
    const ofAddress = [...this.served.values()].filter((client) => client.address === address);
    if (this.served.size > limits.nfsClientsMax || ofAddress.length > limits.nfsClientsPerAddressMax)
      throw new NfsError("NOSPC");
  }

  private arrive(
    connection: Connection,
    clientId: bigint,
    attach: (client: NfsClient) => Promise<boolean>,
  ): Promise<NfsClient | null> {
    const key = keyOf(connection, clientId);
    const arriving = this.arriving.get(key);
    if (arriving) return arriving.then(() => this.arrive(connection, clientId, attach));
    if (connection.isEnded) return Promise.reject(new Unanswered("the client has left the connection"));
    return (
      this.served.get(key)?.heardOn(connection) ??
      this.attach(key, connection, clientId, attach).then((client) => client && client.heardOn(connection))
    );
  }

  private attach(
    key: string,
    connection: Connection,
    clientId: bigint,
    attach: (client: NfsClient) => Promise<boolean>,
  ): Promise<NfsClient | null> {
    const client = new NfsClient(this.parts, clientId, connection, this.contended, () => {
      this.served.delete(key);
      if (!this.arriving.has(key)) this.onDropped();
    });
    this.served.set(key, client);
    const attached = (async () => {
      let exists = false;
      client.lease.hold();
      try {
        exists = await attach(client);
        return exists ? client : null;
      } finally {
        client.lease.renew();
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
