import { createHash } from "node:crypto";
import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { CallBook } from "../connection/call-book.js";
import type { CallHandle, CallSpec } from "../connection/call.js";
import { Connection, type ConnectionOwner } from "../connection/connection.js";
import type { Emitter, SessionEvents } from "../connection/events.js";
import { type HandleHome, type HandleState, isLater } from "./handle-state.js";
import { LockLeases } from "../connection/lock-lease.js";
import type { ClientSettings } from "../connection/options.js";
import { reclaimAll } from "./reclaim.js";
import { reactionTo } from "../connection/retry.js";
import type { ClientNetwork } from "../connection/transport-api.js";

/** Handles in one session step: what fits into one entry of the log at the node. */
const HANDLES_WITH_ATTACH_MAX = 85;
/** A session that was made for one handle is closed behind it, as far as that is possible at once. */
const DERIVED_CLOSE_MS = 2_000;

/** A session that the cluster derived from another one for a handle that moved alone. */
export interface SessionOrigin {
  readonly parent: SessionEngine;
  /** The parent's, but for the session's id and owner. */
  readonly info: v1.ISessionInfo;
  /** Where to look for it first. */
  readonly nodes: readonly string[];
}

/** A session with its handles: they are taken up wherever it goes, and may go on alone. */
export class SessionEngine implements ConnectionOwner, HandleHome {
  readonly connection: Connection;
  readonly handles = new Set<HandleState>();
  readonly settings: ClientSettings;
  readonly network: ClientNetwork;
  readonly runtime: Runtime;
  readonly lockLeases: LockLeases;
  /** The session that handles of this one left to move alone; null for one that a program opened. */
  readonly #parent: SessionEngine | null;
  readonly #derived = new Map<number, SessionEngine>();
  /** The handles of the session step in progress, in its order. */
  #asked: HandleState[] = [];
  /** The latest break of each lease that was told on the present links. */
  readonly #breaksHeard = new Map<string, v1.ILeaseBreak>();
  /** Counts the links on which the handles were taken up. */
  #takeUps = 0;

  constructor(network: ClientNetwork, runtime: Runtime, settings: ClientSettings, origin?: SessionOrigin) {
    this.network = network;
    this.runtime = runtime;
    this.lockLeases = new LockLeases(runtime, () => this.connection.pingNow());
    this.settings = settings;
    this.#parent = origin?.parent ?? null;
    const before = origin?.parent.connection;
    const from = {
      clientGuid: before?.clientGuid ?? clientGuidOf(settings.identity, runtime),
      info: origin?.info ?? null,
      nodes: origin?.nodes ?? settings.nodes,
      channelSequence: before === undefined ? 0 : (before.calls.channelSequence + 1) & 0xffff,
    };
    this.connection = new Connection(network, runtime, settings, from, this);
    this.connection.idleness.uses.push(() => this.handles.size > 0);
    this.connection.events.on("disconnected", () => {
      for (const { lockLease, outlivesConnection } of this.handles)
        if (lockLease.isHeld && !outlivesConnection) lockLease.holding.lose(closedWithConnection());
    });
  }

  get calls(): CallBook {
    return this.connection.calls;
  }

  get info(): v1.ISessionInfo | null {
    return this.connection.info;
  }

  get deadlineMs(): number {
    return this.settings.deadlineMs;
  }

  get mayWait(): boolean {
    return this.calls.mayWait;
  }

  keepLocks(handle: HandleState): void {
    if (this.connection.state === "closed" || !this.handles.has(handle)) return;
    this.lockLeases.add(
      handle.lockLease,
      () => handle.status === "open" && this.connection.state === "ready",
    );
  }

  /** Begins a call. */
  call(spec: CallSpec): Promise<v1.IFileResponse> {
    return this.calls.add(spec);
  }

