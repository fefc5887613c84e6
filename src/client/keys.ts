import type { Runtime, Timer } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { LEAVING, MEMBERS_EVERY_MS } from "../wire/lease-term.js";
import { limits } from "../wire/limits.js";
import { CoordinatorLink, type LinkSettings } from "./coordinator-link.js";
import { KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyLease } from "./key-lease.js";
import { KeyQueues } from "./key-queues.js";
import { type KeyRequest, KeyRequests } from "./key-requests.js";
import { type KeyServerOptions, nodeRecordOf } from "./key-server.js";
import { KeyWatch } from "./key-watch.js";
import type { ClientNetwork } from "./transport-api.js";

/** From this cluster version on, commands are ordered, and any node forwards a heartbeat. */
const ORDERED_VERSION = 13;
const RETRY_MS = 1_000;

/** Time limit of one call. */
export interface KeyCallOptions {
  readonly deadlineMs?: number;
}

/**
 * Resume keys: opaque state of a file server that is not ours, kept by the cluster under a key that the server chooses, with an
 * owner and a fencing epoch. No call takes effect twice, or after a later one on the same key. All calls share one stream.
 */
export class ResumeKeys {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #settings: LinkSettings;
  readonly #server: KeyServerOptions;
  readonly #onEnd: () => void;
  readonly #link: CoordinatorLink;
  readonly #commands: KeyCommands;
  /** Requests, recoveries and hand-overs of one key run one at a time. */
  readonly #tasks = new KeyQueues();
  readonly #running = new Set<Promise<unknown>>();
  readonly #recalled = new Set<string>();
  #owner: { node: string; nodeIncarnation: number };
  #registered: Promise<KeyLease> | null = null;
  #lease: KeyLease | null = null;
  #watch: KeyWatch | null = null;
  #membersTimer: Timer | null = null;
  #state: "open" | "leaving" | "closed" = "open";

  constructor(
    network: ClientNetwork,
    runtime: Runtime,
    settings: LinkSettings,
    server: KeyServerOptions,
    onEnd: () => void = () => {},
  ) {
    nodeRecordOf(server);
    this.#network = network;
    this.#runtime = runtime;
    this.#settings = settings;
    this.#server = server;
    this.#onEnd = onEnd;
    const nodeIncarnation =
      server.incarnation ?? this.#incarnationAfter(1_000 * Math.floor(runtime.clock.wallMs()));
    this.#owner = { node: server.server, nodeIncarnation };
    this.#link = new CoordinatorLink(network, runtime, settings);
    const onLeaseLost = (error: HoldfastError) => this.#lease?.lose(error);
    this.#commands = new KeyCommands(this.#link, runtime.clock, () => this.#owner, onLeaseLost);
  }

