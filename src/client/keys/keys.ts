import type { IncomingMessage, ServerResponse } from "node:http";
import type { Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Duplex } from "node:stream";
import type { Runtime } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import {
  checkOptionalBytes,
  checkedDeadline,
  checkFunction,
  checkOptions,
  checkText,
  invalid,
} from "../connection/arguments.js";
import { CoordinatorLink, type LinkSettings } from "../connection/coordinator-link.js";
import { hasCode, isFenced, KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyEvents, moved } from "./key-events.js";
import type { KeyLease, StartLeaseThread } from "./key-lease.js";
import { leave } from "./key-leaving.js";
import {
  DURATIONS,
  type KeyCallOptions,
  type KeyLifetime,
  lifetimeOf,
  type OnceOptions,
  type OneRequestOptions,
  ownedLifetimeOf,
  TIMER_MS_MAX,
} from "./key-options.js";
import { onceCallOf } from "./key-once.js";
import { tell } from "./key-ownership.js";
import type { KeyWithoutState, StoredKey } from "./key-records.js";
import { KeyRecoveries } from "./key-recoveries.js";
import { firstOwnerOf, KeyRegistration } from "./key-registration.js";
import { type KeyCall, type KeyRequest, KeyRequests } from "./key-requests.js";
import {
  type AppHandler,
  type Http2RequestHandler,
  type KeyMiddleware,
  type KeyName,
  type KeyOfRequest,
  type KeyPlugin,
  KeyRoutes,
  type PluginRequest,
  type RequestHandler,
  type RouteOptions,
  type UpgradeHandler,
} from "./routing/route.js";
import {
  type GroupServer,
  type KeyServerOptions,
  nodeRecordOf,
  type ServerParts,
  type ServerState,
} from "./key-server.js";
import { type KeyContext, StateChanged, subjectOf, type Tenure } from "./key-tenure.js";
import { KeyTenures } from "./key-tenures.js";
import { isOutcome, responseOf, type StoredOutcome } from "./key-values.js";
import { KeyWork } from "./key-work.js";
import type {
  FetchInit,
  KeptTask,
  KeyObject,
  ObjectKey,
  ObjectOptions,
  OpenObject,
  TaskOptions,
} from "./objects/object-api.js";
import { type KeyObjects, ServerObjects } from "./objects/objects.js";
import type { ClientNetwork } from "../connection/transport-api.js";

/** A command that ends at its deadline knows better what went wrong, so `once` waits this long for it. */
const DEADLINE_GRACE_MS = 200;

let balancer: Promise<typeof import("./key-balancer.js")> | undefined;
/** A program that balances nothing loads none of it. A simulation, which cannot wait for a disk, calls this beforehand. */
export const loadBalancer = () => (balancer ??= import("./key-balancer.js"));

/**
 * Resume keys: opaque state of a server of the user's, kept by the cluster under a key that the server chooses, with an
 * owner and a fencing epoch. No call takes effect twice, or after a later one on the same key. All calls share one stream.
 */
export class ResumeKeys {
  readonly #runtime: Runtime;
  readonly #settings: LinkSettings;
  readonly #server: KeyServerOptions;
  readonly #onEnd: () => void;
  readonly #link: CoordinatorLink;
  readonly #commands: KeyCommands;
  readonly #parts: ServerParts;
  readonly #tenures: KeyTenures;
  readonly #work: KeyWork;
  readonly #onClosed: (() => void)[] = [];
  readonly #recoveries: KeyRecoveries;
  readonly #events: KeyEvents;
  readonly #registration: KeyRegistration;
  readonly #routes: KeyRoutes;
  readonly #objects: ServerObjects;
  #requests: KeyRequests | null = null;
  #left: Promise<void> | null = null;
  #state: ServerState = "open";

