import type { Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { Endpoints } from "./endpoints.js";
import { FileLink } from "./link.js";
import type { ClientSettings } from "./options.js";
import { firstGood, Nowhere, orAborted, type Search } from "./race.js";
import { isFatal, rejectsOpen, sessionIsGone } from "./retry.js";
import type { ClientNetwork } from "./transport-api.js";

/** A node that has taken the session on this link. */
export interface Attached {
  readonly link: FileLink;
  readonly info: v1.ISessionInfo;
}

/** What is said when a session is taken up. */
export interface ResumeStep {
  readonly context: v1.ICallContext;
  readonly reconnects: v1.IReconnectRequest[];
  /** Read when the frame goes out: a dial may have come before it. */
  readonly silentUs: () => number;
  /** False for a session that this client has not been attached to yet. */
  readonly lostOwner: boolean;
}

/** A link with the response to its first frame. */
interface Greeted {
  readonly link: FileLink;
  readonly answer: v1.IFileResponse;
  close(): void;
}

/** Where a first exchange goes: to an address, or on with a link that is open. */
export interface Greeting {
  readonly to: string | FileLink;
  /** A ping for a node that shall only show that it is usable, or the session step itself. */
  readonly first: () => v1.IFileRequest;
  readonly timeoutMs: number;
  /** Dials over a connection that no other stream shares. */
  readonly ownConnection?: boolean;
}

/** A prepared stream that was not needed is closed after this long: the move was called off, or found another way. */
const PREPARED_MS = 10_000;

/** A stream to where the session is about to go. */
interface Prepared {
  readonly address: string;
  /** Null while it is being dialled. */
  link: FileLink | null;
  timer: Timer | null;
}

/** Finds a node that takes the session: one round over all known addresses; throws `Nowhere` when none does. */
export class Connector {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #settings: ClientSettings;
  readonly #endpoints: Endpoints;
  #search: Search<Greeted> | null = null;
  #prepared: Prepared | null = null;
  /** Rounds since the last success: each waits longer for silent nodes than the one before. */
  #rounds = 0;
  /** See `ResumeSessionRequest.round`. */
  #resumeRounds = 0;

  constructor(network: ClientNetwork, runtime: Runtime, settings: ClientSettings, endpoints: Endpoints) {
    this.#network = network;
    this.#runtime = runtime;
    this.#settings = settings;
    this.#endpoints = endpoints;
  }

  /**
   * A new session is created only after a node was chosen: the race is about a ping, and the winner alone gets the open. So a
   * losing node has nothing to forget.
   */
  async open(request: v1.IOpenSessionRequest, signal: AbortSignal): Promise<Attached> {
    const errors = new Map<string, HoldfastError>();
    for (let addresses = this.#endpoints.order(); ; ) {
      const { link } = await this.#fastest(addresses, () => ({ ping: {} }), signal).catch((thrown) => {
        throw thrown instanceof Nowhere ? new Nowhere(new Map([...errors, ...thrown.errors])) : thrown;
      });
      try {
        const first = () => ({ attach: { open: request } });
        return attached(
          await this.#greet({ to: link, first, timeoutMs: this.#settings.attemptTimeoutMs }, signal),
        );
      } catch (thrown) {
        const error = HoldfastError.from(thrown);
        errors.set(link.address, error);
        if (rejectsOpen(error.code)) throw new Nowhere(errors);
        addresses = addresses.filter((address) => address !== link.address);
      }
    }
  }

  /**
   * Takes up a session that exists, and its handles with it at nodes that can. This changes nothing at a node that does not
   * become its owner, so the session step itself is raced.
   */
  async resume(step: ResumeStep, signal: AbortSignal): Promise<Attached> {
    const { context, reconnects, silentUs, lostOwner } = step;
    const round = ++this.#resumeRounds;
    const first = () => ({
      attach: { resume: { context, silentUs: silentUs(), lostOwner, round }, reconnects },
    });
    const greeted = await this.#fastest(this.#endpoints.order(), first, signal);
    this.#rounds = 0;
    return attached(greeted);
  }

  /** Tries this address now, beside what is in progress, unless this round has tried it already. */
  suggest(address: string): void {
    this.#search?.suggest(address);
  }

  /** The session is about to go there: a stream is opened now, so that the way costs nothing when it is needed. */
  prepare(address: string): void {
    if (this.#prepared?.address === address) return;
    this.forgetPrepared();
    const prepared: Prepared = { address, link: null, timer: null };
    this.#prepared = prepared;
    FileLink.open(this.#network, address, this.#settings.attemptTimeoutMs).then(
      (link) => {
        if (this.#prepared !== prepared) return link.close();
        prepared.link = link;
        // What is said to a node later goes the same way, which costs it many times more the first time.
        link.ask({ ping: {} }).catch(() => undefined);
        prepared.timer = this.#runtime.scheduler.after(PREPARED_MS, () => this.forgetPrepared());
      },
      () => {
        if (this.#prepared === prepared) this.#prepared = null;
      },
    );
  }

  /** Where the session was said to go soon. */
  get preparedAddress(): string | undefined {
    return this.#prepared?.address;
  }

  forgetPrepared(): void {
    const prepared = this.#prepared;
    this.#prepared = null;
    prepared?.timer?.cancel();
    prepared?.link?.close();
  }

  /** The open stream to this address, if there is one; it is the caller's then. */
  #takePrepared(address: string): FileLink | null {
    const prepared = this.#prepared;
    if (prepared?.address !== address || prepared.link === null) return null;
    this.#prepared = null;
    prepared.timer?.cancel();
    return prepared.link.closed ? null : prepared.link;
  }

  async #fastest(
    addresses: readonly string[],
    first: () => v1.IFileRequest,
    signal: AbortSignal,
  ): Promise<Greeted> {
    const { staggerMs, fanout, attemptTimeoutMs } = this.#settings;
    const timeoutMs = Math.min(attemptTimeoutMs, staggerMs * (1 + this.#rounds++));
    const isFinal = (error: HoldfastError) => isFatal(error.code) || sessionIsGone(error.code);
    const search = firstGood<Greeted>(
      this.#runtime,
      { addresses, staggerMs, fanout, timeoutMs, isFinal },
      async (address, stop) => {
        try {
          const to = this.#takePrepared(address) ?? address;
          return await this.#greet({ to, first, timeoutMs: attemptTimeoutMs }, stop);
        } catch (thrown) {
          this.#heed(HoldfastError.from(thrown), search);
          throw thrown;
        }
      },
      signal,
    );
    this.#search = search;
    return (await search.found).result;
  }

  /** A response that names the owner: goes there at once, in this round if it was not asked yet, else in the next. */
  #heed(error: HoldfastError, search: Search<Greeted>): void {
    const owner = error.extras.owner?.grpcAddress;
    if (!owner) return;
    this.#endpoints.prefer(owner);
    search.suggest(owner);
  }

  #greet(greeting: Greeting, signal: AbortSignal): Promise<Greeted> {
    return greet(this.#network, this.#runtime, greeting, signal);
  }
}

/**
 * Has the first exchange with a node, dial included, within one deadline. When it fails or is called off nothing stays open, a dial
 * that completes too late included.
 */
export async function greet(
  network: ClientNetwork,
  { scheduler }: Runtime,
  { to, first, timeoutMs, ownConnection }: Greeting,
  signal: AbortSignal,
): Promise<Greeted> {
  const address = typeof to === "string" ? to : to.address;
  const late = new HoldfastError(
    ErrorCode.DEADLINE_EXCEEDED,
    `${address} did not respond within ${timeoutMs} ms`,
  );
  const over = new AbortController();
  const timer = scheduler.after(timeoutMs, () => over.abort(late));
  const calledOff = () => over.abort(signal.reason);
  signal.addEventListener("abort", calledOff);
  let link = typeof to === "string" ? null : to;
  try {
    link ??= await orAborted(
      FileLink.open(network, address, timeoutMs, ownConnection),
      over.signal,
      (tooLate) => tooLate.close(),
    );
    const response = await orAborted(link.ask(first()), over.signal);
    if (response.error) throw HoldfastError.fromDetail(response.error);
    const greeted = link;
    return { link: greeted, answer: response, close: () => greeted.close() };
  } catch (thrown) {
    link?.close(thrown === late);
    throw thrown;
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", calledOff);
  }
}

function attached({ link, answer }: Greeted): Attached {
  const info = answer.session;
  if (info?.sessionId) return { link, info };
  link.close();
  const error = new HoldfastError(
    ErrorCode.INTERNAL,
    "the node's response to the session request has no session",
  );
  throw new Nowhere(new Map([[link.address, error]]));
}
