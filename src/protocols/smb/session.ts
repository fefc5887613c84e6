import type { FileChannel } from "../../filenode/api.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { Caller } from "../caller.js";
import { type LoggedIn, sealLogin } from "../../auth/users/logins.js";
import type { User } from "../../auth/users/users.js";
import { onLeaseBreak } from "./breaks.js";
import type { Client } from "./clients.js";
import type { Connection } from "./connection.js";
import { Opens, persistentOf } from "./opens.js";
import type { Seals } from "./sealing.js";
import type { Sign } from "./signing.js";
import type { Tree } from "./trees.js";

/** A client's session: who it is, its keys, and what it has open. It has one connection, or several to this node. */
export class Session {
  readonly trees = new Map<number, Tree>();
  readonly opens: Opens;
  lastTree = 0;
  /** Null until the logon, like the seals. */
  user: User | null = null;
  seals: Seals | null = null;
  /** The oldest first. */
  private connections: readonly Connection[];
  /** Each connection has its own key. */
  private readonly signs = new WeakMap<Connection, Sign>();
  private firstSign: Sign | null = null;
  private closed = false;
  /** It has taken the place of a previous session. */
  private hasReturned = false;
  private channel: FileChannel | null = null;
  private patient: Caller | null = null;

  constructor(
    /** The one that notices go to: the oldest that lives. */
    public connection: Connection,
    readonly id: bigint,
  ) {
    this.connections = [connection];
    this.opens = new Opens(this.client.leases);
  }

  /** How what goes over a connection is signed. One that is about to join uses the key of the first. */
  signOf(connection: Connection): Sign | null {
    return this.signs.get(connection) ?? this.firstSign;
  }

  /** The user has proved on this connection who it is. */
  join(connection: Connection, sign: Sign): void {
    this.firstSign ??= sign;
    this.signs.set(connection, sign);
    if (!this.connections.includes(connection)) this.connections = [...this.connections, connection];
    connection.sessions.set(this.id, this);
  }

  get isFull(): boolean {
    return this.connections.length >= limits.smbChannelsMax;
  }

  get client(): Client {
    const { client } = this.connection;
    if (client === null) throw new Error("a session before the negotiation");
    return client;
  }

  /** Asks the file node. */
  get caller(): Caller {
    if (this.patient === null) throw new Error("nobody has logged on");
    return this.patient;
  }

  /** Opens this user's session at the file node. Rejects with its HoldfastError. */
  async open(user: LoggedIn, workstation: string, previousSessionId: number): Promise<void> {
    const { server, address, terms } = this.connection;
    const login = (resumeToken: Uint8Array) => sealLogin(user, resumeToken);
    // After its logon a client may name any session of its own.
    const peer = { principal: user.principal, address, protocol: "smb", previousOfPrincipal: true, login };
    this.channel = server.node.connect(peer, ({ notice }) => {
      if (notice) this.onNotice(notice);
    });
    this.patient = new Caller(this.channel, server.runtime, (error) => {
      server.runtime.log.info(
        { address, user: user.name, error: error.message },
        "SMB client has to come back",
      );
      this.hangUp();
    });
    const open: v1.IOpenSessionRequest = {
      clientGuid: terms.clientGuid,
      clientName: workstation === "" ? address : `${workstation} (${address})`,
      // It is never resumed: clients open another one, and take up its handles there.
      timeoutMs: 1,
      protocolVersion: 1,
      sessionId: Number(this.id),
      previousSessionId,
      oneAddress: true,
      closesOrphans: true,
    };
    await this.patient.call({ attach: { open } });
    this.hasReturned = previousSessionId !== 0;
    this.user = user;
  }

  /** An echo is all that an idle client sends: the file node learns from it which handles of before are forgotten. */
  noteEcho(): void {
    if (this.hasReturned) void this.channel?.call({ ping: {} });
  }

  private onNotice(notice: v1.INotice): void {
    if (notice.leaseBreak) onLeaseBreak(this, notice.leaseBreak);
    if (notice.handleClosed) this.forget(persistentOf(notice.handleClosed));
    if (notice.closing) void this.closing();
    // Requests that arrive once the session is frozen could not be answered here.
    if (notice.moveSoon) for (const connection of this.connections) void connection.closeGracefully();
    // The client knows one address: it reconnects there, and reclaims its handles from wherever they have gone.
    if (notice.moveTo || notice.handleMoved) this.hangUp();
  }

  // Another one has taken its place, or its login was revoked: the client is told at its next request. Where the node
  // cannot serve anybody it has to go elsewhere.
  private async closing(): Promise<void> {
    const { server, address } = this.connection;
    if (server.draining) return;
    this.end();
    const probe = server.node.connect({ principal: this.user?.principal ?? "", address }, () => {});
    const { error } = await probe.call({ ping: {} });
    probe.close();
    if (error) this.hangUp();
  }

  private hangUp(): void {
    for (const connection of this.connections) connection.end();
  }

  private forget(persistent: Buffer): void {
    for (const open of this.opens) if (persistentOf(open.id).equals(persistent)) this.opens.remove(open);
  }

  /** A connection is gone. The session goes with the last one. */
  leave(connection: Connection): void {
    const left = this.connections.filter((each) => each !== connection);
    const [oldest] = left;
    if (oldest === undefined) return this.end();
    // What was asked for on it goes on: the client asks for its answer on another one.
    this.connections = left;
    this.connection = oldest;
  }

  /** The session is over; its connections stay. */
  end(): void {
    this.close();
    for (const connection of this.connections) connection.forget(this);
  }

  // Plain handles close; what outlives a connection waits for its client.
  private close(): void {
    if (this.closed) return;
    this.closed = true;
    for (const open of this.opens) {
      this.connection.server.leftOpens.keep(open);
      this.opens.remove(open);
    }
    this.channel?.close();
  }
}
