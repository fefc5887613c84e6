import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Runtime, Timer } from "../runtime/api.js";
import { sleep, within } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { LEAVING, MEMBERS_EVERY_MS } from "../wire/lease-term.js";
import { limits } from "../wire/limits.js";
import { checkBytes, checkedDeadline, checkFunction, checkOptions, checkText, invalid } from "./arguments.js";
import { CoordinatorLink, type LinkSettings } from "./coordinator-link.js";
import { EndWatch } from "./end-watch.js";
import { hasCode, KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyLease } from "./key-lease.js";
import { KeyRecoveries } from "./key-recoveries.js";
import { type KeyCall, type KeyRequest, KeyRequests } from "./key-requests.js";
import {
  type KeyOfRequest,
  lazyListener,
  type RequestHandler,
  type RouteSettings,
  type UpgradeHandler,
} from "./key-route.js";
import type { KeyRouter, Route } from "./key-router.js";
import { type GroupServer, type KeyServerOptions, nodeRecordOf, parseAddress } from "./key-server.js";
import type { KeyContext } from "./key-tenure.js";
import { digestOf, responseOf, type StoredOutcome } from "./key-values.js";
import { KeyWatch } from "./key-watch.js";
import { KeyWork } from "./key-work.js";
import type { ClientNetwork } from "./transport-api.js";

/** From this cluster version on, commands are ordered, and any node forwards a heartbeat. */
const ORDERED_VERSION = 13;
/** From this cluster version on, keys expire, and a claim may carry an intent. */
const LIFETIMES_VERSION = 14;
const RETRY_MS = 1_000;
/** A command that ends at its deadline knows better what went wrong, so `once` waits this long for it. */
const DEADLINE_GRACE_MS = 200;
const TIMER_MS_MAX = 2 ** 31 - 1;
const DURATION_MS_MAX = 2 ** 32 - 1;
/** A shorter time to live could not be renewed while a function runs. */
const OWNED_TTL_MS_MIN = 1_000;
const GRACE_MS = 5_000;
const DURATIONS = ["deadlineMs", "timeoutMs", "ttlMs"];

/** Time limit of one call. */
export interface KeyCallOptions {
  readonly deadlineMs?: number;
}

/** When a key goes by itself. By default it never does. */
export interface KeyLifetime {
  /** The key is deleted so long after its last change, but not while it has an unfinished effect. */
  readonly ttlMs?: number;
  /** The key is deleted once it has been without a living owner for so long. */
  readonly timeoutMs?: number;
}

/** Options of `once`. */
export interface OnceOptions extends KeyCallOptions, KeyLifetime {
  /** The request's arguments, of any length. A repeat with other ones gets REQUEST_MISMATCH. */
  readonly fingerprint?: string | Uint8Array;
}

