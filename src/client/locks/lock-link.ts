import { sleep, within } from "../../runtime/wait.js";
import { classOf, ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { SessionEngine } from "../files/engine.js";
import { FileLink } from "../connection/link.js";
import { Backoff } from "../connection/retry.js";
import { SendWindow } from "../connection/send-window.js";

const PAUSE_FIRST_MS = 5;
const PAUSE_MAX_MS = 120;
/** After silences in a row the time limit grows up to this factor, so that a slow cluster is not taken for a dead one. */
const SLOWDOWN_MAX = 8;

/** What a call counts for in its window. */
const CALL_BYTES = 2 * limits.callOverheadBytes;

const openWindow = () => new SendWindow<() => void>((go) => (go(), CALL_BYTES));

export interface LockLinkListener {
  onNotice(notice: v1.ILockNotice): void;
  /** The node passes over the waiters of a stream that has ended. */
  onLost(): void;
}

/** A request that is safe to repeat. */
export interface LockCall {
  readonly body: v1.IFileRequest;
  /** How long one node may take. */
  readonly attemptMs: number;
  readonly isWanted: () => boolean;
  /** An attempt has failed, and may have had its effect all the same. */
  readonly onFailure?: () => void;
}

/**
 * The stream for a session's named locks. Any node serves them, so it follows the session while that has a node, and goes on alone
 * while the session waits for a fence or a share.
 */
export class LockLink {
  /** Why the latest attempt has failed; null after a response. */
  lastError: HoldfastError | null = null;
  readonly #engine: SessionEngine;
  readonly #listener: LockLinkListener;
  /** The nodes that have failed since the latest response. */
  readonly #failed = new Set<string>();
  /** A release does not wait for the session's backlog of acquires, and a renewal waits for neither. */
  readonly #acquires = openWindow();
  readonly #releases = openWindow();
  #link: FileLink | null = null;
  #dialing: Promise<FileLink> | null = null;
  #slowdown = 1;
  #isStopped = false;

  constructor(engine: SessionEngine, listener: LockLinkListener) {
    this.#engine = engine;
    this.#listener = listener;
    const { connection } = engine;
    let sessionAt = connection.address;
    // The session notices a dead node sooner than a renewal would.
    connection.events.on("disconnected", () => {
      if (this.#link?.address === sessionAt) this.#drop(this.#link);
    });
    connection.events.on("state", ({ to }) => {
      if (to !== "ready") return;
      sessionAt = connection.address;
      if (this.#link !== null && this.#link.address !== sessionAt) this.#drop(this.#link);
    });
  }

  /** Asks node after node until one responds. Null: the call is no longer wanted. Throws a rejection that stands. */
  async call(call: LockCall): Promise<{ sentAtMs: number; response: v1.IFileResponse } | null> {
    const { acquireNamedLock, releaseNamedLock } = call.body;
    const window = acquireNamedLock ? this.#acquires : releaseNamedLock && this.#releases;
    if (!window) return this.#ask(call);
    return new Promise((resolve, reject) =>
      window.add(
        () =>
          void this.#ask(call)
            .then(resolve, reject)
            .finally(() => window.release(CALL_BYTES)),
      ),
    );
  }

  async #ask({
    body,
    attemptMs,
    isWanted,
    onFailure,
  }: LockCall): Promise<{ sentAtMs: number; response: v1.IFileResponse } | null> {
    const { clock, random, scheduler } = this.#engine.runtime;
    let pauses: Backoff | undefined;
    while (isWanted() && !this.#isStopped) {
      try {
        const link = this.#link ?? (await (this.#dialing ??= this.#dial(attemptMs)));
        const sentAtMs = clock.monotonicMs();
        return { sentAtMs, response: await this.#attempt(link, body, attemptMs) };
      } catch (thrown) {
        const error = HoldfastError.from(thrown);
        if (!mayPass(error.code)) throw error;
        this.lastError = error;
        onFailure?.();
      }
      await sleep(scheduler, (pauses ??= new Backoff(random, PAUSE_FIRST_MS, PAUSE_MAX_MS)).next());
    }
    return null;
  }

  /** Sends a request that concerns only the present stream, if there is one. */
  tell(body: v1.IFileRequest): void {
    if (!this.#isStopped) this.#link?.ask(body).catch(() => undefined);
  }

  stop(): void {
    this.#isStopped = true;
    this.#link?.close();
  }

  async #attempt(link: FileLink, body: v1.IFileRequest, attemptMs: number): Promise<v1.IFileResponse> {
    const limitMs = attemptMs * this.#slowdown;
    const response = await within(this.#engine.runtime.scheduler, limitMs, link.ask(body));
    if (response === "late") {
      this.#slowdown = Math.min(2 * this.#slowdown, SLOWDOWN_MAX);
      this.#failed.add(link.address);
      this.#drop(link);
      throw new HoldfastError(
        ErrorCode.NOT_READY,
        `${link.address} did not respond within ${Math.round(limitMs)} ms`,
      );
    }
    const error = response.error && HoldfastError.fromDetail(response.error);
    if (error && mayPass(error.code) && error.code !== ErrorCode.OVERLOADED) {
      this.#failed.add(link.address);
      this.#drop(link);
    }
    if (error && mayPass(error.code)) throw error;
    this.lastError = null;
    this.#slowdown = 1;
    this.#failed.clear();
    if (error) throw error;
    return response;
  }

  async #dial(attemptMs: number): Promise<FileLink> {
    const { network, connection } = this.#engine;
    const addresses = connection.endpoints.order();
    if (addresses.every((each) => this.#failed.has(each))) this.#failed.clear();
    const address = addresses.find((each) => !this.#failed.has(each)) as string;
    try {
      const link = await FileLink.open(network, address, attemptMs * this.#slowdown);
      if (this.#isStopped) link.close();
      if (link.closed) throw new HoldfastError(ErrorCode.NOT_READY, `${address} closed the stream`);
      link.listen({
        onMessage: ({ notice }) => notice?.namedLock && this.#listener.onNotice(notice.namedLock),
        onClosed: () => {
          this.#failed.add(address);
          this.#drop(link);
        },
      });
      return (this.#link = link);
    } catch (thrown) {
      this.#failed.add(address);
      throw thrown;
    } finally {
      this.#dialing = null;
    }
  }

  #drop(link: FileLink): void {
    link.close();
    if (this.#link !== link) return;
    this.#link = null;
    this.#listener.onLost();
  }
}

function mayPass(code: ErrorCode): boolean {
  return classOf(code) !== "final";
}
