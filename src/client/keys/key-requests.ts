import { RecentMap } from "../../runtime/recent-map.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { hasCode, isFenced, type KeyCommands, type OwnedKey } from "./key-commands.js";
import type { KeyLease } from "./key-lease.js";
import type { EffectContext } from "./key-tenure.js";
import type { KeyWork } from "./key-work.js";
import {
  decode,
  encodeIntent,
  encodeOutcome,
  NOT_DONE,
  RequestFailed,
  type RequestName,
  type StoredOutcome,
} from "./key-values.js";

/** For the keys whose epoch and latest request a server remembers. Any other key costs its next request a claim. */
const KNOWN_BYTES_MAX = 32 * 1024 * 1024;
/** What one takes of the heap, besides its name. */
const KNOWN_BYTES = 200;

/** The two steps of a client's request. Intents and responses are stored as JSON. */
export interface KeyRequest<Intent, Response> {
  /**
   * Decides what to do, and changes nothing: it may be called twice, and for a repeat. From the result, any server must be
   * able to tell whether it was done.
   */
  intent(): Intent | Promise<Intent>;
  /** Does it, and returns the client's response. `RequestFailed` ends the request for good. Any other error leaves it to `resolve`. */
  effect(intent: Intent, context: EffectContext): Response | Promise<Response>;
}

/**
 * Settles an effect that has an intent and no outcome: a former owner died in it, or `effect` threw. It finishes the effect or
 * finds it done, and returns the response. Or it makes sure that nothing of it remains, and returns `NOT_DONE`. It may return
 * nothing only if it is also the request's `effect`.
 */
export type ResolveEffect<Intent = never> = (intent: Intent, context: EffectContext) => unknown;

/** One call of `once`. `atMs` is its deadline. */
export interface KeyCall extends RequestName {
  readonly key: string;
  readonly steps: KeyRequest<unknown, unknown>;
  readonly timeoutMs: number;
  readonly ttlMs: number;
  readonly atMs: number;
  /** The key stands for this request alone, which may come to any server. */
  readonly isSingle: boolean;
  /** The request cannot be sent to a peer, so it also runs at a server that drains or leaves. */
  readonly despiteDrain: boolean;
  /** Set by `run` once it has met or committed an intent, which an error may leave without an outcome. */
  hasIntent: boolean;
}

/** A key of this server without an unfinished effect, as it was after its latest request. */
interface Known extends OwnedKey {
  readonly request: number;
  readonly ttlMs: number;
}

/** Rules 2, 4 and 5 of docs/coding/resume-keys-reference.md. The caller runs one method at a time for each key. */
export class KeyRequests {
  readonly #known = new RecentMap<string, Known>(KNOWN_BYTES_MAX);

  constructor(
    private readonly commands: KeyCommands,
    private readonly lease: KeyLease,
    private readonly work: Pick<KeyWork, "attempt">,
    private readonly resolve: ResolveEffect,
  ) {}

  /** The key was changed outside a request. */
  forget(key: string): void {
    this.#known.delete(key);
  }