  /** Closes the session in order; without a connection within `deadlineMs`, it is left to its timeout at the server. */
  async close(deadlineMs: number): Promise<void> {
    if (this.connection.state === "closed") return;
    await Promise.all([...this.#derived.values()].map((derived) => derived.close(deadlineMs)));
    // They end because the program wants it: no loss to tell of.
    for (const handle of this.handles) {
      handle.closing = true;
      handle.lockLease.ended();
    }
    await this.connection.sayGoodbye(deadlineMs);
    this.stop();
  }

  /** Drops everything at once, without a word to the cluster; the session lives on there until its timeout. */
  stop(): void {
    if (this.connection.state === "closed") return;
    for (const derived of this.#derived.values()) derived.stop();
    this.#leaveFamily();
    this.lockLeases.stop();
    this.connection.stop();
  }

  gone(error: HoldfastError): void {
    for (const handle of [...this.handles]) this.loseHandle(handle, error);
    this.lockLeases.stop();
    this.#leaveFamily();
  }

  #leaveFamily(): void {
    if (this.#parent !== null) this.#parent.#derived.delete(this.info?.sessionId ?? 0);
  }

  // New handles

  /** To be called before an open with a lease. A key that no handle has begins a new lease, whose epochs start again. */
  expectLease(key: Uint8Array): void {
    const name = key.join();
    if (this.#breaksHeard.has(name) && this.#withLease(key).length === 0) this.#breaksHeard.delete(name);
  }

  /** The break of its lease may have come before the response to its open. */
  addHandle(handle: HandleState): void {
    this.handles.add(handle);
    const broken = this.#breaksHeard.get(handle.lease?.key?.join() ?? "");
    if (broken !== undefined && !isLater(handle.lease, broken)) handle.leaseBroken(broken);
  }

  // Handles on a new link

  takeAlong(): v1.IReconnectRequest[] {
    this.#asked = [...this.handles]
      .filter((handle) => handle.outlivesConnection)
      .slice(0, HANDLES_WITH_ATTACH_MAX);
    const written = this.calls.writtenHandles();
    return this.#asked.map((handle) => ({ ...handle.reconnectBody(), writing: written.has(handle) }));
  }

  async takeUp(first: boolean, responses: readonly v1.IFileResponse[]): Promise<void> {
    // The node tells again which breaks wait for a response.
    this.#breaksHeard.clear();
    for (const handle of this.handles) {
      if (handle.outlivesConnection) handle.status = "stale";
      else if (!first) this.loseHandle(handle, closedWithConnection());
    }
    const responded = new Map<HandleState, v1.IFileResponse>();
    for (const [i, response] of responses.entries()) {
      const handle = this.#asked[i];
      if (handle !== undefined) responded.set(handle, response);
    }
    this.#asked = [];
    const stale = [...this.handles].filter((handle) => handle.status === "stale");
    const takeUp = ++this.#takeUps;
    await reclaimAll(this.runtime, stale, responded, {
      // A retry that outlives its link would find the handle connected by the next one, and give it up.
      ask: (body) =>
        takeUp === this.#takeUps
          ? this.ask(body)
          : Promise.reject(new HoldfastError(ErrorCode.NOT_READY, "the link has ended")),
      loseHandle: (handle, error) => this.loseHandle(handle, error),
      handleMoved: (handle, error) => this.handleMoved(handle, error),
    });
  }

  ask(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    return this.calls.ask(body);
  }

  async reclaim(called: CallHandle): Promise<boolean> {
    const handle = called as HandleState;
    const { open, error } = await this.ask({ reconnect: handle.reconnectBody() });
    if (open) handle.reconnected(open);
    else if (error) {
      const rejection = HoldfastError.fromDetail(error);
      if (rejection.extras.sessionId !== undefined) this.handleMoved(handle, rejection);
      else if (reactionTo(rejection.code) === "settle") this.loseHandle(handle, rejection);
    }
    return Boolean(open);
  }

  // Handles that end or move

  loseHandle(handle: HandleState, error: HoldfastError): void {
    this.handles.delete(handle);
    handle.status = "lost";
    handle.lostBecause = `${error.codeName} ${error.message}`;
    handle.lockLease.ended();
    if (handle.closing) return;
    handle.lockLease.holding.lose(error);
    this.#programEvents.emit("handleLost", {
      path: `${handle.share}:/${handle.path}`,
      reason: error.message,
      error,
    });
  }

  /** A session that was made for it alone ends with it. */
  handleEnded(handle: HandleState): void {
    handle.lockLease.ended();
    this.handles.delete(handle);
    if (this.#parent !== null && this.handles.size === 0) void this.close(DERIVED_CLOSE_MS);
  }

  handleMoved(handle: CallHandle, error: HoldfastError): void {
    this.#follow(handle as HandleState, error.extras.sessionId ?? 0, error.extras.owner);
  }

  /**
   * Goes after a handle that was moved alone: it is in a session derived from this one, which this client takes up with
   * the guid and the token that it has. The handle's calls go there with it.
   */
  #follow(handle: HandleState, sessionId: number, owner: v1.INodeAddress | null | undefined): void {
    if (!this.handles.delete(handle)) return;
    const address = owner?.grpcAddress ?? "";
    const known = this.settings.nodes;
    const nodes = address === "" ? known : [address, ...known.filter((node) => node !== address)];
    const info = { ...this.info, sessionId, owner: owner ?? null };
    const derived = new SessionEngine(this.network, this.runtime, this.settings, {
      parent: this,
      info,
      nodes,
    });
    derived.connection.endpoints.learn((this.info?.nodes ?? []).map((node) => node.grpcAddress));
    derived.connection.endpoints.prefer(address);
    this.#derived.set(sessionId, derived);
    handle.home = derived;
    handle.status = "stale";
    derived.handles.add(handle);
    this.lockLeases.remove(handle.lockLease);
    if (handle.lockLease.isInUse) derived.keepLocks(handle);
    derived.connection.connect();
    this.calls.moveAway(handle);
    const path = `${handle.share}:/${handle.path}`;
    this.#programEvents.emit("handleMoved", { path, to: owner?.node ?? "", session: sessionId });
  }

  /** What concerns handles is told where the program listens: at the session that it opened. */
  get #programEvents(): Emitter<SessionEvents> {
    return this.#parent === null ? this.connection.events : this.#parent.#programEvents;
  }

  /** All handles of the client, in whichever session: a lease is the client's. */
  #allHandles(): HandleState[] {
    return this.#parent === null ? this.#handlesBelow() : this.#parent.#allHandles();
  }

