/** The options of the calls on resume keys, and their checks. */
import { checkOptions, invalid } from "../connection/arguments.js";

export const TIMER_MS_MAX = 2 ** 31 - 1;
export const DURATIONS = ["deadlineMs", "timeoutMs", "ttlMs"];
export const DURATION_MS_MAX = 2 ** 32 - 1;
/** A shorter time to live could not be renewed while a function runs. */
const OWNED_TTL_MS_MIN = 1_000;

/** Time limit of one call. */
export interface KeyCallOptions {
  readonly deadlineMs?: number;
}

/** When a key goes by itself. By default it never does. */
export interface KeyLifetime {
  /** The key is deleted so long after its last change, but not while it has an unfinished effect. */
  readonly ttlMs?: number;
  /** The key is deleted once it has been without a living owner for so long. */
  readonly timeoutMs?: number;
}

/** Options of `once`. */
export interface OnceOptions extends KeyCallOptions, KeyLifetime {
  /** The request's arguments, of any length. A repeat with other ones gets REQUEST_MISMATCH. */
  readonly fingerprint?: string | Uint8Array;
}

/** Options of `once` without a request number. */
export interface OneRequestOptions extends KeyCallOptions, KeyLifetime {
  /** As in `OnceOptions`, but required. With `null`, any request under that key gets the stored response. */
  readonly fingerprint?: string | Uint8Array | null;
}

export function ownedLifetimeOf(options: KeyLifetime): Required<KeyLifetime> {
  checkOptions(options, [...DURATIONS, "graceMs"]);
  const lifetime = lifetimeOf(options);
  if (lifetime.ttlMs === 0 || lifetime.ttlMs >= OWNED_TTL_MS_MIN) return lifetime;
  throw invalid("ttlMs", options.ttlMs, `at least ${OWNED_TTL_MS_MIN}`);
}

/** Throws INVALID_ARGUMENT: the wire would silently cut a duration that does not fit. */
export function lifetimeOf({ ttlMs = 0, timeoutMs = 0 }: KeyLifetime): Required<KeyLifetime> {
  for (const [name, ms] of [
    ["ttlMs", ttlMs],
    ["timeoutMs", timeoutMs],
  ] as const)
    if (!(typeof ms === "number" && ms >= 0 && ms <= DURATION_MS_MAX))
      throw invalid(name, ms, `a number up to ${DURATION_MS_MAX}, which is 49 days`);
  return { ttlMs: Math.ceil(ttlMs), timeoutMs: Math.ceil(timeoutMs) };
}