  /**
   * Returns the key's latest outcome, which is that of this request or of a later one. Two entries of the log do, where the intent
   * is made before the cluster is asked: it is committed only if the key is new, or still at the epoch that this server knows.
   */
  async run(call: KeyCall): Promise<StoredOutcome> {
    const { key, request, ttlMs, atMs } = call;
    const known = this.#known.get(key);
    this.forget(key);
    const looksNew = known ? known.request < request && known.ttlMs === ttlMs : request === 1;
    // An intent may fail just because its request is done already.
    const early = looksNew ? await this.#describe(call).catch(() => null) : null;
    const quick = known && early && (await this.#beginAndPerform(call, known, early));
    if (quick) return quick;
    for (let intent = known ? null : early; ; intent = null) {
      const grant = await this.#open(call, intent);
      if (grant === null) continue;
      if (grant.error) {
        const stored = decode(key, grant.key?.state);
        if (request <= stored.request) return stored;
        throw HoldfastError.fromDetail(grant.error);
      }
      const owned = { key, epoch: grant.key?.epoch ?? 0 };
      if (intent && grant.begunEffectId) return this.#perform(call, owned, grant.begunEffectId, intent);
      call.hasIntent ||= Boolean(grant.effects?.length);
      const last = await this.#settle(owned, grant, atMs, call);
      if (request <= last.request) return this.#remember(call, owned, last);
      const done = await this.#beginAndPerform(call, owned, await this.#describe(call));
      if (done) return done;
    }
  }

  /**
   * A single request whose attempt has left nothing would stay with a server to which its client may never come again. So its key
   * is recalled. Null: the key has moved or gone meanwhile.
   */
  async #open(
    { key, timeoutMs, ttlMs, isSingle, despiteDrain, atMs }: KeyCall,
    intent: Uint8Array | null,
  ): Promise<v1.ICommandResult | null> {
    const claim = { key, timeoutMs, ttlMs, intent, oneRequest: isSingle, despiteDrain };
    const grant = await this.commands.open(claim, atMs);
    if (!grant.error || !isSingle || grant.key?.state?.length || grant.effects?.length) return grant;
    return this.commands
      .open({ key, ttlMs, expectEpoch: grant.key?.epoch ?? 0 }, atMs)
      .catch((error: unknown) => {
        if (hasCode(error, ErrorCode.STALE_EPOCH) || hasCode(error, ErrorCode.UNKNOWN_KEY)) return null;
        throw error;
      });
  }

  /** Settles the unfinished effects of a key, if it is this server's. */
  async recover(key: string, atMs: number): Promise<void> {
    const { keys } = await this.commands.read(key, atMs).catch((error: unknown): v1.IStateAnswer => {
      // The key has gone, and another group has taken its name.
      if (hasCode(error, ErrorCode.PERMISSION_DENIED)) return {};
      throw error;
    });
    const [record] = keys ?? [];
    if (!record || !this.commands.isMine(record)) return;
    const epoch = record.epoch ?? 0;
    // The epoch keeps the claim from making a key again that has gone meanwhile.
    const grant = await this.commands.open({ key, expectEpoch: epoch }, atMs);
    if (!grant.effects?.length) return;
    this.forget(key);
    await this.#settle({ key, epoch }, grant, atMs);
  }

