// The server's abstract data model (MS-SMB2 3.3.1), as far as one node keeps it. Its parts refer to each other, so they share a file.
// What has to survive a failover (handles, locks, leases) is in the replicated state, behind `SmbServer.node`.

import type { Login, SecurityContext } from "../../auth/mechanism.js";
import type { DomainMechanisms } from "../../auth/mechanisms.js";
import type { GuessGuard } from "../../auth/users/guess-guard.js";
import type { RejectionLog } from "../../auth/users/rejection-log.js";
import type { Users } from "../../auth/users/users.js";
import type { FileNode } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { v1 } from "../../wire/index.js";
import type { Caller } from "../caller.js";
import type { Backpressure } from "./backpressure.js";
import type { Credits } from "./credits.js";
import type { Cipher, Encryption } from "./crypto/encryption.js";
import { NO_HASH } from "./crypto/keys.js";
import { AES_CMAC, type Signer } from "./crypto/signing.js";
import type { Pipe } from "./rpc/pipe.js";
import type { StickyWriteTime } from "./sticky-write-time.js";
import type { Watch } from "./watch.js";
import type { OfflineFiles } from "./wire/messages.js";

/** What the connections of a node share (3.3.1.5). */
export interface SmbServer {
  /** The node's name, as clients see it. */
  readonly name: string;
  readonly runtime: Runtime;
  readonly node: FileNode;
  readonly users: Pick<Users, "find">;
  readonly guard: GuessGuard;
  readonly domain?: DomainMechanisms | undefined;
  readonly shares: () => readonly v1.IShareRecord[];
  /** Rejects clients that do not encrypt. */
  readonly encrypt: boolean;
  /** The oldest dialect that is accepted; by default SMB 2.0.2. */
  readonly minDialect?: number;
  /** False: SMB2_GLOBAL_CAP_MULTI_CHANNEL is not announced. */
  readonly multichannel?: boolean;
  /** The host's interfaces that the server listens on. Never rejects. Absent: none is known. */
  readonly interfaces?: () => Promise<readonly NetworkInterface[]>;
  /** Absent, or undefined for a share: "none". */
  readonly offlineFilesOf?: (share: string) => OfflineFiles | undefined;
  readonly rejections: RejectionLog;
  readonly guid: Buffer;
  readonly clients: Clients;
  readonly disconnectedOpens: DisconnectedOpens;
  /** The node is stopping: it accepts no connections, and closes the existing ones gracefully. */
  draining: boolean;
  /** An operator has drained the node, so the virtual IP is about to leave it, or has. */
  readonly isDrained?: () => boolean;
  /** Whether a leader confirms its majority by that time. Never rejects. */
  readonly hasQuorum?: (deadlineMs: number) => Promise<boolean>;
  /** Called when the graceful close of a connection has begun. */
  onClosing?: () => void;
}

export interface NetworkInterface {
  readonly index: number;
  /** Null: it is not known, as for most virtual interfaces. */
  readonly bitsPerSecond: bigint | null;
  /** Receive-side scaling: it spreads connections over several queues. */
  readonly hasRss: boolean;
  /** In the kernel's order, without link-local ones. */
  readonly addresses: readonly string[];
}

/** A socket, or an array in tests. */
export interface Transport {
  /** The local address that the client has connected to. */
  readonly localAddress?: string;
  /** Bytes that the client has not read yet. */
  unsent?(): number;
  send(message: readonly Uint8Array[]): void;
  close(): void;
}

/** The negotiated parameters of a connection. */
export interface Negotiated {
  readonly dialect: number;
  readonly clientGuid: Buffer;
  /** The client's NEGOTIATE request, for FSCTL_VALIDATE_NEGOTIATE_INFO; null: it negotiated in SMB 1. */
  readonly offer: {
    readonly ClientGuid: Buffer;
    readonly SecurityMode: number;
    readonly Capabilities: number;
    readonly Dialects: readonly number[];
  } | null;
  readonly serverCapabilities: number;
  readonly signingAlgorithm: number;
  readonly cipher: Cipher | null;
  readonly supportsPersistentHandles: boolean;
  /** SMB 3.1.1: the keys depend on the preauthentication integrity hash. */
  readonly hasPreauthIntegrity: boolean;
  preauthHash: Buffer;
}

export const NOT_NEGOTIATED: Negotiated = {
  dialect: 0,
  clientGuid: Buffer.alloc(16),
  offer: null,
  serverCapabilities: 0,
  signingAlgorithm: AES_CMAC,
  cipher: null,
  supportsPersistentHandles: false,
  hasPreauthIntegrity: false,
  preauthHash: NO_HASH,
};

