import { absentDomainUser, type Identity } from "../../auth/identity.js";
import { identityOfLogin, type Login } from "../../auth/mechanism.js";
import type { FileChannel, FileNode } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { FILE_PROTOCOL_VERSION } from "../../wire/file-protocol.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { Caller } from "../caller.js";
import { loginRecord } from "../../auth/users/logins.js";

/** A session of this adapter at the file node. */
export interface DavSession {
  readonly id: number;
  /** Of the login whose work it does. */
  readonly key: string;
  readonly caller: Caller;
  readonly channel: FileChannel;
  /** As the file node sees the client. */
  readonly peer: { readonly principal: string; identity: Identity | undefined };
  /** On the monotonic clock. */
  usedMs: number;
}

/** The user that a session is for. */
export interface Client {
  readonly principal: string;
  readonly address: string;
  /** Where the client has connected, if that is one of several virtual IPs. */
  readonly virtualIp?: string;
  /** Absent: the node itself acts for the user. */
  readonly user?: Login;
  /** Without `user`: the principal is a local user's, even if it has the form of a domain user's. */
  readonly isLocal?: boolean;
}

/** Each password and token has its own session, so that its locks end with it and no others. */
function keyOf({ principal, user, virtualIp = "" }: Client): string {
  return `${virtualIp}:${user?.name ?? ""}:${user?.credential ?? ""}:${principal}`;
}

/** How the client name of each session of this adapter begins. Locks on record are recognised by it. */
export const CLIENT_NAME = "webdav ";

const nameEnding = ({ virtualIp }: Client): string => (virtualIp === undefined ? "" : ` at ${virtualIp}`);

/** Whether a session was opened at the virtual IP that this client uses. */
export function isAtAddressOf(client: Client, { clientName }: v1.ISessionRecord): boolean {
  return client.virtualIp !== undefined && clientName?.endsWith(nameEnding(client)) === true;
}

/** Of one slot under one connection. Its next owner begins above all that were. */
const CALLS_MAX = 2 ** 32;
/** Handles that come with their session; more are taken up one by one. */
const HANDLES_AT_ONCE = 64;

/** One session for each login and virtual IP with work here, and those that hold locks and were inherited from other nodes. */
export class Sessions {
  private readonly working = new Map<string, DavSession>();
  private readonly opening = new Map<string, Promise<DavSession>>();
  private readonly open = new Map<number, DavSession>();

  constructor(
    private readonly node: FileNode,
    private readonly runtime: Runtime,
  ) {}

  /** The session for what a person does here; opened at the first request. Throws what the file node says. */
  async of(client: Client, evenIfCordoned = false): Promise<DavSession> {
    const key = keyOf(client);
    const known = this.working.get(key) ?? this.opening.get(key);
    if (known !== undefined) return known;
    const opening = this.openFor(client, evenIfCordoned).finally(() => this.opening.delete(key));
    this.opening.set(key, opening);
    return opening;
  }

  /** The session with this number, if it is here. */
  at(id: number): DavSession | undefined {
    return this.open.get(id);
  }

  /** A lock's session outlasts the ticket that opened it, and its node: it acts with the groups of the latest request. */
  useFor({ id, peer }: DavSession, { user }: Client): void {
    if (user?.principal !== peer.principal) return;
    const before = peer.identity;
    peer.identity = identityOfLogin(user);
    if (before?.sids.join() !== peer.identity?.sids.join()) this.node.identityChanged(id);
  }

  has(client: Client): boolean {
    return this.working.has(keyOf(client));
  }

  all(): Iterable<DavSession> {
    return this.open.values();
  }

  /** Takes a session up that another node served, with its handles: until then they keep everybody off their files. */
  async takeUp(session: v1.ISessionRecord, handles: readonly v1.IHandleRecord[]): Promise<void> {
    const id = session.id ?? 0;
    if (this.open.has(id)) return;
    const context: v1.ICallContext = {
      sessionId: id,
      clientGuid: session.clientGuid ?? null,
      resumeToken: session.resumeToken ?? null,
      protocolVersion: FILE_PROTOCOL_VERSION,
    };
    const reconnects = handles.map(
      ({ id: handleId, createGuid, path }): v1.IReconnectRequest => ({
        handleId: handleId ?? null,
        createGuid: createGuid ?? null,
        path: path ?? "",
        persistent: true,
      }),
    );
    const client = { principal: session.principal ?? "", address: "", isLocal: !!session.login };
    const first = reconnects.slice(0, HANDLES_AT_ONCE);
    const reconnected: v1.IFileResponse[] = [];
    const taken = await this.attach(client, { resume: { context }, reconnects: first }, reconnected);
    await Promise.all(
      reconnects
        .slice(reconnected.length)
        .map((reconnect) => taken.caller.call({ reconnect }, { once: true }).catch(() => undefined)),
    );
  }

  /** Ends a session that is not needed. */
  async end(session: DavSession): Promise<void> {
    this.forget(session);
    await session.caller.call({ closeSession: {} }).catch(() => undefined);
    session.channel.close();
  }

  /** Lets go of all, as if the clients had gone. */
  close(): void {
    for (const session of [...this.open.values()]) this.lose(session);
  }

  private async openFor(client: Client, oneAddress: boolean): Promise<DavSession> {
    const session = await this.attach(client, {
      open: {
        clientGuid: this.runtime.random.bytes(limits.guidBytes),
        clientName: CLIENT_NAME + client.address + nameEnding(client),
        // Its locks shall outlast whatever keeps nodes from taking them up.
        timeoutMs: limits.sessionTimeoutMsMax,
        protocolVersion: FILE_PROTOCOL_VERSION,
        oneAddress,
      },
    });
    if (this.open.has(session.id)) this.working.set(session.key, session);
    return session;
  }

  private async attach(
    client: Client,
    attach: v1.IAttachRequest,
    reconnected: v1.IFileResponse[] = [],
  ): Promise<DavSession> {
    let session: DavSession | null = null;
    let over = false;
    const { principal, address, user, isLocal } = client;
    const peer = {
      principal,
      address,
      isFrontEnd: true,
      identity: user || isLocal ? identityOfLogin(user) : absentDomainUser(principal),
      ...(user && user.by !== "domain"
        ? { login: (resumeToken: Uint8Array) => loginRecord(user, resumeToken) }
        : {}),
    };
    const channel = this.node.connect(peer, ({ notice }) => {
      if (!notice?.closing && !notice?.moveTo) return;
      over = true;
      if (session !== null) this.lose(session);
    });
    const { error, session: info } = await channel.call({ id: 0, attach });
    if (error || !info || over) {
      channel.close();
      throw HoldfastError.fromDetail(
        error ?? { code: ErrorCode.STOPPING, message: "the session ended immediately" },
      );
    }
    reconnected.push(...(info.reconnected ?? []));
    const { runtime } = this;
    const opened: DavSession = {
      id: info.sessionId ?? 0,
      key: keyOf(client),
      channel,
      peer,
      caller: new Caller(channel, runtime, () => this.lose(opened), (info.connection ?? 0) * CALLS_MAX),
      usedMs: runtime.clock.monotonicMs(),
    };
    session = opened;
    this.open.set(opened.id, opened);
    return opened;
  }

  private lose(session: DavSession): void {
    this.forget(session);
    session.channel.close();
  }

  private forget(session: DavSession): void {
    this.open.delete(session.id);
    if (this.working.get(session.key) === session) this.working.delete(session.key);
  }
}
