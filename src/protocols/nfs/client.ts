import type { Timer } from "../../runtime/api.js";
import { limits } from "../../wire/limits.js";
import { Account, type Host } from "./account.js";
import type { SessionId } from "./ids.js";
import { type Connection, type NfsParts, Unanswered } from "./model.js";
import { Slot } from "./slots.js";
import { NfsError } from "./wire/status.js";

/** A client has one session at a time. Without slots, it is destroyed. */
interface Session {
  readonly id: SessionId;
  readonly slots: readonly Slot[];
}

/**
 * A client id that this node serves. Its opens and locks are in the log; what is here is dropped when any of its sessions leaves,
 * and rebuilt at the node that it asks next.
 */
export class NfsClient {
  /** Blocking locks that wait in the queue. */
  waitingLocks = 0;
  isDropped = false;
  private host: Host | null = null;
  private session: Session | null = null;
  private readonly accounts = new Map<string, Promise<Account>>();
  private readonly attached = new Set<Account>();
  private readonly connections = new Map<Connection, Promise<unknown>>();
  private readonly address: string;
  private heardMs: number;
  private timer: Timer;

  constructor(
    private readonly parts: NfsParts,
    readonly clientId: bigint,
    /** It opens or resumes the sessions. A connection from before it may carry requests that the client has repeated since. */
    private readonly first: Connection,
    private readonly onDropped: () => void,
  ) {
    this.address = first.address;
    this.heardMs = parts.runtime.clock.monotonicMs();
    this.timer = this.expireLater();
  }

  /** Brings its sessions to this node. False: the cluster has none. */
  async resume(principals: readonly string[]): Promise<boolean> {
    for (const principal of principals) {
      const account = this.newAccount(principal);
      if (await account.resume(this.first.revision)) {
        this.accounts.set(principal, Promise.resolve(account));
        this.host = account.host;
      } else {
        account.release();
        this.attached.delete(account);
      }
    }
    return this.accounts.size > 0;
  }

  /** Opens its sessions, which ends those of the host's former boot. */
  async open(host: Host, principals: readonly string[]): Promise<void> {
    this.host = host;
    for (const principal of principals) await this.account(principal);
    this.parts.runtime.log.info({ address: this.address, client: host.name }, "NFS client connected");
  }

  /** A share that was exported later may name a further principal. */
  account(principal: string): Promise<Account> {
    let account = this.accounts.get(principal);
    if (account === undefined) {
      account = this.openAccount(principal);
      this.accounts.set(principal, account);
      account.catch(() => this.accounts.delete(principal));
    }
    return account;
  }

  /** Renews the lease. Throws Unanswered unless this node serves the client, and the connection is not one that it has left. */
  async heardOn(connection: Connection): Promise<void> {
    this.heardMs = this.parts.runtime.clock.monotonicMs();
    if (connection.isEnded || connection.revision < this.first.revision)
      throw new Unanswered("the client has left the connection");
    await (this.connections.get(connection) ?? this.bind(connection));
    await this.ping(false);
    if (this.isDropped) throw new Unanswered("the client's session has left");
  }

  /** CREATE_SESSION. Its retry changes nothing. */
  createSession(id: SessionId): SessionId {
    const last = this.session?.id;
    if (last?.number === id.number && this.hasSession) return last;
    if (last !== undefined && id.number <= last.number) throw new NfsError("SEQ_MISORDERED");
    this.session = { id, slots: Array.from({ length: id.slots }, () => new Slot(0)) };
    return id;
  }

  /** A session that is newer than what this node knows was created at another. */
  slotsOf(id: SessionId): readonly Slot[] {
    if (this.session === null || id.number > this.session.id.number)
      this.session = { id, slots: Array.from({ length: id.slots }, () => new Slot(null)) };
    const { slots } = this.session;
    if (id.number < this.session.id.number || slots.length === 0) throw new NfsError("BADSESSION");
    return slots;
  }

  destroySession(id: SessionId): void {
    this.slotsOf(id);
    this.session = { id, slots: [] };
  }

  get hasSession(): boolean {
    return !!this.session?.slots.length;
  }

  /** Ends its opens and locks. */
  async close(): Promise<void> {
    // They stay, for the response, and for the host's next client id.
    this.connections.clear();
    try {
      for (const account of this.accounts.values()) await (await account).call({ closeSession: {} });
    } finally {
      this.drop();
    }
  }

  /** Its opens and locks stay. */
  drop(): void {
    if (this.isDropped) return;
    this.isDropped = true;
    this.timer.cancel();
    this.onDropped();
    for (const account of this.attached) account.release();
    for (const connection of this.connections.keys()) connection.reset();
  }

  /** The log is told, so that no other node serves a connection that the client has left for this one. */
  private bind(connection: Connection): Promise<unknown> {
    const told = connection === this.first ? Promise.resolve() : this.ping(true);
    this.connections.set(connection, told);
    told.catch(() => connection.reset());
    connection.bind(() => this.connections.delete(connection));
    return told;
  }

  private async ping(connected: boolean): Promise<void> {
    for (const account of this.attached)
      if (account.host !== null) await account.call({ ping: { connected } });
  }

  private newAccount(principal: string): Account {
    if (this.isDropped) throw new Unanswered("the client's session has left");
    const { clientId, address, parts } = this;
    const account = new Account(parts, { clientId, address }, principal, (reason) => {
      parts.runtime.log.info({ address, client: this.host?.name, reason }, "NFS client has to come back");
      this.drop();
    });
    this.attached.add(account);
    return account;
  }

  private async openAccount(principal: string): Promise<Account> {
    const account = this.newAccount(principal);
    try {
      await account.open(this.host as Host);
      return account;
    } catch (thrown) {
      account.release();
      this.attached.delete(account);
      throw thrown;
    }
  }

  private expireLater(): Timer {
    const { clock, scheduler, log } = this.parts.runtime;
    const leftMs = () => this.heardMs + limits.nfsStateMs - clock.monotonicMs();
    return scheduler.after(leftMs(), () => {
      if (leftMs() > 0) return void (this.timer = this.expireLater());
      log.warn(
        { address: this.address, client: this.host?.name },
        "a silent NFS client loses its opens and locks",
      );
      // If it fails, the sessions expire by their own timeout.
      this.close().catch(() => {});
    });
  }
}