/** Options of `route`. `deadlineMs` is how long a request waits for its key's owner. */
export interface RouteOptions extends KeyCallOptions, KeyLifetime, RouteSettings {}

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
  readonly #work: KeyWork;
  readonly #onServersChanged: (() => void)[] = [];
  readonly #onClosed: (() => void)[] = [];
  readonly #recoveries: KeyRecoveries;
  /** What the server registers, and what of it the cluster has. `own` and `route` add to it. */
  #record: v1.INodeRecord;
  #announced: { readonly record: v1.INodeRecord; readonly done: Promise<void> } | null = null;
  #router: Promise<KeyRouter> | null = null;
  /** Events after this revision concern this incarnation. */
  #sinceRevision = 0;
  #requests: KeyRequests | null = null;
  #left: Promise<void> | null = null;
  #owner: { node: string; nodeIncarnation: number };
  #registered: Promise<KeyLease> | null = null;
  #lease: KeyLease | null = null;
  #watch: KeyWatch | null = null;
  #endWatch: EndWatch | null = null;
  #membersTimer: Timer | null = null;
  #state: "open" | "leaving" | "closed" = "open";

  constructor(
    network: ClientNetwork,
    runtime: Runtime,
    settings: LinkSettings,
    server: KeyServerOptions,
    onEnd: () => void = () => {},
  ) {
    this.#record = nodeRecordOf(server);
    this.#network = network;
    this.#runtime = runtime;
    this.#settings = settings;
    this.#server = server;
    this.#onEnd = onEnd;
    const nodeIncarnation =
      server.incarnation ?? this.#incarnationAfter(1_000 * Math.floor(runtime.clock.wallMs()));
    this.#owner = { node: server.server, nodeIncarnation };
    this.#link = new CoordinatorLink(network, runtime, settings);
    this.#commands = new KeyCommands(this.#link, runtime, {
      group: server.group ?? "",
      deadlineMs: settings.deadlineMs,
      owner: () => this.#owner,
      isOpen: () => this.#state === "open",
      onClaimed: (key) => this.#gained(key),
      onTimeToLive: (key, ttlMs, sentMs) => this.#work.limit(key, ttlMs, sentMs),
      onStored: (key, state) => this.#work.stored(key, state),
      onDoubt: (key, error) => this.#work.lose(key, error),
      onLeaseLost: (error) => this.#lease?.lose(error),
    });
    this.#work = new KeyWork(this.#commands, runtime, {
      usesOnce: server.resolve !== undefined,
      leaseLeftMs: () => this.leaseLeftMs(),
      ready: async (atMs) => {
        await this.#leased(atMs);
        await this.#announce(atMs);
      },
      store: ({ key, epoch }, state) => this.store(key, epoch, state),
      handOver: (key) => this.#handOver(key),
    });
    this.#recoveries = new KeyRecoveries(runtime.scheduler, (key) =>
      this.#work.inTurn(key, async () => this.#requests?.recover(key, this.#deadline())),
    );
  }

  /**
   * Runs the one request that a key stands for, such as an `Idempotency-Key`, exactly once, whichever servers get it and however
   * often. Any server of the group gives a repeat the stored response. NOT_OWNER has the address of the server that is still at it.
   */
  once<Intent, Response>(
    key: string,
    steps: KeyRequest<Intent, Response> & OnceOptions,
    options?: OnceOptions,
  ): Promise<Response>;
  /**
   * The same for a client that numbers its requests under one key. A repeat of the latest request gets the stored response, and an
   * earlier request SEQUENCE_MISORDERED. NOT_OWNER has the address of the server to which the client should go.
   */
  once<Intent, Response>(
    key: string,
    request: number,
    steps: KeyRequest<Intent, Response>,
    options?: OnceOptions,
  ): Promise<Response>;
  async once(key: string, ...rest: unknown[]): Promise<unknown> {
    const isNumbered = typeof rest[0] !== "object";
    const [request, steps, more] = (isNumbered ? rest : [1, ...rest]) as [
      number,
      KeyCall["steps"],
      OnceOptions?,
    ];
    if (!Number.isSafeInteger(request) || request < 1)
      throw invalid(
        "request",
        request,
        "a client counts its requests with a number from 1. For an id, make it part of the key, and leave the number out",
      );
    checkText("key", key);
    for (const name of ["intent", "effect"] as const) checkFunction(name, steps?.[name]);
    if (this.#server.resolve === undefined)
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "once() needs the option resolve of connectKeys");
    // The steps of a numbered request may be any object of the program.
    for (const given of isNumbered ? [more] : [steps, more])
      checkOptions(given, ["fingerprint", ...DURATIONS]);
    const options: OnceOptions = { ...steps, ...more };
    const { deadlineMs = this.#settings.deadlineMs } = options;
    const fingerprint = digestOf(options.fingerprint);
    const call = {
      key,
      request,
      fingerprint,
      steps,
      ...lifetimeOf(options),
      atMs: this.#deadline(options),
      isSingle: !isNumbered,
      hasIntent: false,
    };
    const running = this.#work.inTurn(key, () => this.#run(call));
    const outcome = await within(
      this.#runtime.scheduler,
      Math.min(deadlineMs + DEADLINE_GRACE_MS, TIMER_MS_MAX),
      running,
    );
    if (outcome !== "late") return responseOf(key, call, outcome);
    const text = `request ${request} under resume key "${key}" has no outcome after ${deadlineMs} ms, and may still get one`;
    throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { next: "repeat the request" });
  }

  async #run(call: KeyCall): Promise<StoredOutcome> {
    await this.#leased(call.atMs);
    try {
      return await (this.#requests as KeyRequests).run(call);
    } catch (cause) {
      if (call.hasIntent || hasCode(cause, ErrorCode.OUTCOME_UNKNOWN)) this.#recoveries.later(call.key);
      if (this.#state !== "closed" || !hasCode(cause, ErrorCode.CANCELLED)) throw cause;
      throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, "the connection was closed during the request", {
        cause,
      });
    }
  }

  /**
   * Runs a function while this server owns the key, which it claims if that is new or orphaned. Several may run under one key. A
   * hand-over aborts their signals, and waits for them. NOT_OWNER has the address of the server that has the key.
   */
  async own<Result>(
    key: string,
    work: (key: KeyContext) => Result | Promise<Result>,
    options: KeyCallOptions & KeyLifetime = {},
  ): Promise<Result> {
    checkText("key", key);
    checkFunction("work", work);
    this.#handsOverKeys();
    const run = await this.#work.enter(key, ownedLifetimeOf(options), this.#deadline(options));
    try {
      return await work(run);
    } finally {
      run.exit();
    }
  }

  /**
   * A listener for `node:http` that runs each request at the owner of its key, as `own` does, until the handler has ended and the
   * response is over. Every server of the group needs the same listener at its `address`.
   */
  route<Name extends string | undefined>(
    keyOf: (request: IncomingMessage) => Name,
    handler: RequestHandler<KeyOfRequest<Name>>,
    options: RouteOptions = {},
  ): (request: IncomingMessage, response: ServerResponse) => void {
    const route = this.#routeOf(keyOf, handler, options);
    return lazyListener(
      this.#loadRouter().then((router) => router.requests(route, handler as RequestHandler<unknown>)),
    );
  }

  /** The same for the event `upgrade`, as of a WebSocket. The key is held until the socket has closed. */
  routeUpgrade<Name extends string | undefined>(
    keyOf: (request: IncomingMessage) => Name,
    handler: UpgradeHandler<KeyOfRequest<Name>>,
    options: RouteOptions = {},
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const route = this.#routeOf(keyOf, handler, options);
    const listener = lazyListener<[IncomingMessage, Duplex, Buffer]>(
      this.#loadRouter().then((router) => router.upgrades(route, handler as UpgradeHandler<unknown>)),
    );
    // Node has taken its own listener off the socket, so a reset would end the process.
    return (request, socket, head) =>
      listener(
        request,
        socket.on("error", () => {}),
        head,
      );
  }

  #routeOf(keyOf: Route["keyOf"], handler: unknown, options: RouteOptions): Route {
    const { deadlineMs = this.#settings.deadlineMs, graceMs = GRACE_MS, onError = warn } = options;
    for (const [name, value] of Object.entries({ keyOf, handler, onError })) checkFunction(name, value);
    for (const [name, ms] of Object.entries({ deadlineMs, graceMs }))
      if (!(typeof ms === "number" && ms >= 0)) throw invalid(name, ms, "a number of milliseconds");
    const { address } = this.#server;
    if (parseAddress(address ?? "") === null)
      throw invalid(
        "address",
        address,
        "route() needs this option of connectKeys, as HOST:PORT at which the peers reach this server",
      );
    const limited = (ms: number) => Math.min(ms, TIMER_MS_MAX);
    return {
      keyOf,
      onError,
      deadlineMs: limited(deadlineMs),
      graceMs: limited(graceMs),
      ...ownedLifetimeOf(options),
    };
  }

  #loadRouter(): Promise<KeyRouter> {
    this.#handsOverKeys();
    this.#router ??= import("./key-router.js").then(
      ({ KeyRouter }) => new KeyRouter(this.#asGroupServer(), this.#work, this.#runtime),
    );
    return this.#router;
  }

  #asGroupServer(): GroupServer {
    const isOpen = () => this.#state === "open";
    return {
      name: this.#server.server,
      isOpen: () => this.#state !== "closed",
      query: (query) => this.#commands.query(query, this.#deadline()),
      setLabel: (name, value) => this.#amend({ labels: { ...this.#record.labels, [name]: value } }),
      mayRecall: () => isOpen() && this.#commands.hasLifetimes && this.leaseLeftMs() > 0,
      recall: ({ key, epoch }) =>
        this.#commands.claim({ key: key ?? "", expectEpoch: epoch ?? 0 }, this.#deadline()),
      onServersChanged: (listener) => this.#onServersChanged.push(listener),
      onClosed: (listener) => (this.#state === "closed" ? listener() : void this.#onClosed.push(listener)),
    };
  }

  #handsOverKeys(): void {
    if (!this.#record.handsOverKeys) this.#amend({ handsOverKeys: true });
  }

  /** If the cluster cannot be told now, the next claim tries again. */
  #amend(change: v1.INodeRecord): void {
    this.#record = { ...this.#record, ...change };
    const atMs = this.#deadline();
    this.#registered?.then(() => this.#announce(atMs)).catch(() => undefined);
  }

  /** Registers again if the record has changed. These calls take turns, so that an earlier record does not replace a later one. */
  #announce(atMs: number): Promise<void> {
    const record = this.#record;
    if (this.#announced?.record === record) return this.#announced.done;
    this.#startWatch();
    const send = async () => {
      const node = { ...record, incarnation: this.#owner.nodeIncarnation };
      // With the earliest revision, this cannot bring back a server that the cluster has forgotten.
      const command = { registerNode: { node, afterPredecessor: true, seenRevision: 1 } };
      const { response } = await this.#link.call({ command }, atMs - this.#runtime.clock.monotonicMs());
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

  /**
   * Takes a key: a new one, or an orphaned one of this group. With `expectEpoch` it recalls the key from its living owner, and
   * waits until that has handed it over. It waits for the server's lease.
   */
  async claim(
    key: string,
    state: Uint8Array,
    options: KeyCallOptions & KeyLifetime & { readonly expectEpoch?: number } = {},
  ): Promise<v1.IResumeKeyRecord> {
    checkText("key", key);
    checkBytes("state", state);
    checkOptions(options, DURATIONS);
    const atMs = this.#deadline(options);
    const claim = { key, state, ...lifetimeOf(options), expectEpoch: options.expectEpoch ?? 0 };
    return this.#work.beforeLeaving(async () => {
      await this.#leased(atMs);
      return this.#commands.claim(claim, atMs);
    });
  }

  /** Stores state under a key that this server owns; with `expectVersion` only if nothing was stored since. */
  async store(
    key: string,
    epoch: number,
    state: Uint8Array,
    options: KeyCallOptions & { readonly expectVersion?: number } = {},
  ): Promise<v1.IResumeKeyRecord> {
    checkText("key", key);
    checkBytes("state", state);
    this.#requests?.forget(key);
    return this.#commands.store({ key, epoch }, state, options.expectVersion ?? 0, this.#deadline(options));
  }

  /** Gives a key up; its state is gone. */
  async release(key: string, epoch: number, options: KeyCallOptions = {}): Promise<void> {
    checkText("key", key);
    this.#requests?.forget(key);
    const atMs = this.#deadline(options);
    const lose = () =>
      this.#work.lose(
        { key, epoch },
        new HoldfastError(ErrorCode.UNKNOWN_KEY, `resume key "${key}" is released`),
      );
    // A claim that is in flight may begin another tenure meanwhile.
    lose();
    return this.#commands.release({ key, epoch }, atMs).finally(lose);
  }

  /** The record of a key as of now; null if there is none. */
  async get(key: string, options: KeyCallOptions = {}): Promise<v1.IResumeKeyRecord | null> {
    checkText("key", key);
    return (await this.#commands.read(key, this.#deadline(options))).keys?.[0] ?? null;
  }

  /** The keys of this server's group in the order of their names, read page by page. `deadlineMs` is for each page. */
  list(
    options: KeyCallOptions & { readonly prefix?: string; readonly withState?: boolean } = {},
  ): AsyncIterable<v1.IResumeKeyRecord> {
    const { prefix = "", withState = true } = options;
    return this.#select({ group: this.#server.group ?? "", prefix, withState }, options);
  }

  async *#select(query: v1.IKeysQuery, options: KeyCallOptions): AsyncGenerator<v1.IResumeKeyRecord> {
    for (let after: string | null = ""; after !== null; ) {
      const page: v1.IStateAnswer = await this.#commands.query(
        { keys: { ...query, after } },
        this.#deadline(options),
      );
      yield* page.keys ?? [];
      after = page.nextKey || null;
    }
  }

  /**
   * Tells the cluster of this server, and waits for its lease. The first claim does that by itself. Idempotent. Without a
   * `deadlineMs` of its own, it also waits out the lease of a former process of this name.
   */
  async register(options: KeyCallOptions = {}): Promise<void> {
    const waits =
      options.deadlineMs === undefined && this.#server.incarnation === undefined && this.#lease === null;
    const former = waits ? await this.#ownRecord() : undefined;
    await this.#leased(this.#deadline(options) + (former?.leaseMs ?? 0));
    await this.#announce(this.#deadline(options));
  }

  async #ownRecord(): Promise<v1.INodeRecord | undefined> {
    const { nodes } = await this.#commands.query({ nodes: {} }, this.#deadline());
    return nodes?.find(({ name }) => name === this.#owner.node);
  }

  /** How long this server may still count on its keys; zero or less: it may have been declared down. */
  leaseLeftMs(): number {
    return this.#lease?.leftMs() ?? 0;
  }

  /**
   * Stops gracefully: the functions of `own` are aborted and end, as do the calls of `once`. Then `onRecall` is called for each key, and the keys go to the server's peers without
   * waiting for its lease. If an `onRecall` fails, so does this, and the keys move when the lease has expired.
   */
  leave(options: KeyCallOptions = {}): Promise<void> {
    if (this.#state === "open") this.#left = this.#leave(options);
    return this.#left ?? Promise.resolve();
  }

  async #leave(options: KeyCallOptions): Promise<void> {
    checkedDeadline(options.deadlineMs ?? 0);
    this.#state = "leaving";
    try {
      const { deadlineMs = Infinity } = options;
      const ended = this.#work.leave();
      if (await (deadlineMs > TIMER_MS_MAX ? ended : within(this.#runtime.scheduler, deadlineMs, ended)))
        throw new HoldfastError(
          ErrorCode.DEADLINE_EXCEEDED,
          "work under a resume key has not ended in time",
          {
            next: "end the process, and its keys move",
          },
        );
      if (this.#lease === null) return;
      await this.#recallAll(options);
      this.#lease.close();
      const nodeDown = { node: this.#owner.node, incarnation: this.#owner.nodeIncarnation, cause: LEAVING };
      // Any rejection means that this incarnation has ended already.
      await this.#link.call({ command: { nodeDown } }, options.deadlineMs);
      await (await this.#router)?.drained();
    } catch (error) {
      // The keys are still this server's, so the end of its process is still worth a report.
      this.#endWatch = null;
      throw error;
    } finally {
      this.close();
    }
  }

  async #recallAll(options: KeyCallOptions): Promise<void> {
    const { server: node, onRecall } = this.#server;
    if (onRecall === undefined) return;
    const owned: OwnedKey[] = [];
    for await (const record of this.#select({ node }, options))
      if (this.#commands.isMine(record)) owned.push({ key: record.key ?? "", epoch: record.epoch ?? 0 });
    for (const recall of await Promise.allSettled(owned.map(async (key) => onRecall(key))))
      if (recall.status === "rejected") throw recall.reason;
  }

  /** Stops at once. The keys move when the lease has expired. */
  close(): void {
    this.#state = "closed";
    this.#work.close();
    for (const listener of this.#onClosed.splice(0)) listener();
    this.#membersTimer?.cancel();
    this.#recoveries.close();
    this.#watch?.close();
    this.#lease?.close();
    this.#endWatch?.close();
    this.#link.close();
    this.#onEnd();
  }

  #deadline({ deadlineMs = this.#settings.deadlineMs }: KeyCallOptions = {}): number {
    return this.#runtime.clock.monotonicMs() + checkedDeadline(deadlineMs);
  }

  /** Two processes that start at the same moment under one name must not get the same incarnation. */
  #incarnationAfter(floor: number): number {
    return floor + 1 + this.#runtime.random.below(1_000);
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
    const record = this.#record;
    const { node, revision } = await this.#registerNode(record, cluster.revision ?? 0, atMs);
    this.#announced = { record, done: Promise.resolve() };
    if (this.#state === "closed") throw new HoldfastError(ErrorCode.CANCELLED, "the connection was closed");
    const { server, onGain, resolve, onLeaseExpired, onLeaseLost } = this.#server;
    if (this.#server.watchdog) this.#endWatch = new EndWatch(this.#network, this.#runtime.random, server);
    const lease = new KeyLease(this.#network, this.#runtime, {
      server,
      endDigest: this.#endWatch?.digest ?? null,
      incarnation: this.#owner.nodeIncarnation,
      leaseMs: node?.leaseMs || limits.leaseMsDefault,
      nodes: this.#settings.nodes,
      dialTimeoutMs: this.#settings.attemptTimeoutMs,
      preferred: () => this.#link.address(),
      onCutOff: (address) => this.#link.leave(address),
      onExpired: () => {
        this.#work.loseAll(new HoldfastError(ErrorCode.LEASE_LOST, "the node lease has expired"));
        this.#tell(() => onLeaseExpired?.());
      },
      onLost: (error) => {
        this.#recoveries.close();
        this.#work.loseAll(error);
        this.#tell(() => onLeaseLost?.(error));
      },
    });
    this.#lease = lease;
    if (resolve) this.#requests = new KeyRequests(this.#commands, lease, resolve);
    this.#takeMembers(cluster);
    // The registration itself may have brought keys.
    this.#sinceRevision = (node?.leaseEpoch || revision || 1) - 1;
    if (onGain ?? record.handsOverKeys) this.#startWatch();
    if (this.#server.balance)
      void import("./key-balancer.js").then(({ KeyBalancer }) =>
        new KeyBalancer(this.#asGroupServer(), this.#runtime).start(),
      );
    return lease;
  }

  #startWatch(): void {
    if (this.#state === "closed") return;
    this.#watch ??= new KeyWatch(this.#network, this.#runtime, {
      server: this.#server.server,
      revision: this.#sinceRevision,
      address: () => this.#link.address(),
      onEvent: (event) => this.#onEvent(event),
      onResync: (since) => void this.#resync(since),
    });
  }

  async #registerNode(
    record: v1.INodeRecord,
    seenRevision: number,
    atMs: number,
  ): Promise<v1.ICommandResult> {
    const afterPredecessor = this.#server.incarnation === undefined;
    const node = { ...record, incarnation: this.#owner.nodeIncarnation };
    const command = { registerNode: { node, afterPredecessor, seenRevision } };
    const { response } = await this.#link.call({ command }, atMs - this.#runtime.clock.monotonicMs());
    const detail = response.error ?? response.result?.error;
    if (!detail || detail.code === ErrorCode.NO_CHANGE) return response.result ?? {};
    // The cluster has forgotten some server meanwhile, and has to know that this is no late copy.
    if (detail.code === ErrorCode.STALE_EPOCH && detail.epoch)
      return this.#registerNode(record, detail.epoch, atMs);
    if (!afterPredecessor || detail.code !== ErrorCode.PRECONDITION_FAILED || !detail.epoch)
      throw HoldfastError.fromDetail(detail);
    // The clock of an earlier process was ahead of this one's.
    this.#owner = { ...this.#owner, nodeIncarnation: this.#incarnationAfter(detail.epoch) };
    return this.#registerNode(record, seenRevision, atMs);
  }

  #takeMembers({ members, cluster }: v1.IStateAnswer): void {
    const voters = (members ?? []).flatMap(({ learner, grpcAddress }) => (!learner && grpcAddress) || []);
    if (voters.length > 0) {
      const isOrdered = (cluster?.level ?? 0) >= ORDERED_VERSION;
      this.#endWatch?.reportTo([...this.#settings.nodes, ...voters]);
      this.#lease?.setCoordinators(voters, isOrdered);
      this.#link.leavesStalledNodes = isOrdered;
      this.#commands.hasLifetimes = (cluster?.level ?? 0) >= LIFETIMES_VERSION;
    }
    this.#link.learn(voters);
    if (this.#state === "closed") return;
    this.#membersTimer = this.#runtime.scheduler.after(MEMBERS_EVERY_MS, () => {
      void this.#commands
        .query({ cluster: {} }, this.#deadline())
        .catch(() => ({}))
        .then(async (response) => {
          await this.#checkRegistration();
          this.#takeMembers(response);
        });
    });
  }

  /** A server that wakes up after the cluster has forgotten it gets no LEASE_LOST for its heartbeats. */
  async #checkRegistration(): Promise<void> {
    if (!this.#commands.hasLifetimes || this.leaseLeftMs() > 0) return;
    const record = await this.#ownRecord().catch(() => null);
    if (record === null || record?.incarnation === this.#owner.nodeIncarnation) return;
    const text = `${this.#owner.node} was declared down, and the cluster has forgotten this incarnation`;
    this.#lease?.lose(new HoldfastError(ErrorCode.LEASE_LOST, text));
  }

  /** A listener that throws is its program's bug: that surfaces as an uncaught error, outside the library's work. */
  #tell(listener: () => void): void {
    queueMicrotask(listener);
  }

  /** A server that leaves must not begin to work under a key that `onRecall` may have passed. */
  #gained(key: v1.IResumeKeyRecord): void {
    const { onGain } = this.#server;
    if (onGain !== undefined && this.#state === "open") this.#tell(() => onGain(key));
  }

  #onEvent({ kind, key, effect, nodeRecord }: v1.IEvent): void {
    if (nodeRecord?.foreign) for (const listener of this.#onServersChanged) listener();
    if (effect?.key && this.#commands.isMine(effect)) this.#recoveries.now(effect.key);
    if (!key || !this.#commands.isMine(key)) return;
    const owned = { key: key.key ?? "", epoch: key.epoch ?? 0 };
    if (kind === "key-moved") this.#gained(key);
    else if (kind === "key-recalled") void this.#work.recall(owned);
    else
      this.#work.lose(
        owned,
        new HoldfastError(ErrorCode.UNKNOWN_KEY, `an operator has removed resume key "${owned.key}"`),
      );
  }

  async #handOver(owned: OwnedKey): Promise<void> {
    await this.#server.onRecall?.(owned);
    await this.#commands.handOver(owned, this.#deadline()).catch(async () => {
      const kept = await this.get(owned.key);
      if (kept && this.#commands.isMine(kept)) this.#gained(kept);
    });
  }

  /** Finds in the state what the lost events would have told. A recall needs no such help, since it is repeated. */
  async #resync(since: number): Promise<void> {
    const { server: node, onGain } = this.#server;
    this.#work.forgetIdle();
    for (const listener of this.#onServersChanged) listener();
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

function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? (error.stack ?? error.message) : String(error), {
    code: "HOLDFAST_ROUTE",
  });
}

function ownedLifetimeOf(options: KeyLifetime): Required<KeyLifetime> {
  checkOptions(options, [...DURATIONS, "graceMs"]);
  const lifetime = lifetimeOf(options);
  if (lifetime.ttlMs === 0 || lifetime.ttlMs >= OWNED_TTL_MS_MIN) return lifetime;
  throw invalid("ttlMs", options.ttlMs, `at least ${OWNED_TTL_MS_MIN}`);
}

/** Throws INVALID_ARGUMENT: the wire would silently cut a duration that does not fit. */
function lifetimeOf({ ttlMs = 0, timeoutMs = 0 }: KeyLifetime): Required<KeyLifetime> {
  for (const [name, ms] of [
    ["ttlMs", ttlMs],
    ["timeoutMs", timeoutMs],
  ] as const)
    if (!(typeof ms === "number" && ms >= 0 && ms <= DURATION_MS_MAX))
      throw invalid(name, ms, `a number up to ${DURATION_MS_MAX}, which is 49 days`);
  return { ttlMs: Math.ceil(ttlMs), timeoutMs: Math.ceil(timeoutMs) };
}