  constructor(
    network: ClientNetwork,
    runtime: Runtime,
    settings: LinkSettings,
    server: KeyServerOptions,
    onEnd: () => void = () => {},
    startLeaseThread?: StartLeaseThread,
  ) {
    const record = nodeRecordOf(server);
    const owner = firstOwnerOf(server, runtime);
    this.#runtime = runtime;
    this.#settings = settings;
    this.#server = server;
    this.#onEnd = onEnd;
    this.#link = new CoordinatorLink(network, runtime, settings);
    this.#commands = new KeyCommands(this.#link, runtime, {
      group: server.group ?? "",
      deadlineMs: settings.deadlineMs,
      owner: () => this.#registration.owner,
      isOpen: () => this.#state === "open",
      onClaimed: (key, isNew) => this.#events.claimed(key, isNew),
      onTimeToLive: (key, ttlMs, sentMs) => this.#tenures.shortenTtl(key, ttlMs, sentMs),
      onStored: (key, state, version) => this.#tenures.stored(key, state, version),
      onDoubt: (key, error) => this.#tenures.lose(key, error),
      onLeaseLost: (error) => this.#registration.lease?.lose(error),
    });
    this.#tenures = new KeyTenures(this.#commands, runtime, {
      lease: { leftMs: () => this.leaseLeftMs() },
      store: (tenure, state, expectVersion) => this.#storeUnder(tenure, state, expectVersion),
      onInterrupted: (key, why) => {
        this.#events.lost(key, why);
        void this.#events.recheck(key);
      },
    });
    this.#work = new KeyWork(this.#tenures, runtime, {
      ready: async (atMs) => {
        await this.#registration.leased(atMs);
        await this.#registration.announce(atMs);
      },
      letGo: async (key) => server.onRecall?.(key),
      handOver: (key, to) => this.#handOver(key, to),
      onKept: (key) => this.#events.kept(key),
    });
    this.#recoveries = new KeyRecoveries(runtime.scheduler, (key) =>
      this.#work.inTurn(key, async () => this.#requests?.recover(key, this.#deadline())),
    );
    const parts: ServerParts = {
      network,
      runtime,
      settings,
      server,
      link: this.#link,
      commands: this.#commands,
      startLeaseThread,
      state: () => this.#state,
      deadline: (options) => this.#deadline(options),
    };
    this.#parts = parts;
    this.#registration = new KeyRegistration(parts, record, owner, {
      onRegistered: (lease, registered, sinceRevision) =>
        this.#onRegistered(lease, registered, sinceRevision),
      onAmended: () => this.#events.start(),
      onExpired: () => {
        this.#events.lostAll(new HoldfastError(ErrorCode.LEASE_LOST, "the node lease has expired"));
        tell(() => server.onLeaseExpired?.());
      },
      onReturned: () => this.#events.leaseReturned(),
      onLost: (error) => {
        this.#recoveries.close();
        this.#events.lostAll(error);
        tell(() => server.onLeaseLost?.(error));
      },
    });
    this.#routes = new KeyRoutes(parts, this.#asGroupServer(), this.#work, () =>
      this.#registration.handsOverKeys(),
    );
    this.#objects = new ServerObjects({
      parts,
      work: this.#work,
      tenures: this.#tenures,
      registration: this.#registration,
      routes: this.#routes,
      release: ({ key, epoch }, atMs) =>
        this.release(key, epoch, { deadlineMs: atMs - runtime.clock.monotonicMs() }),
    });
    this.#events = new KeyEvents(parts, this.#tenures, this.#work, this.#recoveries, this.#objects);
  }

  #onRegistered(lease: KeyLease, record: v1.INodeRecord, sinceRevision: number): void {
    const { resolve, onGain, onLoss, balance } = this.#server;
    if (resolve) this.#requests = new KeyRequests(this.#commands, lease, this.#work, resolve);
    this.#events.sinceRevision = sinceRevision;
    if (onGain ?? onLoss ?? (record.handsOverKeys || record.callsOnly)) this.#events.start();
    if (balance)
      void loadBalancer().then(({ KeyBalancer }) =>
        new KeyBalancer(this.#asGroupServer(), this.#runtime).start(),
      );
  }

  /** Gives each key an object at its owner. `open` makes it before its first call there. */
  objects<Kind extends KeyObject>(open: OpenObject<Kind>, options: ObjectOptions = {}): KeyObjects<Kind> {
    return this.#objects.define(open, options);
  }

  /**
   * Keeps a function running at exactly one server of the group, until it is removed. It is called again when it has ended or
   * thrown, and after an outage or a move. Every server may call this for the same name.
   */
  keep(name: string, work: (key: ObjectKey) => unknown, options: TaskOptions = {}): KeptTask {
    return this.#objects.keep(name, work, options);
  }

  /** Calls the `request` of a key's object, straight at its owner. `path` begins with a slash. */
  async fetch(key: string, path = "/", init: FetchInit = {}): Promise<Response> {
    checkText("key", key);
    if (typeof path !== "string" || !path.startsWith("/"))
      throw invalid("path", path, "a path that begins with a slash");
    this.#registration.callsOnly();
    return this.#routes.fetch(key, path, init, async (atMs) => {
      await this.#registration.leased(atMs);
      await this.#registration.announce(atMs);
    });
  }

  /**
   * Runs the one request that a key stands for, such as an `Idempotency-Key`, exactly once, whichever servers get it and however
   * often. Any server of the group gives a repeat the stored response. NOT_OWNER has the address of the server that is still at it.
   */
  once<Intent, Response>(
    key: string,
    steps: KeyRequest<Intent, Response> & OneRequestOptions,
    options?: OneRequestOptions,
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
    const { call, deadlineMs } = onceCallOf(this.#parts, key, rest);
    const running = this.#work.inTurn(key, () => this.#run(call));
    const outcome = await within(
      this.#runtime.scheduler,
      Math.min(deadlineMs + DEADLINE_GRACE_MS, TIMER_MS_MAX),
      running,
    );
    if (outcome !== "late") return responseOf(key, call, outcome);
    const text = `request ${call.request} under resume key "${key}" has no outcome after ${deadlineMs} ms, and may still get one`;
    throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { next: "repeat the request" });
  }

  async #run(call: KeyCall): Promise<StoredOutcome> {
    await this.#registration.leased(call.atMs);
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
    this.#registration.handsOverKeys();
    const run = await this.#work.join(key, ownedLifetimeOf(options), this.#deadline(options));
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
  route<Name extends KeyName>(
    keyOf: (request: IncomingMessage) => Name,
    handler: RequestHandler<KeyOfRequest<Name>>,
    options?: RouteOptions,
  ): (request: IncomingMessage, response: ServerResponse) => void;
  /** The same for `node:http2`. */
  route<Name extends KeyName>(
    keyOf: (request: Http2ServerRequest) => Name,
    handler: Http2RequestHandler<KeyOfRequest<Name>>,
    options?: RouteOptions,
  ): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
  route(keyOf: unknown, handler: unknown, options: RouteOptions = {}): unknown {
    return this.#routes.requests(keyOf as () => KeyName, handler as RequestHandler<unknown>, options);
  }

  /** `route` as middleware for Express. What follows it runs at the key's owner, and has the key as `request.key`. */
  middleware<Request extends IncomingMessage>(
    keyOf: (request: Request) => KeyName,
    options: RouteOptions = {},
  ): KeyMiddleware<Request> {
    return this.#routes.middleware(keyOf, options);
  }

  /** The same as a plugin for Fastify. It applies to the routes of the scope that registers it. */
  fastify<Request = PluginRequest>(
    keyOf: (request: Request) => KeyName,
    options: RouteOptions = {},
  ): KeyPlugin {
    return this.#routes.plugin(keyOf, options);
  }

  /** A handler for `route` and `routeUpgrade` that gives each request to the server at HOST:PORT, such as one for gRPC. */
  forwardTo(address: string): AppHandler {
    return this.#routes.forwardTo(address);
  }

  /** The same for the event `upgrade`, as of a WebSocket. The key is held until the socket has closed. */
  routeUpgrade<Name extends KeyName>(
    keyOf: (request: IncomingMessage) => Name,
    handler: UpgradeHandler<KeyOfRequest<Name>>,
    options: RouteOptions = {},
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    return this.#routes.upgrades(keyOf, handler as UpgradeHandler<unknown>, options);
  }

  #asGroupServer(): GroupServer {
    const isOpen = () => this.#state === "open";
    return {
      name: this.#server.server,
      isOpen: () => this.#state !== "closed",
      query: (query) => this.#commands.query(query, this.#deadline()),
      setLabel: (name, value) => this.#registration.setLabel(name, value),
      expiredLease: () => (this.#registration.lease?.isExpired ? this.#registration.lease : null),
      mayOffer: () => isOpen() && this.#commands.hasOffers && this.leaseLeftMs() > 0,
      isIdle: (key) => this.#work.isIdle(key),
      offer: (key, to) => this.#work.recall(key, to),
      onServersChanged: (listener) => this.#events.onServersChanged(listener),
      onClosed: (listener) => (this.#state === "closed" ? listener() : void this.#onClosed.push(listener)),
    };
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
    checkOptionalBytes("state", state);
    checkOptions(options, DURATIONS);
    const atMs = this.#deadline(options);
    const claim = { key, state, ...lifetimeOf(options), expectEpoch: options.expectEpoch ?? 0 };
    this.#registration.claimsKeys();
    return this.#work.beforeLeaving(async () => {
      await this.#registration.leased(atMs);
      return this.#commands.claim(claim, atMs);
    });
  }

  /** Stores state under a key that this server owns; with `expectVersion` only if nothing was stored since. */
  async store(
    key: string,
    epoch: number,
    state: Uint8Array,
    options: KeyCallOptions & { readonly expectVersion?: number } = {},
  ): Promise<StoredKey> {
    checkText("key", key);
    checkOptionalBytes("state", state);
    this.#requests?.forget(key);
    const atMs = this.#deadline(options);
    return this.#commands.store(
      { key, epoch },
      state,
      options.expectVersion ?? 0,
      atMs,
    ) as Promise<StoredKey>;
  }

  async #storeUnder(
    { key, epoch, state: before }: Tenure,
    state: Uint8Array,
    expectVersion: number,
  ): Promise<void> {
    if (this.#server.resolve !== undefined && (this.#work.hasRequest(key) || isOutcome(before)))
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `${subjectOf(key)} has a request of once(), which would run again after this store`,
        { next: "give once() a key of its own" },
      );
    await this.store(key, epoch, state, { expectVersion }).catch((error: unknown) => {
      throw hasCode(error, ErrorCode.PRECONDITION_FAILED) ? new StateChanged(key) : error;
    });
  }

  /** Gives a key up; its state is gone. */
  async release(key: string, epoch: number, options: KeyCallOptions = {}): Promise<void> {
    checkText("key", key);
    this.#requests?.forget(key);
    const atMs = this.#deadline(options);
    const owned = { key, epoch };
    const why = new HoldfastError(ErrorCode.UNKNOWN_KEY, `${subjectOf(key)} is released`);
    this.#tenures.release(owned, why);
    this.#events.lost(owned, why);
    try {
      await this.#commands.release(owned, atMs);
      this.#events.gone(owned, why);
    } catch (error) {
      // A claim that was in flight may have begun another tenure meanwhile.
      this.#tenures.release(owned, why);
      void this.#events.recheck(owned);
      throw error;
    }
  }

  /** The record of a key as of now; null if there is none. */
  async get(key: string, options: KeyCallOptions = {}): Promise<v1.IResumeKeyRecord | null> {
    checkText("key", key);
    return (await this.#commands.read(key, this.#deadline(options))).keys?.[0] ?? null;
  }

  /** The keys of this server's group in the order of their names, read page by page. `deadlineMs` is for each page. */
  list(
    options: KeyCallOptions & { readonly prefix?: string; readonly withState: false },
  ): AsyncIterable<KeyWithoutState>;
  list(
    options?: KeyCallOptions & { readonly prefix?: string; readonly withState?: boolean },
  ): AsyncIterable<v1.IResumeKeyRecord>;
  list(
    options: KeyCallOptions & { readonly prefix?: string; readonly withState?: boolean } = {},
  ): AsyncIterable<v1.IResumeKeyRecord> {
    const { prefix = "", withState = true } = options;
    return this.#select({ group: this.#server.group ?? "", prefix, withState }, options);
  }

  async *#select(query: v1.IKeysQuery, options: KeyCallOptions): AsyncGenerator<v1.IResumeKeyRecord> {
    for await (const page of this.#commands.pages(query, () => this.#deadline(options))) yield* page;
  }

  /**
   * Tells the cluster of this server, and waits for its lease. The first claim does that by itself. Idempotent. Without a
   * `deadlineMs` of its own, it also waits out the lease of a former process of this name.
   */
  register(options: KeyCallOptions = {}): Promise<void> {
    return this.#registration.register(options);
  }

  /** How long this server may still count on its keys; zero or less: it may have been declared down. */
  leaseLeftMs(): number {
    return this.#registration.lease?.leftMs() ?? 0;
  }

  /**
   * Stops gracefully: all work is asked to end, and each key goes to a peer when its own work has, after `onRecall`. If an `onRecall`
   * fails, so does this, and the keys that are left move when the lease has expired.
   */
  leave(options: KeyCallOptions = {}): Promise<void> {
    if (this.#state === "open") this.#left = this.#leave(options);
    return this.#left ?? Promise.resolve();
  }

  async #leave(options: KeyCallOptions): Promise<void> {
    checkedDeadline(options.deadlineMs ?? 0);
    this.#state = "leaving";
    try {
      const leaver = {
        parts: this.#parts,
        work: this.#work,
        registration: this.#registration,
        drained: (isLast: boolean) => this.#routes.drained(isLast),
        onLeft: () => this.#events.lostAll(new HoldfastError(ErrorCode.STOPPING, "the server has left")),
      };
      await leave(leaver, options);
    } catch (error) {
      // The keys are still this server's, so the end of its process is still worth a report.
      this.#registration.keepWatchdog();
      throw error;
    } finally {
      this.close();
    }
  }

  /** Stops at once. The keys move when the lease has expired. */
  close(): void {
    this.#state = "closed";
    this.#work.close();
    this.#events.lostAll(new HoldfastError(ErrorCode.CANCELLED, "the connection was closed"));
    for (const listener of this.#onClosed.splice(0)) listener();
    this.#recoveries.close();
    this.#objects.close();
    this.#events.close();
    this.#registration.close();
    this.#link.close();
    this.#onEnd();
  }

  #deadline(options: KeyCallOptions = {}): number {
    checkOptions(options, ["deadlineMs"]);
    const { deadlineMs = this.#settings.deadlineMs } = options;
    return this.#runtime.clock.monotonicMs() + checkedDeadline(deadlineMs);
  }

  async #handOver(owned: OwnedKey, to: string): Promise<boolean> {
    const why = moved(owned.key);
    this.#events.lost(owned, why);
    try {
      await this.#commands.handOver(owned, to, this.#deadline());
    } catch (error) {
      if (!isFenced(error)) return false;
    }
    this.#events.gone(owned, why);
    return true;
  }
}