  async #describe({ request, fingerprint, steps }: KeyCall): Promise<Uint8Array> {
    const intent = await steps.intent();
    return encodeIntent({
      request,
      fingerprint,
      intent,
      resolvesItself: this.#isResolve(steps) || undefined,
    });
  }

  #isResolve(steps: { readonly effect: unknown }): boolean {
    return steps.effect === this.resolve;
  }

  /** Null: the key has moved or expired, and nothing was done. */
  async #beginAndPerform(
    call: KeyCall,
    owned: OwnedKey,
    description: Uint8Array,
  ): Promise<StoredOutcome | null> {
    const effectId = await this.commands.begin(owned, description, call.atMs).catch((error: unknown) => {
      if (isFenced(error) && !hasCode(error, ErrorCode.LEASE_LOST)) return null;
      throw error;
    });
    return effectId === null ? null : this.#perform(call, owned, effectId, description);
  }

  async #perform(
    call: KeyCall,
    owned: OwnedKey,
    effectId: number,
    description: Uint8Array,
  ): Promise<StoredOutcome> {
    call.hasIntent = true;
    // The effect gets what `resolve` would get.
    const { intent } = decode(owned.key, description);
    await this.#awaitLease(call.atMs);
    const outcome = await this.#attempt(owned, call, (context) => call.steps.effect(intent, context));
    const stored = await this.#finish(owned, effectId, outcome);
    if (stored !== null) return this.#remember(call, owned, stored);
    throw new HoldfastError(
      ErrorCode.CANCELLED,
      `request ${call.request} was not done: its effect returned NOT_DONE`,
    );
  }

  #remember({ ttlMs }: KeyCall, { key, epoch }: OwnedKey, last: StoredOutcome): StoredOutcome {
    this.#known.set(key, { key, epoch, request: last.request, ttlMs }, KNOWN_BYTES + key.length);
    return last;
  }

  /** Gives each unfinished effect of a claimed key its outcome, and returns the key's latest outcome. */
  async #settle(
    owned: OwnedKey,
    grant: v1.ICommandResult,
    atMs: number,
    call?: KeyCall,
  ): Promise<StoredOutcome> {
    let last: StoredOutcome = decode(owned.key, grant.key?.state);
    for (const effect of grant.effects ?? []) {
      if (!this.commands.isMine(effect))
        throw new HoldfastError(
          ErrorCode.NOT_OWNER,
          `resume key "${owned.key}" has moved to ${effect.owner}`,
        );
      await this.#awaitLease(atMs);
      const outcome = await this.#resolve(owned, effect, last, call);
      last = (await this.#finish(owned, effect.id ?? 0, outcome)) ?? last;
    }
    return last;
  }

  /** Null: the effect was not done. If `resolve` fails, the intent stays, and the cluster is told why. */
  async #resolve(
    owned: OwnedKey,
    effect: v1.IEffectRecord,
    last: StoredOutcome,
    call?: KeyCall,
  ): Promise<StoredOutcome | null> {
    const stored = decode(owned.key, effect.description);
    // A server that sends store and outcome separately may have died between them.
    if (stored.request <= last.request) return null;
    const isRepeat = call?.request === stored.request;
    const resolve = async (context: EffectContext) => {
      const response = await this.resolve(stored.intent as never, context);
      if (response !== undefined || stored.resolvesItself || (isRepeat && this.#isResolve(call.steps)))
        return response;
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        "resolve returned nothing: return NOT_DONE if the effect was not done, or else its response or null",
      );
    };
    try {
      return await this.#attempt(owned, stored, resolve);
    } catch (cause) {
      if (hasCode(cause, ErrorCode.LEASE_LOST)) throw cause;
      const reason = cause instanceof Error ? cause.message : String(cause);
      await this.commands.reportUnresolved(effect, reason);
      if (isRepeat) throw cause;
      const text = `request ${stored.request} blocks resume key "${owned.key}", since it cannot be resolved: ${reason}`;
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, text, {
        next: "holdfast explain key KEY",
        cause,
      });
    }
  }

  /** The intent is committed, so another server may do what this one cannot. */
  async #awaitLease(atMs: number): Promise<void> {
    if (this.lease.leftMs() > 0) return;
    await this.lease.held(atMs).catch((cause: unknown) => {
      throw unknownOutcome("the intent is committed, but the effect could not begin", cause);
    });
  }

  /** Runs `effect` or `resolve`, and returns its outcome. */
  async #attempt(
    owned: OwnedKey,
    { request, fingerprint }: RequestName,
    effect: (context: EffectContext) => unknown,
  ): Promise<StoredOutcome | null> {
    try {
      const response = await this.work.attempt(owned, effect);
      return response === NOT_DONE ? null : { request, fingerprint, response };
    } catch (error) {
      if (!(error instanceof RequestFailed)) throw error;
      return { request, fingerprint, failure: { message: error.message, details: error.details } };
    }
  }

  /** Returns what was stored, so that the first response is the same value as a repeated one. */
  async #finish(
    owned: OwnedKey,
    effectId: number,
    outcome: StoredOutcome | null,
  ): Promise<StoredOutcome | null> {
    const state = outcome && encodeOutcome(outcome);
    await this.commands.finish(owned, effectId, state).catch((cause: unknown) => {
      throw unknownOutcome("the effect has ended, but its outcome may not be stored", cause);
    });
    return state && decode(owned.key, state);
  }
}

function unknownOutcome(what: string, cause: unknown): HoldfastError {
  const { message, extras } = HoldfastError.from(cause);
  return new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, `${what}: ${message}`, {
    ...extras,
    next: "repeat the request",
    cause,
  });
}