/** 3.3.1.7. Implemented in connection.ts. */
export interface Connection {
  readonly server: SmbServer;
  readonly transport: Transport;
  /** The client's. */
  readonly address: string;
  negotiated: Negotiated;
  /** Null before NEGOTIATE. */
  client: Client | null;
  readonly sessions: Map<bigint, Session>;
  /** The SESSION_SETUP exchanges in flight, by SessionId. */
  readonly setups: Map<bigint, SessionSetup>;
  readonly credits: Credits;
  readonly backpressure: Backpressure;
  /** The named pipes that were opened on it; some may be closed by now. */
  pipes: readonly Open[];
  /** False once a graceful close accepts no more requests. */
  readonly isReading: boolean;
  readonly isEnded: boolean;
  /** Rate-limited: an unauthenticated client can cause these lines. */
  logRejection(reason: string, details?: { user?: string; message?: string }): void;
  send(message: readonly Uint8Array[]): void;
  inFlight(): readonly RequestInFlight[];
  /** Sends an oplock or lease break notification. */
  notify(notification: Buffer, sessionId?: bigint): void;
  /** Removes a session that has ended, and cancels its requests. */
  forget(session: Session): void;
  /** Disconnects once every request that has arrived has its response. */
  closeGracefully(): Promise<void>;
  /** Disconnects. Durable and persistent handles wait for their client (3.3.7.1). */
  end(): void;
}

/** What others know of a request that has no final response yet (request.ts). */
export interface RequestInFlight {
  readonly header: { readonly Command: number };
  readonly isAsync: boolean;
  onResponse: ((response: readonly Uint8Array[]) => void) | null;
}

/** An authentication that takes more than one SESSION_SETUP. */
export interface SessionSetup {
  /** Session binding: it adds a channel to an existing session. */
  readonly isBinding: boolean;
  preauthHash: Buffer;
  readonly context: SecurityContext;
}

/** 3.3.1.8. With multichannel it has several connections, all to this node. Implemented in session.ts. */
export interface Session {
  readonly id: bigint;
  /** Its oldest channel, which gets the break notifications. */
  readonly connection: Connection;
  readonly client: Client;
  readonly trees: Map<number, Tree>;
  lastTreeId: number;
  readonly opens: Opens;
  /** Null until it is authenticated. */
  readonly user: Login | null;
  /** Its Kerberos ticket has expired. It keeps its opens until the client authenticates again. */
  readonly isExpired: boolean;
  encryption: Encryption | null;
  /** Calls the file node as this session. */
  readonly caller: Caller;
  readonly hasMaxChannels: boolean;
  /** Opens the user's session at the file node. Rejects with its HoldfastError. */
  open(user: Login, workstation: string, previousSessionId: number): Promise<void>;
  /** The same user has authenticated again, perhaps with a later expiry and other groups. */
  reauthenticate(user: Login): void;
  /** Each channel has a signing key of its own. A connection that is still binding uses the session's. */
  signerOf(connection: Connection): Signer | null;
  addChannel(connection: Connection, signer: Signer): void;
  /** The session ends with its last channel. */
  removeChannel(connection: Connection): void;
  noteEcho(): void;
  /** Its connections stay open. */
  end(): void;
}

/** A tree connect (3.3.1.9). */
export interface Tree {
  readonly id: number;
  /** Null: IPC$. */
  readonly share: v1.IShareRecord | null;
  /** By the user's current permissions. */
  readonly maximalAccess: number;
}

/** Where an enumeration of a directory stands. */
export interface Cursor {
  readonly pattern: string;
  /** The last name that was examined. */
  after: string;
  /** `ListRequest.listing`, under which the file node keeps the directory's names. */
  listing: number;
  /** How many of "." and "..", which come first, were examined. */
  dots: number;
  /** It has returned an entry. */
  begun: boolean;
  ended: boolean;
}

/** An open file, directory or named pipe (3.3.1.10). */
export interface Open {
  readonly session: Session;
  /** The SMB2_FILEID. */
  readonly id: Buffer;
  readonly tree: Tree;
  readonly handle: v1.IHandleId;
  readonly pipe: Pipe | null;
  /** Set if it has no handle: its compound is a replay, and the first run has deleted or renamed the file in this way. */
  readonly gone: v1.INameChangeRecord | null;
  /** A durable or persistent handle from an earlier connection. */
  readonly isReconnected: boolean;
  readonly directory: boolean;
  readonly grantedAccess: number;
  readonly kind: v1.HandleKind;
  /** Of its lease or oplock, in hex; empty: it has none. */
  readonly leaseKey: string;
  readonly leaseVersion: number;
  cursor: Cursor | null;
  /** The last QUERY_DIRECTORY. They run one at a time, and CLOSE waits for them. */
  listed: Promise<unknown> | null;
  /** As FileModeInformation reports it. */
  mode: number;
  /** CurrentByteOffset. */
  position: bigint;
  /** Null: its writes update LastWriteTime. */
  stickyWriteTime: StickyWriteTime | null;
  /** SET_INFO has accepted a delete, and so told the client that a directory was empty. */
  hasDisposition: boolean;
  /** Set by the first CHANGE_NOTIFY. */
  watch: Watch | null;
}

