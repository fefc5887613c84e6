import type { Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { Idleness } from "./idleness.js";
import type { ClientNetwork, ClientStream, StreamEvents } from "./transport-api.js";

/** The session that is served on a link. */
export interface LinkReceiver {
  onMessage(message: v1.IFileResponse): void;
  onClosed(reason: string): void;
}

interface Question {
  resolve(response: v1.IFileResponse): void;
  reject(error: HoldfastError): void;
}

/** Calls count from below. */
const FIRST_QUESTION = 2 ** 40;

/**
 * One stream to one node. After `close` nothing arrives any more, whatever the transport still holds, so a response of a dead
 * channel is never taken for one of the living.
 */
export class FileLink implements StreamEvents<v1.IFileResponse> {
  readonly address: string;
  /** Calls that were sent here and are not answered. */
  inFlight = 0;
  /** Bytes of files that they carry, either way. */
  bytesInFlight = 0;
  /** Hears of everything that arrives. */
  liveness: Liveness | null = null;
  #stream: ClientStream<v1.IFileRequest> | null = null;
  #receiver: LinkReceiver | null = null;
  /** What has come since the session was attached here and before it listens. */
  #early: v1.IFileResponse[] = [];
  readonly #questions = new Map<number, Question>();
  #nextQuestion = FIRST_QUESTION;
  #closed = false;

  private constructor(address: string) {
    this.address = address;
  }

  /** Dials; rejects with a HoldfastError when there is no stream after `timeoutMs`. */
  static async open(
    network: ClientNetwork,
    address: string,
    timeoutMs: number,
    ownConnection = false,
  ): Promise<FileLink> {
    const link = new FileLink(address);
    link.#stream = await network.openFileStream(address, timeoutMs, link, ownConnection);
    return link;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** From now on messages go there, beginning with those that came already. */
  listen(receiver: LinkReceiver): void {
    this.#receiver = receiver;
    queueMicrotask(() => {
      const early = this.#early;
      this.#early = [];
      for (const message of early) if (!this.#closed) receiver.onMessage(message);
    });
  }

  send(request: v1.IFileRequest): void {
    if (!this.#closed) this.#stream?.send(request);
  }

  /** Asks something of the library's own, which is not sent again: rejects with NOT_READY when the link ends first. */
  ask(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    return new Promise((resolve, reject) => {
      if (this.#closed)
        return reject(new HoldfastError(ErrorCode.NOT_READY, `${this.address} closed the stream`));
      const id = this.#nextQuestion++;
      this.#questions.set(id, { resolve, reject });
      this.send({ ...request, id });
    });
  }

  /** Ends the stream; the receiver hears nothing of it. Idempotent. `silent`: because the node did not answer. */
  close(silent = false): void {
    if (this.#closed) return;
    this.#end("the stream was closed");
    this.#stream?.close(silent);
  }

  onMessage(message: v1.IFileResponse): void {
    if (this.#closed) return;
    this.liveness?.heard();
    const question = this.#questions.get(message.id ?? 0);
    if (question !== undefined) {
      this.#questions.delete(message.id ?? 0);
      question.resolve(message);
    } else if (this.#receiver === null || this.#early.length > 0) this.#early.push(message);
    else this.#receiver.onMessage(message);
  }

  onClosed(reason: string): void {
    if (this.#closed) return;
    const receiver = this.#receiver;
    this.#end(reason);
    receiver?.onClosed(reason);
  }

  #end(reason: string): void {
    this.#closed = true;
    this.#receiver = null;
    this.liveness?.stop();
    for (const question of this.#questions.values())
      question.reject(new HoldfastError(ErrorCode.NOT_READY, reason));
    this.#questions.clear();
  }
}

/** What a watcher of one link needs. */
export interface LivenessOptions {
  readonly pingIntervalMs: number;
  readonly silenceLimitMs: number;
  /** Bytes of files that are in progress on the link; absent: it carries none. */
  readonly bytesInFlight?: () => number;
  /** Absent: the link is always watched closely. */
  readonly idleness?: Idleness;
  /** Puts a ping on the link. */
  readonly ping: () => void;
  /** Called once, with how long nothing was heard. */
  readonly onSilent: (silentMs: number) => void;
}

/** A slow line takes so long for a piece of a file, which no ping overtakes: until then silence tells nothing. */
export const SLOWEST_BYTES_PER_MS = 128;

/**
 * Notices a node that is blackholed, stopped or half-open: its connection looks healthy for minutes, so only silence
 * tells. Anything that arrives counts as life; a ping goes out only when nothing did.
 *
 * A late timer of our own is not a dead node: when this process itself stood still, frames may lie unread in the
 * socket, so the verdict waits for one more interval.
 */
export class Liveness {
  readonly #runtime: Runtime;
  readonly #options: LivenessOptions;
  #timer: Timer | null = null;
  #heardAtMs: number;
  #dueAtMs = 0;
  #isPaused = false;
  /** Nothing was heard since the latest ping. */
  #isPinging = false;
  /** Silence counts only from the end of a pause. */
  readonly #wake = () => {
    if (!this.#isPaused) return;
    this.stop();
    this.heard();
    this.#arm();
  };

  constructor(runtime: Runtime, options: LivenessOptions) {
    this.#runtime = runtime;
    this.#options = options;
    this.#heardAtMs = runtime.clock.monotonicMs();
    this.#arm();
  }

  /** Something arrived. */
  heard(): void {
    this.#heardAtMs = this.#runtime.clock.monotonicMs();
    this.#isPinging = false;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#isPaused = false;
    this.#options.idleness?.forget(this.#wake);
  }

  #pause(pauseMs: number): void {
    this.#isPaused = true;
    this.#timer = this.#runtime.scheduler.after(pauseMs, () => {
      this.#wake();
      this.#isPinging = true;
      this.#options.ping();
    });
  }

  #arm(): void {
    const { pingIntervalMs } = this.#options;
    this.#dueAtMs = this.#runtime.clock.monotonicMs() + pingIntervalMs;
    this.#timer = this.#runtime.scheduler.after(pingIntervalMs, () => this.#look());
  }

  #look(): void {
    const { pingIntervalMs, bytesInFlight } = this.#options;
    const pieceMs = Math.min(bytesInFlight?.() ?? 0, limits.pieceBytesMax) / SLOWEST_BYTES_PER_MS;
    const silenceLimitMs = this.#options.silenceLimitMs + pieceMs;
    const nowMs = this.#runtime.clock.monotonicMs();
    const silentMs = nowMs - this.#heardAtMs;
    const timerWasLate = nowMs - this.#dueAtMs > pingIntervalMs;
    if (silentMs >= silenceLimitMs && !timerWasLate) {
      this.#timer = null;
      this.#options.onSilent(silentMs);
      return;
    }
    const pauseMs = this.#options.idleness?.pauseMs(this.#wake) ?? 0;
    if (pauseMs > 0 && !this.#isPinging) return this.#pause(pauseMs);
    this.#isPinging ||= silentMs >= pingIntervalMs / 2;
    if (silentMs >= pingIntervalMs / 2) this.#options.ping();
    this.#arm();
  }
}