  #handlesBelow(): HandleState[] {
    return [...this.handles, ...[...this.#derived.values()].flatMap((derived) => derived.#handlesBelow())];
  }

  // What a node tells without being asked

  onNotice(notice: v1.INotice): void {
    const { leaseBreak, moveTo, moveSoon, handleClosed, handleMoved, closing } = notice;
    if (leaseBreak) this.#leaseBreak(leaseBreak);
    else if (moveTo) this.connection.moveTo(moveTo.grpcAddress);
    else if (moveSoon?.grpcAddress) this.connection.prepare(moveSoon.grpcAddress);
    else if (closing) this.connection.nodeStops();
    else if (handleClosed?.length) {
      const why = "closed by the cluster (operator, expiry or takeover)";
      for (const handle of this.#named(handleClosed))
        this.loseHandle(handle, new HoldfastError(ErrorCode.FILE_FORCED_CLOSED, why));
    } else if (handleMoved)
      for (const handle of this.#named(handleMoved.handleId))
        this.#follow(handle, handleMoved.sessionId ?? 0, handleMoved.owner);
  }

  #named(persistent: Uint8Array | null | undefined): HandleState[] {
    return [...this.handles].filter((handle) => sameBytes(handle.id.persistent, persistent));
  }

  #withLease(key: Uint8Array): HandleState[] {
    return this.#allHandles().filter(({ lease }) => lease !== null && sameBytes(lease.key, key));
  }

  #leaseBreak(broken: v1.ILeaseBreak): void {
    const key = broken.key ?? new Uint8Array(0);
    // Every channel brings a copy; the epoch grows with each break.
    const name = key.join();
    if (this.#breaksHeard.get(name)?.epoch === (broken.epoch ?? 0)) return;
    this.#breaksHeard.set(name, broken);
    const breakTo = broken.breakTo ?? 0;
    for (const handle of this.#withLease(key)) handle.leaseBroken(broken);
    const acknowledge = async (state = breakTo) => {
      await this.call({ body: { ackLease: { key, state } }, mutating: false });
    };
    const ackRequired = broken.ackRequired === true;
    const heard = this.#programEvents.emit("leaseBreak", { key, breakTo, ackRequired, acknowledge });
    // The library itself caches nothing, so without a listener there is nothing to flush.
    if (!heard && ackRequired) acknowledge().catch(() => undefined);
  }
}

function closedWithConnection(): HoldfastError {
  return new HoldfastError(ErrorCode.FILE_CLOSED, "a non-durable handle closes with its connection");
}

function clientGuidOf(identity: string, { random }: Runtime): Uint8Array {
  if (identity === "") return random.bytes(16);
  return createHash("sha256").update(`holdfast client ${identity}`).digest().subarray(0, 16);
}