/** A lease (3.3.1.12), or an oplock. */
export interface Lease {
  readonly opens: Set<Open>;
  /** The last break notification that was sent. Each session of the client gets the same notice from the file node. */
  notified: { readonly epoch: number; readonly on: Connection; readonly ackRequired: boolean } | null;
}

/** The creates in flight that request one lease. */
interface CreatesInFlight {
  count: number;
  /** The client does not know this lease yet. */
  readonly isNew: boolean;
  /** Break notifications that wait for the last response. */
  readonly deferred: (() => void)[];
}

/** All connections of one ClientGuid to this node. Leases belong to it, not to a connection (3.3.1.11). */
export interface Client {
  /** The oldest first. */
  readonly connections: Connection[];
  /** By lease key, like `creating`. */
  readonly leases: Map<string, Lease>;
  readonly creating: Map<string, CreatesInFlight>;
  /** When it last reconnected a persistent handle; null: never. */
  reclaimedMs: number | null;
}

/** The clients that are connected to this node, by ClientGuid. */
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
    const { client, negotiated } = connection;
    const at = client?.connections.indexOf(connection) ?? -1;
    if (at < 0) return;
    client?.connections.splice(at, 1);
    if (client?.connections.length === 0) this.byGuid.delete(negotiated.clientGuid.toString("hex"));
  }
}

/** Session.OpenTable, by FileId. */
export class Opens {
  private readonly byId = new Map<string, Open>();

  /** `leases` is the client's table, which all its sessions share. */
  constructor(private readonly leases: Map<string, Lease>) {}

  get size(): number {
    return this.byId.size;
  }

  get(id: Buffer): Open | undefined {
    return this.byId.get(id.toString("latin1"));
  }

  add(open: Open): void {
    this.byId.set(open.id.toString("latin1"), open);
    if (open.leaseKey === "") return;
    const lease = this.leases.get(open.leaseKey) ?? { opens: new Set(), notified: null };
    this.leases.set(open.leaseKey, lease);
    lease.opens.add(open);
  }

  remove(open: Open): void {
    this.byId.delete(open.id.toString("latin1"));
    const lease = this.leases.get(open.leaseKey);
    if (lease?.opens.delete(open) && lease.opens.size === 0) this.leases.delete(open.leaseKey);
    open.watch?.close();
    open.watch = null;
  }

  [Symbol.iterator](): IterableIterator<Open> {
    return this.byId.values();
  }
}

const DISCONNECTED_MAX = 1_000;

type LocalState = Pick<Open, "position" | "stickyWriteTime">;

/** The unreplicated state of durable and persistent handles that wait for a reconnect. */
export class DisconnectedOpens {
  private readonly byHandle = new BoundedMap<string, LocalState>(DISCONNECTED_MAX);

  keep({ id, position, stickyWriteTime }: Open): void {
    if (position === 0n && stickyWriteTime === null) return;
    this.byHandle.set(persistentOf(id).toString("latin1"), { position, stickyWriteTime });
  }

  take(id: Buffer): LocalState | undefined {
    const name = persistentOf(id).toString("latin1");
    const state = this.byHandle.get(name);
    this.byHandle.delete(name);
    return state;
  }
}

const HALF = 8;

/** The SMB2_FILEID (MS-SMB2 2.2.14.1) of a handle: the first half of its persistent id, and its volatile id. */
export function fileIdOf({ persistent, volatile }: v1.IHandleId): Buffer {
  const id = Buffer.alloc(2 * HALF);
  id.set((persistent ?? new Uint8Array(HALF)).subarray(0, HALF));
  id.writeBigUInt64LE(BigInt(volatile ?? 0), HALF);
  return id;
}

/** A handle's persistent id from FileId.Persistent; its second half is zero. */
export function persistentOf(fileId: Uint8Array): Buffer {
  const id = Buffer.alloc(2 * HALF);
  id.set(fileId.subarray(0, HALF));
  return id;
}
