/** What `once` stores under a resume key, and how the values of a program get there and back. */
import { createHash } from "node:crypto";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { checkText } from "../connection/arguments.js";

/** What `resolve` returns when it has made sure that nothing of the effect remains. A repeat then runs the request again. */
export const NOT_DONE: unique symbol = Symbol.for("holdfast.NOT_DONE");

/**
 * Ends a request for good, when `effect` or `resolve` throws it. Its message and details are stored like a response, so
 * `once` throws the same for each repeat, and the key serves the next request.
 */
export class RequestFailed extends Error {
  override readonly name = "RequestFailed";

  constructor(
    message: string,
    /** Stored as JSON: an HTTP status, for example. */
    readonly details?: unknown,
  ) {
    super(message);
  }
}

/** What identifies a request under its key. */
export interface RequestName {
  readonly request: number;
  readonly fingerprint?: string | undefined;
}

/** The description of an effect. */
export interface StoredIntent extends RequestName {
  readonly intent?: unknown;
  /** `effect` and `resolve` were one function, so it is done whatever `resolve` returns. */
  readonly resolvesItself?: boolean | undefined;
}

/** The state of a key: the outcome of its latest request. */
export interface StoredOutcome extends RequestName {
  readonly response?: unknown;
  readonly failure?: { readonly message: string; readonly details?: unknown };
  /** The effect is done, and its response cannot be stored. */
  readonly unstorable?: string;
}

const encode = (stored: StoredIntent | StoredOutcome) => Buffer.from(JSON.stringify(stored));
const UTF8 = new TextDecoder();

const FIELDS = new Set([
  ...["request", "fingerprint", "intent", "resolvesItself"],
  ...["response", "failure", "unstorable"],
]);

/** Null: the bytes are a program's own state. */
function parsed(bytes: Uint8Array): (StoredIntent & StoredOutcome) | null {
  try {
    const stored = JSON.parse(UTF8.decode(bytes)) as StoredIntent & StoredOutcome;
    const isOurs = Number.isInteger(stored.request) && Object.keys(stored).every((name) => FIELDS.has(name));
    return isOurs ? stored : null;
  } catch {
    return null;
  }
}

/** A key without a state has had request zero. */
export function decode(key: string, bytes: Uint8Array | null | undefined): StoredIntent & StoredOutcome {
  const stored = bytes?.length ? parsed(bytes) : { request: 0 };
  if (stored !== null) return stored;
  const text = `resume key "${key}" has a state or an intent that once() has not stored`;
  throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, text, { next: "give once() a key of its own" });
}

const OUTCOME_START = Buffer.from('{"request":');

export function isOutcome(state: Uint8Array): boolean {
  return OUTCOME_START.equals(state.subarray(0, OUTCOME_START.length)) && parsed(state) !== null;
}

/** A digest, so that a program may pass a whole request body. */
export function digestOf(fingerprint: string | Uint8Array | null | undefined): string | undefined {
  if (fingerprint === undefined || fingerprint === null) return undefined;
  if (typeof fingerprint !== "string" && !ArrayBuffer.isView(fingerprint))
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "fingerprint must be a string or bytes");
  if (typeof fingerprint === "string") checkText("fingerprint", fingerprint);
  return createHash("sha256").update(fingerprint).digest().toString("base64url", 0, 18);
}

/** Throws for an intent that another server would not get as it is. */
export function encodeIntent(stored: StoredIntent): Uint8Array {
  const flaw = stored.intent === undefined ? null : flawOf(stored.intent, []);
  if (flaw !== null)
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `intent${flaw}, which JSON does not keep: use plain objects, arrays, strings, finite numbers, booleans and null`,
    );
  const bytes = encode(stored);
  if (bytes.length <= limits.keyStateBytesMax) return bytes;
  const text = `the intent has ${bytes.length} bytes as JSON, and the limit is ${limits.keyStateBytesMax}`;
  throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, text);
}

/** The path to the first value that JSON would change, and what that is. A property that is undefined reads the same without it. */
function flawOf(value: unknown, above: readonly object[]): string | null {
  if (value === null || typeof value === "string" || typeof value === "boolean") return null;
  if (typeof value === "number") return Number.isFinite(value) ? null : ` is ${value}`;
  if (typeof value !== "object") return value === undefined ? " is undefined" : ` is a ${typeof value}`;
  if (above.includes(value)) return " is a circular reference";
  const isArray = Array.isArray(value);
  // A plain object of another realm has another Object.prototype.
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (!isArray && prototype !== null && Object.getPrototypeOf(prototype) !== null)
    return ` is an instance of ${value.constructor?.name}`;
  const inner = [...above, value];
  for (const [name, each] of isArray ? value.entries() : Object.entries(value)) {
    const flaw = each === undefined && !isArray ? null : flawOf(each, inner);
    if (flaw !== null) return `${isArray ? `[${name}]` : `.${name}`}${flaw}`;
  }
  return null;
}

/** An effect that is done needs an outcome whatever its response, or the key would serve no further request. */
export function encodeOutcome(outcome: StoredOutcome): Uint8Array {
  const { request, fingerprint } = outcome;
  try {
    const state = encode(outcome);
    if (state.length <= limits.keyStateBytesMax) return state;
    return encode({ request, fingerprint, unstorable: `it has more than ${limits.keyStateBytesMax} bytes` });
  } catch {
    return encode({ request, fingerprint, unstorable: "it is no JSON" });
  }
}

/** What the caller of a request gets, given the key's latest outcome. */
export function responseOf(key: string, { request, fingerprint }: RequestName, last: StoredOutcome): unknown {
  if (request < last.request) {
    const text = `request ${request} under resume key "${key}" comes after request ${last.request}`;
    throw new HoldfastError(ErrorCode.SEQUENCE_MISORDERED, text);
  }
  if (fingerprint !== undefined && last.fingerprint !== undefined && fingerprint !== last.fingerprint) {
    const text = `request ${request} under resume key "${key}" was made with another fingerprint`;
    throw new HoldfastError(ErrorCode.REQUEST_MISMATCH, text);
  }
  if (last.failure) throw new RequestFailed(last.failure.message, last.failure.details);
  if (last.unstorable === undefined) return last.response;
  const text = `request ${request} has ended, but its response cannot be stored: ${last.unstorable}`;
  throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, text);
}
