import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Runtime } from "../runtime/api.js";
import { within } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import {
  checkOptionalBytes,
  checkedDeadline,
  checkFunction,
  checkOptions,
  checkText,
  invalid,
} from "./arguments.js";
import { CoordinatorLink, type LinkSettings } from "./coordinator-link.js";
import { hasCode, KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyEvents, tell } from "./key-events.js";
import type { KeyLease } from "./key-lease.js";
import {
  DURATIONS,
  type KeyCallOptions,
  type KeyLifetime,
  lifetimeOf,
  type OnceOptions,
  ownedLifetimeOf,
  TIMER_MS_MAX,
} from "./key-options.js";
import { KeyRecoveries } from "./key-recoveries.js";
import { firstOwnerOf, KeyRegistration } from "./key-registration.js";
import { type KeyCall, type KeyRequest, KeyRequests } from "./key-requests.js";
import {
  type KeyOfRequest,
  KeyRoutes,
  type RequestHandler,
  type RouteOptions,
  type UpgradeHandler,
} from "./key-route.js";
import {
  type GroupServer,
  type KeyServerOptions,
  nodeRecordOf,
  type ServerParts,
  type ServerState,
} from "./key-server.js";
import type { KeyContext } from "./key-tenure.js";
import { digestOf, responseOf, type StoredOutcome } from "./key-values.js";
import { KeyWork } from "./key-work.js";
import type { ClientNetwork } from "./transport-api.js";

/** A command that ends at its deadline knows better what went wrong, so `once` waits this long for it. */
const DEADLINE_GRACE_MS = 200;

/**
 * Resume keys: opaque state of a file server that is not ours, kept by the cluster under a key that the server chooses, with an
 * owner and a fencing epoch. No call takes effect twice, or after a later one on the same key. All calls share one stream.
 */
export class ResumeKeys {
  readonly #runtime: Runtime;
  readonly #settings: LinkSettings;
  readonly #server: KeyServerOptions;
  readonly #onEnd: () => void;
  readonly #link: CoordinatorLink;
  readonly #commands: KeyCommands;
  readonly #work: KeyWork;
  readonly #onClosed: (() => void)[] = [];
  readonly #recoveries: KeyRecoveries;
  readonly #events: KeyEvents;
  readonly #registration: KeyRegistration;
  readonly #routes: KeyRoutes;
  #requests: KeyRequests | null = null;
  #left: Promise<void> | null = null;
  #state: ServerState = "open";

  constructor(
    network: ClientNetwork,
    runtime: Runtime,
    settings: LinkSettings,
    server: KeyServerOptions,
    onEnd: () => void = () => {},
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
      onClaimed: (key) => this.#events.gained(key),
      onTimeToLive: (key, ttlMs, sentMs) => this.#work.limit(key, ttlMs, sentMs),
      onStored: (key, state) => this.#work.stored(key, state),
      onDoubt: (key, error) => this.#work.lose(key, error),
      onLeaseLost: (error) => this.#registration.lease?.lose(error),
    });
    this.#work = new KeyWork(this.#commands, runtime, {
      usesOnce: server.resolve !== undefined,
      leaseLeftMs: () => this.leaseLeftMs(),
      ready: async (atMs) => {
        await this.#registration.leased(atMs);
        await this.#registration.announce(atMs);
      },
      store: ({ key, epoch }, state) => this.store(key, epoch, state),
      handOver: (key) => this.#handOver(key),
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
      state: () => this.#state,
      deadline: (options) => this.#deadline(options),
    };
    this.#events = new KeyEvents(parts, this.#work, this.#recoveries);
    this.#registration = new KeyRegistration(parts, record, owner, {
      onRegistered: (lease, registered, sinceRevision) =>
        this.#onRegistered(lease, registered, sinceRevision),
      onAmended: () => this.#events.start(),
      onExpired: () => {
        this.#work.loseAll(new HoldfastError(ErrorCode.LEASE_LOST, "the node lease has expired"));
        tell(() => server.onLeaseExpired?.());
      },
      onLost: (error) => {
        this.#recoveries.close();
        this.#work.loseAll(error);
        tell(() => server.onLeaseLost?.(error));
      },
    });
    this.#routes = new KeyRoutes(parts, this.#asGroupServer(), this.#work, () =>
      this.#registration.handsOverKeys(),
    );
  }

  #onRegistered(lease: KeyLease, record: v1.INodeRecord, sinceRevision: number): void {
    const { resolve, onGain, balance } = this.#server;
    if (resolve) this.#requests = new KeyRequests(this.#commands, lease, resolve);
    this.#events.sinceRevision = sinceRevision;
    if (onGain ?? record.handsOverKeys) this.#events.start();
    if (balance)
      void import("./key-balancer.js").then(({ KeyBalancer }) =>
        new KeyBalancer(this.#asGroupServer(), this.#runtime).start(),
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
    return this.#routes.requests(keyOf, handler as RequestHandler<unknown>, options);
  }

  /** The same for the event `upgrade`, as of a WebSocket. The key is held until the socket has closed. */
  routeUpgrade<Name extends string | undefined>(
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
      mayRecall: () => isOpen() && this.#commands.hasLifetimes && this.leaseLeftMs() > 0,
      recall: ({ key, epoch }) =>
        this.#commands.claim({ key: key ?? "", expectEpoch: epoch ?? 0 }, this.#deadline()),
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
  ): Promise<v1.IResumeKeyRecord> {
    checkText("key", key);
    checkOptionalBytes("state", state);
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
  register(options: KeyCallOptions = {}): Promise<void> {
    return this.#registration.register(options);
  }

  /** How long this server may still count on its keys; zero or less: it may have been declared down. */
  leaseLeftMs(): number {
    return this.#registration.lease?.leftMs() ?? 0;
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
      if (this.#registration.lease === null) return;
      await this.#recallAll(options);
      await this.#registration.leave(options.deadlineMs);
      await this.#routes.drained();
    } catch (error) {
      // The keys are still this server's, so the end of its process is still worth a report.
      this.#registration.keepWatchdog();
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
    this.#recoveries.close();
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

  async #handOver(owned: OwnedKey): Promise<void> {
    await this.#server.onRecall?.(owned);
    await this.#commands.handOver(owned, this.#deadline()).catch(async () => {
      const kept = await this.get(owned.key);
      if (kept && this.#commands.isMine(kept)) this.#events.gained(kept);
    });
  }
}
