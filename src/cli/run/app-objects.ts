import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { hasCode } from "../../client/keys/key-commands.js";
import type { ResumeKeys } from "../../client/keys/keys.js";
import type { CloseReason, KeyObject, ObjectKey } from "../../client/keys/objects/object-api.js";
import type { KeyObjects } from "../../client/keys/objects/objects.js";
import { ErrorCode } from "../../wire/errors.js";
import { EXIT } from "../exit-codes.js";
import type { App } from "./app.js";
import type { Ending } from "./app-process.js";
import { AppRequests } from "./app-requests.js";
import { Rejection } from "./key-source.js";
import { putState } from "./key-state.js";
import type { Listeners } from "./listener.js";
import type { Settings } from "./settings.js";
import { attemptNameOf } from "./stored-responses.js";

/** The id of the one key of an app without `--key`. */
const SINGLE_ID = "app";
/** With `--release`, a key without a request or a connection is released after so long. */
const IDLE_MS = 60_000;
/** Without `--release`, only the app's end frees a key, and each takes memory here. */
export const UNRELEASED_MAX = 50_000;
const STORE_IDLE_MS = 1_000;
const AGAIN_MS = 250;
/** How long a request waits for its key's owner, beyond the lease and the grace. */
const WAIT_MS = 10_000;
const NAME = Symbol("name");

type Named = IncomingMessage & { [NAME]?: string | undefined };

export interface ObjectsHost {
  isOpen(): boolean;
  onError(error: unknown): void;
  onFailed(ending: Ending): void;
}

/** Stands for the app among the library's objects. A key that the app has seen has an open object, and so stays at this server. */
export class AppObjects {
  readonly requests: AppRequests;
  readonly listeners: Listeners;
  readonly #objects: KeyObjects;
  readonly #prefix: string;
  #open = 0;

  constructor(
    keys: ResumeKeys,
    private readonly settings: Settings,
    private readonly app: App,
    private readonly host: ObjectsHost,
  ) {
    const { group, release, graceMs, leaseMs } = settings;
    const prefix = (this.#prefix = `${group}/`);
    const onError = (error: unknown) => host.onError(error);
    const requests = new AppRequests(settings, app, { adopt: (...made) => this.#adopt(...made), onError });
    this.requests = requests;
    const options = { graceMs, deadlineMs: leaseMs + 3 * graceMs + WAIT_MS, onError };
    const idleMs = release === null ? Infinity : IDLE_MS;
    this.#objects = keys.objects((key) => this.#openObject(key), { ...options, prefix, idleMs });
    // A request with an Idempotency-Key and no key gets one for its stored response. The app knows nothing of that.
    const stores = keys.objects(
      (store): KeyObject => ({
        request: (request, way) => requests.serve({ request, way, key: null }, store),
      }),
      { ...options, prefix: `${prefix}/`, idleMs: STORE_IDLE_MS },
    );
    const known = (request: Named) => request[NAME];
    // These two also respond to a request that is rejected, since their `keyOf` throws again.
    const none = (request: IncomingMessage) => void this.#nameOf(request);
    const keyless = keys.route(none, (request, way) => requests.serve({ request, way, key: null }), options);
    const keylessUpgrade = keys.routeUpgrade(
      none,
      (request, way, head) => requests.serve({ request, way, head, key: null }),
      options,
    );
    const [keyed, stored, keyedUpgrade] = [
      this.#objects.route(known),
      stores.route(known),
      this.#objects.routeUpgrade(known),
    ];
    this.listeners = {
      request: (request, response) => {
        const name = this.#label(request);
        (name === undefined ? keyless : name[prefix.length] === "/" ? stored : keyed)(request, response);
      },
      upgrade: (request, socket, head) =>
        (this.#label(request) === undefined ? keylessUpgrade : keyedUpgrade)(request, socket, head),
    };
  }

  /** Without `--key`, the app runs wherever its one key is. */
  keepSingle(): void {
    this.#objects.keep(this.#prefix + SINGLE_ID);
  }

  #label(request: Named): string | undefined {
    try {
      return (request[NAME] = this.#nameOf(request));
    } catch {
      return undefined;
    }
  }

  #nameOf(request: IncomingMessage): string | undefined {
    const { key, release, releasesResource, isIdempotent } = this.settings;
    if (release?.isMadeBy(request, releasesResource)) throw new Rejection(403);
    const attempt = isIdempotent ? attemptNameOf(request) : undefined;
    const id = key === null ? SINGLE_ID : (key.idOf(request) ?? (attempt && `/${attempt}`));
    return id === undefined ? undefined : this.#prefix + id;
  }

  async #openObject(key: ObjectKey): Promise<KeyObject> {
    const { app, requests, settings } = this;
    await app.refresh(key);
    key.checkLease();
    if (settings.key === null) {
      app.see(key, false);
      app.ready(key.checkLease).catch(() => {});
    }
    if (++this.#open > UNRELEASED_MAX && settings.release === null) {
      const line = `${settings.words[0]} has had ${UNRELEASED_MAX} keys, which only its end frees. Next: add --release`;
      this.host.onFailed({ code: EXIT.failure, line });
    }
    return {
      request: (request, way) => requests.serve({ request, way, key }),
      upgrade: (request, way, head) => requests.serve({ request, way, head, key }),
      close: (why) => this.#close(key.key, why),
    };
  }

  async #close(name: string, why: CloseReason): Promise<void> {
    this.#open--;
    if (why === "lost") return void this.#regain(name);
    this.app.process?.cutEndless(name);
    await this.app.forget(name);
  }

  /** The lease may come back with the key in the same epoch, and then the app keeps what it has. */
  async #regain(name: string): Promise<void> {
    do
      try {
        await sleep(0);
        if (this.app.hasSeen(name)) await this.#objects.use(name, () => {});
        return;
      } catch (error) {
        if (hasCode(error, ErrorCode.NOT_OWNER)) return this.app.forget(name);
        await sleep(AGAIN_MS);
      }
    while (this.host.isOpen());
  }

  async #adopt(id: string, isHttp2: boolean, state: string | undefined): Promise<void> {
    const name = this.#prefix + id;
    try {
      await this.#objects.use(name, async (_, key) => {
        this.app.see(key, isHttp2);
        if (state !== undefined) await key.update((entries) => putState(entries, state));
      });
    } catch (error) {
      // The app has a key in memory that is, or may become, a peer's. No epoch is zero.
      this.app.see({ key: name, epoch: 0 }, isHttp2);
      const forgotten = this.app.forget(name);
      if (!hasCode(error, ErrorCode.NOT_OWNER) || state !== undefined) throw error;
      // A restart waits for this response.
      if (this.settings.release !== null) await forgotten;
    }
  }
}
