import { identityOfLogin, type Login } from "../../auth/mechanism.js";
import { loginRecord } from "../../auth/users/logins.js";
import type { Identity } from "../../auth/identity.js";
import type { FileChannel } from "../../filenode/api.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { Caller } from "../caller.js";
import type { Encryption } from "./crypto/encryption.js";
import type { Signer } from "./crypto/signing.js";
import { onLeaseBreak } from "./leases.js";
import { type Client, type Connection, Opens, persistentOf, type Session, type Tree } from "./model.js";
import { SmbError } from "./wire/errors.js";
import { STATUS_USER_SESSION_DELETED } from "./wire/status.js";

/** Ties an SMB session to a session at the file node, and acts on the notices that come from there. */
export class ServerSession implements Session {
  readonly trees = new Map<number, Tree>();
  readonly opens: Opens;
  lastTreeId = 0;
  user: Login | null = null;
  encryption: Encryption | null = null;
  /** The oldest first. */
  private connections: readonly Connection[];
  private readonly signers = new WeakMap<Connection, Signer>();
  private firstSigner: Signer | null = null;
  private closed = false;
  /** It has named a PreviousSessionId. */
  private hasReconnected = false;
  /** The part of the file node's PeerInfo that a reauthentication changes. */
  private readonly peer: { identity: Identity | undefined } = { identity: undefined };
  private channel: FileChannel | null = null;
  private openCaller: Caller | null = null;

  constructor(
    public connection: Connection,
    readonly id: bigint,
  ) {
    this.connections = [connection];
    this.opens = new Opens(this.client.leases);
  }

  signerOf(connection: Connection): Signer | null {
    return this.signers.get(connection) ?? this.firstSigner;
  }

  addChannel(connection: Connection, signer: Signer): void {
    this.firstSigner ??= signer;
    this.signers.set(connection, signer);
    if (!this.connections.includes(connection)) this.connections = [...this.connections, connection];
    connection.sessions.set(this.id, this);
  }

  get hasMaxChannels(): boolean {
    return this.connections.length >= limits.smbChannelsMax;
  }

  get client(): Client {
    const { client } = this.connection;
    if (client === null) throw new Error("a session before the negotiation");
    return client;
  }

  get caller(): Caller {
    if (this.openCaller === null) throw new Error("the session is not authenticated");
    return this.openCaller;
  }

  get isExpired(): boolean {
    return (
      this.user?.by === "domain" && this.user.expiresMs <= this.connection.server.runtime.clock.monotonicMs()
    );
  }

  reauthenticate(user: Login): void {
    this.user = user;
    this.peer.identity = identityOfLogin(user);
    this.connection.server.node.identityChanged(Number(this.id));
  }

  async open(user: Login, workstation: string, previousSessionId: number): Promise<void> {
    const { server, address, negotiated } = this.connection;
    // While this authentication waited, the session may have ended, or a concurrent one may have opened it.
    if (this.closed || this.channel !== null) throw new SmbError(STATUS_USER_SESSION_DELETED);
    const peer = Object.assign(this.peer, {
      principal: user.principal,
      identity: identityOfLogin(user),
      address,
      protocol: "smb",
      isFrontEnd: true,
      loginName: user.name,
      // An authenticated client may name any session of the same user as its previous one.
      previousOfPrincipal: true,
      ...(user.by === "domain" ? {} : { login: (resumeToken: Uint8Array) => loginRecord(user, resumeToken) }),
    });
    const host = workstation === "" ? address : `${workstation} (${address})`;
    this.channel = server.node.connect(peer, ({ notice }) => {
      if (notice) this.onNotice(notice);
    });
    this.openCaller = new Caller(this.channel, server.runtime, (error) => {
      server.runtime.log.info(
        { address, user: user.name, error: error.message },
        "SMB client has to come back",
      );
      this.disconnect();
    });
    const open: v1.IOpenSessionRequest = {
      clientGuid: negotiated.clientGuid,
      // A domain user's principal is a SID, which tells an operator little.
      clientName: user.by === "domain" ? `${user.name} at ${host}` : host,
      // SMB sessions are not resumed: clients open a new one, and reconnect their handles in it.
      timeoutMs: 1,
      protocolVersion: 1,
      sessionId: Number(this.id),
      previousSessionId,
      oneAddress: true,
      closesOrphans: true,
    };
    await this.openCaller.call({ attach: { open } });
    this.hasReconnected = previousSessionId !== 0;
    this.user = user;
  }

  /** An idle client sends only echoes. From them the file node learns that it will not reconnect its remaining handles. */
  noteEcho(): void {
    if (this.hasReconnected) void this.channel?.call({ ping: {} });
  }

  private onNotice(notice: v1.INotice): void {
    if (notice.leaseBreak) onLeaseBreak(this, notice.leaseBreak);
    if (notice.handleClosed) this.forget(persistentOf(notice.handleClosed));
    if (notice.closing) void this.closing();
    // Requests that arrive once the session is frozen could not be answered here.
    if (notice.moveSoon) for (const connection of this.connections) void connection.closeGracefully();
    // The client knows one address: it reconnects there, and reclaims its handles from wherever they have gone.
    if (notice.moveTo || notice.handleMoved) this.disconnect();
  }

  // The session was replaced or its login revoked, which the client learns from its next request; or the node cannot serve at all.
  private async closing(): Promise<void> {
    const { server, address } = this.connection;
    if (server.draining) return;
    this.end();
    const probe = server.node.connect({ principal: this.user?.principal ?? "", address }, () => {});
    const { error } = await probe.call({ ping: {} });
    probe.close();
    if (error) this.disconnect();
  }

  private disconnect(): void {
    for (const connection of this.connections) connection.end();
  }

  private forget(persistent: Buffer): void {
    for (const open of this.opens) if (persistentOf(open.id).equals(persistent)) this.opens.remove(open);
  }

  removeChannel(connection: Connection): void {
    const left = this.connections.filter((each) => each !== connection);
    const [oldest] = left;
    if (oldest === undefined) return this.end();
    // Its requests in flight continue: the client replays them on another channel.
    this.connections = left;
    this.connection = oldest;
  }

  end(): void {
    this.close();
    for (const connection of this.connections) connection.forget(this);
  }

  // Non-durable handles close; the others wait for a reconnect.
  private close(): void {
    if (this.closed) return;
    this.closed = true;
    for (const open of this.opens) {
      this.connection.server.disconnectedOpens.keep(open);
      this.opens.remove(open);
    }
    this.channel?.close();
  }
}
