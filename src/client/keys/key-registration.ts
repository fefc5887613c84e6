import type { Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { LEAVING, MEMBERS_EVERY_MS } from "../../wire/lease-term.js";
import { limits } from "../../wire/limits.js";
import { clusterTooOld, isServable } from "../../wire/oldest-version.js";
import { EndWatch } from "../connection/end-watch.js";
import { KeyLease } from "./key-lease.js";
import type { KeyCallOptions } from "./key-options.js";
import type { KeyServerOptions, ServerParts } from "./key-server.js";

/** From this cluster version on, an owner hands keys over unasked. */
const OFFERS_VERSION = 15;

interface Owner {
  readonly node: string;
  readonly nodeIncarnation: number;
}

interface RegistrationListener {
  /** Events after `sinceRevision` concern this incarnation. */
  onRegistered(lease: KeyLease, record: v1.INodeRecord, sinceRevision: number): void;
  /** A changed record is about to be sent. */
  onAmended(): void;
  onExpired(): void;
  onReturned(): void;
  onLost(error: HoldfastError): void;
}

/** The name and the incarnation with which a server first tries to register. */
export function firstOwnerOf({ server, incarnation }: KeyServerOptions, runtime: Runtime): Owner {
  return {
    node: server,
    nodeIncarnation: incarnation ?? incarnationAfter(runtime, 1_000 * Math.floor(runtime.clock.wallMs())),
  };
}

/** Two processes that start at the same moment under one name must not get the same incarnation. */
function incarnationAfter({ random }: Runtime, floor: number): number {
  return floor + 1 + random.below(1_000);
}

/** A server's membership in the cluster: its record, its incarnation, its lease and its watchdog. */
export class KeyRegistration {
  /** What the server registers, and what of it the cluster has. `own` and `route` add to it. */
  #record: v1.INodeRecord;
  #announced: { readonly record: v1.INodeRecord; readonly done: Promise<void> } | null = null;
  #owner: Owner;
  #registered: Promise<KeyLease> | null = null;
  #lease: KeyLease | null = null;
  #endWatch: EndWatch | null = null;
  #membersTimer: Timer | null = null;

  constructor(
    private readonly parts: ServerParts,
    record: v1.INodeRecord,
    owner: Owner,
    private readonly listener: RegistrationListener,
  ) {
    this.#record = record;
    this.#owner = owner;
  }

  get owner(): Owner {
    return this.#owner;
  }

  /** Null until the server has registered. */
  get lease(): KeyLease | null {
    return this.#lease;
  }

  /** Without a `deadlineMs`, it also waits out the lease of a former process of this name, and the wait of a restored cluster. */
  async register(options: KeyCallOptions): Promise<void> {
    const waits =
      options.deadlineMs === undefined && this.parts.server.incarnation === undefined && this.#lease === null;
    const former = waits ? await this.#ownRecord() : undefined;
    await this.leased(this.parts.deadline(options) + (former?.leaseMs ?? 0)).catch(async (error: unknown) => {
      if (!waits || !(await this.#hasGrantWait())) throw error;
      await this.leased(this.parts.deadline(options) + limits.serverLeaseMsMax);
    });
    await this.announce(this.parts.deadline(options));
  }

  async leased(atMs: number): Promise<KeyLease> {
    this.#registered ??= this.#register(atMs).catch((error: unknown) => {
      this.#registered = null;
      throw error;
    });
    const lease = await this.#registered;
    await lease.held(atMs);
    return lease;
  }

  async #register(atMs: number): Promise<KeyLease> {
    // Once registered, the server has one lease time to send its first heartbeat.
    const cluster = await this.parts.commands.query({ cluster: {} }, atMs);
    if (!isServable(cluster.cluster ?? {})) throw clusterTooOld("resume keys");
    const record = this.#record;
    const { node, revision } = await this.#registerNode(record, cluster.revision ?? 0, atMs);
    this.#announced = { record, done: Promise.resolve() };
    if (this.parts.state() === "closed")
      throw new HoldfastError(ErrorCode.CANCELLED, "the connection was closed");
    const { server } = this.parts.server;
    if (this.parts.server.watchdog)
      this.#endWatch = new EndWatch(this.parts.network, this.parts.runtime.random, server);
    const lease = new KeyLease(this.parts.network, this.parts.runtime, {
      server,
      endDigest: this.#endWatch?.digest ?? null,
      incarnation: this.#owner.nodeIncarnation,
      leaseMs: node?.leaseMs || limits.leaseMsDefault,
      nodes: this.parts.settings.nodes,
      dialTimeoutMs: this.parts.settings.attemptTimeoutMs,
      preferred: () => this.parts.link.address(),
      onCutOff: (address) => this.parts.link.leave(address),
      startThread: this.parts.startLeaseThread,
      onExpired: () => this.listener.onExpired(),
      onReturned: () => this.listener.onReturned(),
      onLost: (error) => this.listener.onLost(error),
    });
    this.#lease = lease;
    this.#takeMembers(cluster);
    // The registration itself may have brought keys.
    this.listener.onRegistered(lease, record, (node?.leaseEpoch || revision || 1) - 1);
    return lease;
  }

  setLabel(name: string, value: string): void {
    const labels = Object.entries({ ...this.#record.labels, [name]: value });
    this.#amend({ labels: Object.fromEntries(labels.filter(([, text]) => text !== "")) });
  }

  /** From now on, the server can be asked for its keys. */
  handsOverKeys(): void {
    if (!this.#record.handsOverKeys) this.#amend({ handsOverKeys: true, callsOnly: false });
  }

  /** A program that has yet to register, and has shown no use for keys, inherits none until it does. */
  callsOnly(): void {
    if (this.#registered === null && !this.#record.handsOverKeys && !this.parts.server.onGain)
      this.#record = { ...this.#record, callsOnly: true };
  }

  claimsKeys(): void {
    if (this.#record.callsOnly) this.#amend({ callsOnly: false });
  }

  /** From now on, the server gets no keys, and may give its own to any peer. */
  announceLeaving(atMs: number): Promise<void> {
    if (this.parts.commands.hasOffers) this.#record = { ...this.#record, leaving: true };
    return this.announce(atMs);
  }

  /** If the cluster cannot be told now, the next claim tries again. */
  #amend(change: v1.INodeRecord): void {
    this.#record = { ...this.#record, ...change };
    const atMs = this.parts.deadline();
    this.#registered?.then(() => this.announce(atMs)).catch(() => undefined);
  }

  /** Registers again if the record has changed. These calls take turns, so that an earlier record does not replace a later one. */
  announce(atMs: number): Promise<void> {
    const record = this.#record;
    if (this.#announced?.record === record) return this.#announced.done;
    this.listener.onAmended();
    const send = async () => {
      const node = { ...record, incarnation: this.#owner.nodeIncarnation };
      // With the earliest revision, this cannot bring back a server that the cluster has forgotten.
      const command = { registerNode: { node, afterPredecessor: true, seenRevision: 1 } };
      const { response } = await this.parts.link.call(
        { command },
        atMs - this.parts.runtime.clock.monotonicMs(),
      );
      const detail = response.error ?? response.result?.error;
      if (detail) throw HoldfastError.fromDetail(detail);
    };
    const done = (this.#announced?.done ?? Promise.resolve()).then(send, send).catch((error: unknown) => {
      if (this.#announced?.done === done) this.#announced = null;
      throw error;
    });
    this.#announced = { record, done };
    return done;
  }

  async #registerNode(
    record: v1.INodeRecord,
    seenRevision: number,
    atMs: number,
  ): Promise<v1.ICommandResult> {
    const afterPredecessor = this.parts.server.incarnation === undefined;
    const node = { ...record, incarnation: this.#owner.nodeIncarnation };
    const command = { registerNode: { node, afterPredecessor, seenRevision } };
    const { response } = await this.parts.link.call(
      { command },
      atMs - this.parts.runtime.clock.monotonicMs(),
    );
    const detail = response.error ?? response.result?.error;
    if (!detail || detail.code === ErrorCode.NO_CHANGE) return response.result ?? {};
    // The cluster has forgotten some server meanwhile, and has to know that this is no late copy.
    if (detail.code === ErrorCode.STALE_EPOCH && detail.epoch)
      return this.#registerNode(record, detail.epoch, atMs);
    if (!afterPredecessor || detail.code !== ErrorCode.PRECONDITION_FAILED || !detail.epoch)
      throw HoldfastError.fromDetail(detail);
    // The clock of an earlier process was ahead of this one's.
    this.#owner = { ...this.#owner, nodeIncarnation: incarnationAfter(this.parts.runtime, detail.epoch) };
    return this.#registerNode(record, seenRevision, atMs);
  }

  #takeMembers({ members, cluster }: v1.IStateAnswer): void {
    const voters = (members ?? []).flatMap(({ learner, grpcAddress }) => (!learner && grpcAddress) || []);
    if (voters.length > 0) {
      this.#endWatch?.reportTo([...this.parts.settings.nodes, ...voters]);
      this.#lease?.setCoordinators(voters);
      this.parts.commands.hasOffers = (cluster?.level ?? 0) >= OFFERS_VERSION;
    }
    this.parts.link.learn(voters);
    if (this.parts.state() === "closed") return;
    this.#membersTimer = this.parts.runtime.scheduler.after(MEMBERS_EVERY_MS, () => {
      void this.parts.commands
        .query({ cluster: {} }, this.parts.deadline())
        .catch(() => ({}))
        .then(async (response) => {
          await this.#checkRegistration();
          this.#takeMembers(response);
        });
    });
  }

  /** A server that wakes up after the cluster has forgotten it gets no LEASE_LOST for its heartbeats. */
  async #checkRegistration(): Promise<void> {
    if ((this.#lease?.leftMs() ?? 0) > 0) return;
    const record = await this.#ownRecord().catch(() => null);
    if (record === null || record?.incarnation === this.#owner.nodeIncarnation) return;
    const text = `${this.#owner.node} was declared down, and the cluster has forgotten this incarnation`;
    this.#lease?.lose(new HoldfastError(ErrorCode.LEASE_LOST, text));
  }

  async #hasGrantWait(): Promise<boolean> {
    const response = await this.parts.commands
      .query({ cluster: {} }, this.parts.deadline())
      .catch(() => null);
    return Boolean(response?.cluster?.grantWait);
  }

  async #ownRecord(): Promise<v1.INodeRecord | undefined> {
    const { nodes } = await this.parts.commands.query({ nodes: {} }, this.parts.deadline());
    return nodes?.find(({ name }) => name === this.#owner.node);
  }

  /** Ends the incarnation, so that its keys move at once. Any rejection means that it has ended already. */
  leave(deadlineMs: number | undefined): Promise<unknown> {
    this.#lease?.close();
    const nodeDown = { node: this.#owner.node, incarnation: this.#owner.nodeIncarnation, cause: LEAVING };
    return this.parts.link.call({ command: { nodeDown } }, deadlineMs);
  }

  /** The watchdog outlasts `close`, and reports the end of the process. */
  keepWatchdog(): void {
    this.#endWatch = null;
  }

  close(): void {
    this.#membersTimer?.cancel();
    this.#lease?.close();
    this.#endWatch?.close();
  }
}
