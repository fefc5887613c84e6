import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import type { KeyCommands, OwnedKey } from "./key-commands.js";
import type { KeyLease } from "./key-lease.js";

/** What an effect may need to know. */
export interface EffectContext {
  readonly key: string;
  /** The key's fencing token. A storage that remembers the greatest one can reject a former owner's late write. */
  readonly epoch: number;
  /** Throws LEASE_LOST unless the server holds its lease. Call it before each step that changes shared storage. */
  readonly checkLease: () => void;
}

/** The two steps of a client's request. Intents and responses are stored as JSON. */
export interface KeyRequest<Intent, Response> {
  /** Decides what to do, and changes nothing. From the result, any server must be able to tell whether it was done. */
  intent(): Intent | Promise<Intent>;
  /** Does it, and returns the client's response. */
  effect(intent: Intent, context: EffectContext): Response | Promise<Response>;
}

/**
 * Settles an effect that has an intent and no outcome: a former owner died in it, or `effect` threw. It finishes the effect or
 * finds it done, and returns the response. Or it makes sure that nothing of it remains, and returns undefined.
 */
export type ResolveEffect<Intent = never> = (intent: Intent, context: EffectContext) => unknown;

/** The state of a key, and the description of an effect. */
interface Stored {
  readonly request?: number;
  readonly intent?: unknown;
  readonly response?: unknown;
  /** The effect is done, and its response cannot be stored. */
  readonly unstorable?: string;
}

const encode = (stored: Stored) => new TextEncoder().encode(JSON.stringify(stored));

function decode(key: string, bytes: Uint8Array | null | undefined): Stored {
  try {
    return bytes?.length ? { ...(JSON.parse(new TextDecoder().decode(bytes)) as Stored) } : {};
  } catch (cause) {
    const text = `resume key "${key}" has a state or an intent that once() has not stored`;
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, text, { cause });
  }
}

/** Rules 2, 4 and 5 of docs/coding/resume-keys.md. The caller runs one method at a time for each key. */
export class KeyRequests {
  constructor(
    private readonly commands: KeyCommands,
    private readonly lease: KeyLease,
    private readonly resolve: ResolveEffect,
  ) {}

  async run(
    claim: v1.IClaimKey & { key: string },
    request: number,
    steps: KeyRequest<unknown, unknown>,
    atMs: number,
  ): Promise<unknown> {
    const { owned, last } = await this.recover(claim, atMs);
    const latest = last.request ?? 0;
    if (request < latest) {
      const text = `request ${request} under resume key "${claim.key}" comes after request ${latest}`;
      throw new HoldfastError(ErrorCode.SEQUENCE_MISORDERED, text);
    }
    const done = request === latest ? last : await this.perform(owned, request, steps, atMs);
    await this.lease.held(atMs);
    if (done.unstorable === undefined) return done.response;
    const text = `request ${request} is done, but its response cannot be stored: ${done.unstorable}`;
    throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, text);
  }

  /** Claims the key, and settles its unfinished effects. Returns the latest request that is done. */
  async recover(
    claim: v1.IClaimKey & { key: string },
    atMs: number,
  ): Promise<{ owned: OwnedKey; last: Stored }> {
    const { key } = claim;
    const record = await this.commands.claim(claim, atMs);
    const owned = { key, epoch: record.epoch ?? 0 };
    let last = decode(key, record.state);
    const { effects } = await this.commands.read(key, atMs);
    for (const effect of effects ?? []) {
      if (!this.commands.isMine(effect))
        throw new HoldfastError(ErrorCode.NOT_OWNER, `resume key "${key}" has moved to ${effect.owner}`);
      const { request = 0, intent } = decode(key, effect.description);
      // A server that sends store and outcome separately may have died between them.
      const isStored = request <= (last.request ?? 0);
      const response = isStored
        ? undefined
        : await this.guarded(owned, atMs, (context) => this.resolve(intent as never, context));
      if (response === undefined) await this.commands.finish(owned, effect.id ?? 0, null, atMs);
      else last = await this.finish(owned, effect.id ?? 0, { request, response }, atMs);
    }
    return { owned, last };
  }

  private async perform(
    owned: OwnedKey,
    request: number,
    steps: KeyRequest<unknown, unknown>,
    atMs: number,
  ): Promise<Stored> {
    const intent = await steps.intent();
    const effectId = await this.commands.begin(owned, encode({ request, intent }), atMs);
    const response = await this.guarded(owned, atMs, (context) => steps.effect(intent, context));
    return this.finish(owned, effectId, { request, response }, atMs);
  }

  /** Runs an effect under the lease. Nothing is awaited between the last check and its beginning. */
  private async guarded(
    owned: OwnedKey,
    atMs: number,
    effect: (context: EffectContext) => unknown,
  ): Promise<unknown> {
    const checkLease = () => {
      if (this.lease.leftMs() <= 0)
        throw new HoldfastError(ErrorCode.LEASE_LOST, "the node lease has expired");
    };
    await this.lease.held(atMs);
    checkLease();
    return effect({ ...owned, checkLease });
  }

  /** Returns what was stored, so that the first response is the same value as a repeated one. */
  private async finish(
    owned: OwnedKey,
    effectId: number,
    done: Stored & { request: number },
    atMs: number,
  ): Promise<Stored> {
    const state = storable(done);
    await this.commands.finish(owned, effectId, state, atMs);
    return decode(owned.key, state);
  }
}

/** An effect that is done needs an outcome whatever its response, or the key would serve no further request. */
function storable(done: Stored & { request: number }): Uint8Array {
  try {
    const state = encode(done);
    if (state.length <= limits.keyStateBytesMax) return state;
    return encode({ request: done.request, unstorable: `it has more than ${limits.keyStateBytesMax} bytes` });
  } catch {
    return encode({ request: done.request, unstorable: "it is no JSON" });
  }
}
