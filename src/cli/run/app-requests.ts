import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { KeyQueues } from "../../client/keys/key-queues.js";
import type { ObjectKey } from "../../client/keys/objects/object-api.js";
import { Http2Head, type ResponseHead } from "../../client/keys/routing/relay/response-head.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { App } from "./app.js";
import { BODY_BYTES_MAX, bodyOf, callApp, type WholeResponse } from "./app-call.js";
import { dress, keyHeadersOf } from "./app-headers.js";
import type { AppProcess, Visit } from "./app-process.js";
import { isChanging, putState, stateOf, StateTurns, takeState } from "./key-state.js";
import type { Settings } from "./settings.js";
import { attemptNameOf, fingerprintOf, plain, send, StoredResponse } from "./stored-responses.js";

/** A client's request at the server whose app gets it. */
export interface Passage {
  readonly request: IncomingMessage;
  /** The response, or the socket of an upgrade. */
  readonly way: ServerResponse | Duplex;
  readonly head?: Buffer;
  /** Null: the request has none. */
  readonly key: ObjectKey | null;
}

export interface RequestHost {
  /** Resolves when the key that the app has made up is this server's, with its first state. */
  adopt(id: string, isHttp2: boolean, state: string | undefined): Promise<void>;
  onError(error: unknown): void;
}

const nothing = () => {};
const EVENT_STREAM = /^text\/event-stream/i;

/** Gives requests to the app, and commits what its responses ask for before their clients see them. */
export class AppRequests {
  readonly counts = { requests: 0, replays: 0 };
  readonly #turns = new StateTurns();
  readonly #attempts = new KeyQueues();

  constructor(
    private readonly settings: Settings,
    private readonly app: App,
    private readonly host: RequestHost,
  ) {}

  /** Ends when the app is through with the request. `store` is the key that keeps its response, if that is stored. */
  async serve(passage: Passage, store = passage.key): Promise<void> {
    const { request, way, head, key } = passage;
    const attempt = this.settings.isIdempotent && head === undefined ? attemptNameOf(request) : undefined;
    if (attempt !== undefined && store !== null) return this.#serveOnce(passage, store, attempt);
    const endTurn = this.#takesTurn(passage) ? await this.#turns.take((key as ObjectKey).key) : nothing;
    try {
      const { process } = this.app;
      const running = process?.state === "serving" ? process : await this.app.ready(key?.checkLease);
      const { visit, state } = this.#begin(running, passage);
      const review = (response: ResponseHead) => {
        running.responded(
          visit,
          () => head !== undefined || EVENT_STREAM.test(response.values("content-type")[0] ?? ""),
        );
        const held = this.#review(passage, response, state, endTurn !== nothing);
        if (held === undefined) endTurn();
        held?.catch((error: unknown) => this.host.onError(error));
        // The turn lasts until the commit is over, even if the client leaves.
        return (reviewed = held?.finally(endTurn));
      };
      let reviewed: Promise<void> | undefined;
      try {
        await running.forward(request, way, head, review);
      } finally {
        running.end(visit);
        if (reviewed) await reviewed.catch(nothing);
      }
    } finally {
      endTurn();
    }
  }

  #takesTurn({ request, key }: Passage): boolean {
    return this.settings.hasState && key !== null && isChanging(request);
  }

  /** Nothing may be awaited between this and the sending of the request. */
  #begin(running: AppProcess, { request, way, key }: Passage): { visit: Visit; state: string } {
    const { group, hasState } = this.settings;
    key?.checkLease();
    const state = hasState && key !== null ? stateOf(key) : "";
    const ours = key === null ? [] : keyHeadersOf(key, group);
    if (state !== "") ours.push("Holdfast-State", state);
    dress(request, ours);
    if (key !== null) this.app.see(key, request.httpVersionMajor === 2);
    this.counts.requests++;
    const visit: Visit = {
      key: key?.key ?? "",
      isAwaited: true,
      isEndless: () => false,
      cut: () => way.destroy(),
    };
    running.begin(visit);
    return { visit, state };
  }

  /** Most responses ask for nothing, and get no promise. */
  #review(
    passage: Passage,
    response: ResponseHead,
    before: string,
    hasTurn: boolean,
  ): Promise<void> | undefined {
    const { key } = passage;
    try {
      const state = this.settings.hasState ? takeState(response) : undefined;
      const adopted = this.#adopt(passage, response, state);
      if (key === null || state === undefined || state === before) return adopted;
      const commit = () =>
        hasTurn ? key.update((entries) => putState(entries, state)) : this.#turns.replace(key, before, state);
      return adopted ? adopted.then(commit) : commit();
    } catch (error) {
      return Promise.reject(HoldfastError.from(error));
    }
  }

  /** The state of a response belongs to its request's key. Only without that does it belong to the new one. */
  #adopt(
    { request, key }: Passage,
    response: ResponseHead,
    state: string | undefined,
  ): Promise<void> | undefined {
    const { key: source, group } = this.settings;
    const id = source?.madeUpIn(response, request);
    if (id !== undefined && `${group}/${id}` !== key?.key)
      return this.host.adopt(id, request.httpVersionMajor === 2, key === null ? state : undefined);
    if (key !== null || !state) return undefined;
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      "a response has a Holdfast-State, and no key to store it under",
    );
  }

  async #serveOnce(passage: Passage, store: ObjectKey, name: string): Promise<void> {
    const response = passage.way as ServerResponse;
    const body = await bodyOf(passage.request).catch(() => undefined);
    if (body === undefined) return void response.destroy();
    if (body === null) {
      passage.request.resume();
      return send(
        response,
        plain(413, `a request with an Idempotency-Key has at most ${BODY_BYTES_MAX} bytes`),
      );
    }
    const stored = new StoredResponse(store, name, fingerprintOf(passage.request, body));
    const attempt = async () => {
      const endTurn = this.#takesTurn(passage) ? await this.#turns.take(store.key) : nothing;
      try {
        // An app that never starts must not leave an attempt in doubt.
        await this.app.ready(store.checkLease);
        const repeat = await stored.begin();
        if (repeat !== null) this.counts.replays++;
        return repeat ?? (await this.#attempt(passage, body, store, stored));
      } finally {
        endTurn();
      }
    };
    send(response, await this.#attempts.run(`${store.key} ${name}`, attempt));
  }

  async #attempt(
    passage: Passage,
    body: Buffer,
    store: ObjectKey,
    stored: StoredResponse,
  ): Promise<WholeResponse> {
    const { request, key } = passage;
    const { method = "", url = "", rawHeaders } = request;
    const running = await this.app.ready(store.checkLease).catch(async (error: unknown) => {
      await stored.cancel();
      throw error;
    });
    const { visit } = this.#begin(running, passage);
    let response: WholeResponse;
    try {
      response = await callApp({
        port: running.port,
        isHttp2: request.httpVersionMajor === 2,
        method,
        url,
        rawHeaders,
        body,
      });
      running.responded(visit);
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code === "ECONNREFUSED") await stored.cancel();
      throw new HoldfastError(ErrorCode.SERVER_UNAVAILABLE, `the app has not responded: ${message}`, {
        cause,
      });
    } finally {
      running.end(visit);
    }
    const kept = response.rawHeaders.map((each, i) => (i % 2 === 0 ? each.toLowerCase() : each));
    const head = new Http2Head({ ":status": String(response.status) }, kept);
    const state = this.settings.hasState ? takeState(head) : undefined;
    await this.#adopt(passage, head, state);
    response = { ...response, rawHeaders: kept };
    await stored.finish(response, (entries) => putState(entries, key === null ? undefined : state));
    return response;
  }
}