  /**
   * Runs a client's request exactly once, whichever servers get it and however often: claims the key, commits the intent, runs
   * the effect, and commits the response. A repeat of the key's latest request gets the stored response, and an earlier request
   * SEQUENCE_MISORDERED. NOT_OWNER has the address of the server to which the client should go. The key's state is this method's.
   */
  async once<Intent, Response>(
    key: string,
    request: number,
    steps: KeyRequest<Intent, Response>,
    options: KeyCallOptions & { readonly timeoutMs?: number } = {},
  ): Promise<Response> {
    if (!Number.isSafeInteger(request) || request < 1)
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        `request is ${request}: a client counts its requests from 1`,
      );
    const atMs = this.#deadline(options);
    const claim = { key, timeoutMs: options.timeoutMs ?? 0 };
    const run = async () => (await this.#requests(atMs)).run(claim, request, steps, atMs);
    return (await this.#inTurn(key, run)) as Response;
  }

  /** Takes a key: a new one, an orphaned one, or with `expectEpoch` one of a known owner. It waits for the server's lease. */
  async claim(
    key: string,
    state: Uint8Array,
    options: KeyCallOptions & { readonly timeoutMs?: number; readonly expectEpoch?: number } = {},
  ): Promise<v1.IResumeKeyRecord> {
    const atMs = this.#deadline(options);
    await this.#leased(atMs);
    const { timeoutMs = 0, expectEpoch = 0 } = options;
    return this.#commands.claim({ key, state, timeoutMs, expectEpoch }, atMs);
  }

  /** Stores state under a key that this server owns; with `expectVersion` only if nothing was stored since. */
  store(
    key: string,
    epoch: number,
    state: Uint8Array,
    options: KeyCallOptions & { readonly expectVersion?: number } = {},
  ): Promise<v1.IResumeKeyRecord> {
    return this.#commands.store({ key, epoch }, state, options.expectVersion ?? 0, this.#deadline(options));
  }

  /** Gives a key up; its state is gone. */
  release(key: string, epoch: number, options: KeyCallOptions = {}): Promise<void> {
    return this.#commands.release({ key, epoch }, this.#deadline(options));
  }

  /** The record of a key as of now; null if there is none. */
  async get(key: string, options: KeyCallOptions = {}): Promise<v1.IResumeKeyRecord | null> {
    return (await this.#commands.read(key, this.#deadline(options))).keys?.[0] ?? null;
  }

  /** Tells the cluster of this server, and waits for its lease. The first claim does that by itself. Idempotent. */
  async register(options: KeyCallOptions = {}): Promise<void> {
    await this.#leased(this.#deadline(options));
  }

  /** How long this server may still count on its keys; zero or less: it may have been declared down. */
  leaseLeftMs(): number {
    return this.#lease?.leftMs() ?? 0;
  }

  /** Stops gracefully: the calls of `once` end, and the keys go to the server's peers without waiting for its lease. */
  async leave(options: KeyCallOptions = {}): Promise<void> {
    if (this.#state !== "open") return;
    this.#state = "leaving";
    await Promise.allSettled(this.#running);
    try {
      if (this.#lease === null) return;
      this.#lease.close();
      const nodeDown = { node: this.#owner.node, incarnation: this.#owner.nodeIncarnation, cause: LEAVING };
      // Any rejection means that this incarnation has ended already.
      await this.#link.call({ command: { nodeDown } }, options.deadlineMs);
    } finally {
      this.close();
    }
  }

  /** Stops at once. The keys move when the lease has expired. */
  close(): void {
    this.#state = "closed";
    this.#membersTimer?.cancel();
    this.#watch?.close();
    this.#lease?.close();
    this.#link.close();
    this.#onEnd();
  }

  #deadline({ deadlineMs = this.#settings.deadlineMs }: KeyCallOptions = {}): number {
    return this.#runtime.clock.monotonicMs() + deadlineMs;
  }

  /** Two processes that start at the same moment under one name must not get the same incarnation. */
  #incarnationAfter(floor: number): number {
    return floor + 1 + this.#runtime.random.below(1_000);
  }

  #inTurn<T>(key: string, task: () => Promise<T>): Promise<T> {
    if (this.#state !== "open")
      return Promise.reject(new HoldfastError(ErrorCode.STOPPING, "the server is stopping"));
    const running = this.#tasks.run(key, task).finally(() => this.#running.delete(running));
    this.#running.add(running);
    return running;
  }

  async #requests(atMs: number): Promise<KeyRequests> {
    const { resolve } = this.#server;
    if (resolve === undefined)
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "once() needs the option resolve of connectKeys");
    return new KeyRequests(this.#commands, await this.#leased(atMs), resolve);
  }

  async #leased(atMs: number): Promise<KeyLease> {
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
    const cluster = await this.#commands.query({ cluster: {} }, atMs);
    const { node, revision } = await this.#registerNode(atMs);
    if (this.#state === "closed") throw new HoldfastError(ErrorCode.CANCELLED, "the connection was closed");
    const { server, onGain, onRecall, resolve, onLeaseExpired, onLeaseLost } = this.#server;
    const lease = new KeyLease(this.#network, this.#runtime, {
      server,
      incarnation: this.#owner.nodeIncarnation,
      leaseMs: node?.leaseMs || limits.leaseMsDefault,
      nodes: this.#settings.nodes,
      dialTimeoutMs: this.#settings.attemptTimeoutMs,
      preferred: () => this.#link.address(),
      onCutOff: (address) => this.#link.leave(address),
      onExpired: () => this.#tell(() => onLeaseExpired?.()),
      onLost: (error) => this.#tell(() => onLeaseLost?.(error)),
    });
    this.#lease = lease;
    this.#takeMembers(cluster);
    if (onGain ?? onRecall ?? resolve)
      this.#watch = new KeyWatch(this.#network, this.#runtime, {
        server,
        // The registration itself may have brought keys.
        revision: (node?.leaseEpoch || revision || 1) - 1,
        address: () => this.#link.address(),
        onEvent: (event) => this.#onEvent(event),
        onResync: (since) => void this.#resync(since),
      });
    return lease;
  }

