/** The entrances of objects and kept tasks. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Duplex } from "node:stream";
import { sleep } from "../../../runtime/wait.js";
import { classOf, ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { KEPT } from "../../../wire/key-entries.js";
import type { v1 } from "../../../wire/index.js";
import { checkFunction, checkText, invalid } from "../../connection/arguments.js";
import type { OwnedKey } from "../key-commands.js";
import { ownedOf } from "../key-ownership.js";
import type { KeyRegistration } from "../key-registration.js";
import type { KeyTenures } from "../key-tenures.js";
import type { KeyWork } from "../key-work.js";
import type { KeyName, KeyRoutes } from "../routing/route.js";
import type { Handling } from "../routing/route-options.js";
import { makeKept, removeKept, type TaskServer } from "./kept-tasks.js";
import { ObjectAlarms } from "./object-alarms.js";
import type { KeptTask, KeyObject, ObjectKey, ObjectOptions, OpenObject, TaskOptions } from "./object-api.js";
import { kindOf, ObjectKinds, type RoutedKind } from "./object-kinds.js";
import { handlerOf } from "./object-requests.js";
import type { Stay } from "./object-stay.js";
import { ObjectTable } from "./object-table.js";

const AGAIN_MS = 1_000;

/** What `objects` returns. */
export interface KeyObjects<Kind extends KeyObject = KeyObject> {
  /** A listener that gives each request to the `request` of its key's object. One without a key of these objects gets 404. */
  route(
    keyOf: (request: IncomingMessage) => KeyName,
  ): (request: IncomingMessage, response: ServerResponse) => void;
  route(
    keyOf: (request: Http2ServerRequest) => KeyName,
  ): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
  /** The same for the event `upgrade`. */
  routeUpgrade(
    keyOf: (request: IncomingMessage) => KeyName,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void;
  /** Runs a function with a key's object at this server, which claims a new or orphaned key. A peer's key gets NOT_OWNER. */
  use<Result>(
    key: string,
    work: (object: Kind, key: ObjectKey) => Result | PromiseLike<Result>,
  ): Promise<Result>;
  /** Keeps a key's object open at exactly one server, as `keep` does with a task. */
  keep(key: string): KeptTask;
}

export interface ObjectServer extends Omit<TaskServer, "table"> {
  readonly work: KeyWork;
  readonly tenures: KeyTenures;
  readonly registration: KeyRegistration;
  readonly routes: KeyRoutes;
}

export class ServerObjects {
  readonly #kinds = new ObjectKinds();
  readonly #table: ObjectTable;
  readonly #alarms: ObjectAlarms;
  #hasJoined = false;

  constructor(private readonly server: ObjectServer) {
    const { parts, work, tenures } = server;
    this.#table = new ObjectTable(parts, work, tenures, (...note) => this.#alarms.note(...note));
    this.#alarms = new ObjectAlarms(parts, work, this.#table, (key, isKept) =>
      isKept ? this.#kinds.kept.get(key) : this.#kinds.of(key),
    );
    server.routes.serveCalls((key) => {
      const kind = this.#kinds.of(key);
      return (
        kind && { route: kind.route, handling: { keyOf: () => key, handle: handlerOf(this.#table, kind) } }
      );
    });
  }

  /** It needs to hear of every key that the server has. */
  get isInUse(): boolean {
    return !this.#kinds.isEmpty;
  }

  owned(record: v1.IResumeKeyRecord): void {
    if (record.alarmMs) this.#alarms.note(ownedOf(record), record.alarmMs, false);
  }

  gone(owned: OwnedKey): void {
    this.#alarms.forget(owned);
  }

  close(): void {
    this.#table.close();
    this.#alarms.close();
  }

  define<Kind extends KeyObject>(open: OpenObject<Kind>, options: ObjectOptions): KeyObjects<Kind> {
    const { routes } = this.server;
    const kind = kindOf(open, options, (given) => routes.routeOf(given));
    this.#kinds.add(options.prefix ?? "", kind);
    this.#join(kind);
    const checked = (key: string) => {
      checkText("key", key);
      if (this.#kinds.of(key) === kind) return key;
      throw invalid("key", key, `one of these objects, which have the prefix "${options.prefix ?? ""}"`);
    };
    return {
      route: (keyOf: unknown) => routes.requestListener(kind.route, this.#handling(kind, keyOf)) as never,
      routeUpgrade: (keyOf) => routes.upgradeListener(kind.route, this.#handling(kind, keyOf)),
      use: async (key, work) => {
        checkFunction("work", work);
        // What the program has just made up exists only here, so a drain cannot send it to a peer.
        const use = (object: KeyObject, stay: Stay) => work(object as Kind, stay.key);
        return await this.#table.use(checked(key), kind, use, true);
      },
      keep: (key) => this.#keep(checked(key), kind),
    };
  }

  keep(key: string, work: (key: ObjectKey) => unknown, options: TaskOptions): KeptTask {
    checkText("name", key);
    checkFunction("work", work);
    const routeOf = (given: ObjectOptions) => this.server.routes.routeOf(given);
    const kind = { ...kindOf(() => ({}), options, routeOf), work };
    this.#join(kind);
    return this.#keep(key, kind);
  }

  /** A client's request must not reach a task, or the objects of another prefix. */
  #handling(kind: RoutedKind, keyOf: unknown): Handling {
    checkFunction("keyOf", keyOf);
    const own = (key: unknown) => {
      if (key === undefined || key === null) return undefined;
      checkText("key", key);
      return this.#kinds.of(key as string) === kind ? (key as string) : undefined;
    };
    return {
      keyOf: (request) => {
        const named = (keyOf as Handling["keyOf"])(request);
        return typeof named === "object" ? Promise.resolve(named).then(own) : own(named);
      },
      handle: handlerOf(this.#table, kind),
    };
  }

  /** The server registers without a request, because it may inherit alarms. */
  #join(kind: RoutedKind): void {
    const { registration } = this.server;
    registration.handsOverKeys();
    if (this.#hasJoined) return;
    this.#hasJoined = true;
    void this.#persist(
      kind,
      () => true,
      () => registration.register({}),
    );
  }

  #keep(key: string, kind: RoutedKind): KeptTask {
    const { parts, registration } = this.server;
    const { kept } = this.#kinds;
    const server = { ...this.server, table: this.#table };
    kept.set(key, kind);
    const make = async () => {
      await registration.leased(parts.deadline());
      const owned = await makeKept(server, key, kind);
      if (owned !== null) this.#alarms.note(owned, KEPT, false);
    };
    const made = this.#persist(kind, () => kept.get(key) === kind, make);
    return {
      remove: async (options = {}) => {
        const atMs = parts.deadline(options);
        kept.delete(key);
        await made;
        await registration.leased(atMs);
        await removeKept(server, key, atMs);
      },
    };
  }

  /** Tries until it has worked. The program hears once of each error that will not pass by itself. */
  async #persist(kind: RoutedKind, isWanted: () => boolean, attempt: () => Promise<void>): Promise<void> {
    const { parts } = this.server;
    let told = "";
    // The program may be about to add routes, which belong in the server's first record.
    await Promise.resolve();
    for (; parts.state() === "open" && isWanted(); await sleep(parts.runtime.scheduler, AGAIN_MS))
      try {
        return await attempt();
      } catch (thrown) {
        const { code, message } = HoldfastError.from(thrown);
        const isLasting = classOf(code) === "final" && code !== ErrorCode.CANCELLED;
        if (isLasting && message !== told && parts.state() === "open") kind.onError(thrown);
        told = message;
      }
  }
}