  async #registerNode(atMs: number): Promise<v1.ICommandResult> {
    const afterPredecessor = this.#server.incarnation === undefined;
    const node = { ...nodeRecordOf(this.#server), incarnation: this.#owner.nodeIncarnation };
    const command = { registerNode: { node, afterPredecessor } };
    const { response } = await this.#link.call({ command }, atMs - this.#runtime.clock.monotonicMs());
    const detail = response.error ?? response.result?.error;
    if (!detail || detail.code === ErrorCode.NO_CHANGE) return response.result ?? {};
    if (!afterPredecessor || detail.code !== ErrorCode.PRECONDITION_FAILED || !detail.epoch)
      throw HoldfastError.fromDetail(detail);
    // The clock of an earlier process was ahead of this one's.
    this.#owner = { ...this.#owner, nodeIncarnation: this.#incarnationAfter(detail.epoch) };
    return this.#registerNode(atMs);
  }

  #takeMembers({ members, cluster }: v1.IStateAnswer): void {
    const voters = (members ?? []).flatMap(({ learner, grpcAddress }) => (!learner && grpcAddress) || []);
    if (voters.length > 0) {
      const isOrdered = (cluster?.level ?? 0) >= ORDERED_VERSION;
      this.#lease?.setCoordinators(voters, isOrdered);
      this.#link.leavesStalledNodes = isOrdered;
    }
    this.#link.learn(voters);
    if (this.#state === "closed") return;
    this.#membersTimer = this.#runtime.scheduler.after(MEMBERS_EVERY_MS, () => {
      void this.#commands
        .query({ cluster: {} }, this.#deadline())
        .catch(() => ({}))
        .then((response) => this.#takeMembers(response));
    });
  }

  /** A listener that throws is its program's bug: that surfaces as an uncaught error, outside the library's work. */
  #tell(listener: () => void): void {
    queueMicrotask(listener);
  }

  #onEvent({ kind, key, effect }: v1.IEvent): void {
    if (effect?.key && this.#commands.isMine(effect)) this.#recover(effect.key);
    if (!key || !this.#commands.isMine(key)) return;
    if (kind === "key-moved") this.#tell(() => this.#server.onGain?.(key));
    else void this.#handOver({ key: key.key ?? "", epoch: key.epoch ?? 0 });
  }

  /** Resolves inherited effects now, since their client may never come back. If that fails, its next request tries again. */
  #recover(key: string): void {
    if (this.#server.resolve === undefined) return;
    const recover = async () => {
      const atMs = this.#deadline();
      const [record] = (await this.#commands.read(key, atMs)).keys ?? [];
      if (record && this.#commands.isMine(record)) await (await this.#requests(atMs)).recover({ key }, atMs);
    };
    this.#inTurn(key, recover).catch(() => undefined);
  }

  /** If `onRecall` or the hand-over fails, the leader recalls the key again, and in the end the transfer fails. */
  async #handOver(owned: OwnedKey): Promise<void> {
    if (this.#recalled.has(owned.key)) return;
    this.#recalled.add(owned.key);
    const handOver = async () => {
      await this.#server.onRecall?.(owned);
      await this.#commands.handOver(owned, this.#deadline()).catch(async () => {
        const kept = await this.get(owned.key);
        if (kept && this.#commands.isMine(kept)) this.#tell(() => this.#server.onGain?.(kept));
      });
    };
    await this.#inTurn(owned.key, handOver).catch(() => undefined);
    this.#recalled.delete(owned.key);
  }

  /** Finds in the state what the lost events would have told. A recall needs no such help, since it is repeated. */
  async #resync(since: number): Promise<void> {
    const { server: node, onGain } = this.#server;
    const read = async (query: v1.IStateQuery): Promise<v1.IStateAnswer> => {
      for (; this.#state === "open"; await sleep(this.#runtime.scheduler, RETRY_MS)) {
        const response = await this.#commands.query(query, this.#deadline()).catch(() => null);
        if (response !== null) return response;
      }
      return {};
    };
    for (const effect of (await read({ effects: {} })).effects ?? [])
      if (effect.handedOver) this.#onEvent({ effect });
    for (let after: string | null = ""; onGain !== undefined && after !== null; ) {
      const page: v1.IStateAnswer = await read({ keys: { node, after, withState: true } });
      for (const key of page.keys ?? [])
        if ((key.ownedRevision ?? 0) > since) this.#onEvent({ kind: "key-moved", key });
      after = page.nextKey || null;
    }
  }
}
