/**
 * Rejects what a program passes, and a stream cannot carry. Such a request would end the stream that all calls share, and be sent
 * again on the next one.
 */
import { isAnyArrayBuffer, isUint8Array } from "node:util/types";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { U64_MAX } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { shorten, utf8Bytes } from "../../wire/text.js";

const SHOWN_MAX = 80;
/** Room for what a frame adds to a request: its id and its context. */
const FRAME_FIELDS = 32;
/** No tag, length or number takes more on the wire. */
const VARINT_BYTES_MAX = 10;

/** The error for an argument, which shows its value so that "1" differs from 1. */
export function invalid(name: string, value: unknown, wanted: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${name} is ${shown(value)}: ${wanted}`);
}

function shown(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(shorten(value, SHOWN_MAX));
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return "a function";
  if (typeof value !== "object") return String(value as number);
  if (isAnyArrayBuffer(value) || ArrayBuffer.isView(value)) return `of the type ${value.constructor.name}`;
  try {
    return shorten(JSON.stringify(value), SHOWN_MAX);
  } catch {
    return "an object";
  }
}

/** What a value should be instead; null if it is a string that UTF-8 can hold. */
function textWanted(value: unknown): string | null {
  if (typeof value !== "string") return "a string";
  return value.isWellFormed() ? null : "a string without a lone surrogate, which UTF-8 cannot hold";
}

export function checkText(name: string, value: unknown): void {
  const wanted = textWanted(value);
  if (wanted !== null) throw invalid(name, value, wanted);
}

export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function") throw invalid(name, value, "a function");
}

/** Options that are true or false. A text, as from the environment, would count as one of them whatever it says. */
const FLAGS = new Set([
  ...["watchdog", "shared", "balance", "witness", "waitForAvailable"],
  ...["waitForShare", "deleteOnClose", "directory", "closeMyOrphans"],
]);

/** Rejects what is no object, a flag that is no boolean, and a name that misses one of `names` only by its case or its unit. It would be ignored without a word. */
export function checkOptions(options: unknown, names: readonly string[]): void {
  if (options === undefined) return;
  if (typeof options !== "object") throw invalid("options", options, "an object");
  for (const given in options) {
    if (names.includes(given)) {
      const value = (options as Record<string, unknown>)[given];
      if (FLAGS.has(given) && typeof (value ?? false) !== "boolean")
        throw invalid(given, value, "true or false");
      continue;
    }
    const spellings = [given.toLowerCase(), `${given.toLowerCase()}ms`];
    const meant = names.find((name) => spellings.includes(name.toLowerCase()));
    if (meant !== undefined)
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `there is no option ${given}: write ${meant}`);
  }
}

/** The generated code takes an object or a number for no bytes at all, so `checkSendable` never sees it. */
export function checkBytes(name: string, value: unknown): asserts value is Uint8Array {
  if (!isUint8Array(value)) throw invalid(name, value, "a Uint8Array");
}

export function checkOptionalBytes(name: string, value: unknown): void {
  if (value !== undefined) checkBytes(name, value);
}

/** A deadline that is no number would never pass. */
export function checkedDeadline(deadlineMs: number): number {
  if (typeof deadlineMs === "number" && !Number.isNaN(deadlineMs)) return deadlineMs;
  throw invalid("deadlineMs", deadlineMs, "a number");
}

/** Throws INVALID_ARGUMENT for a request that this side could not encode as it is, or that a node would not decode. Returns the bytes of its texts and data. */
export function checkSendable<T extends object>(
  type: { encode(request: T, writer: never): unknown },
  request: T,
): number {
  const writer = new CheckingWriter(request);
  type.encode(request, writer as never);
  if (writer.bytesAtMost <= limits.messageBytesMax && writer.fields + FRAME_FIELDS <= limits.messageFieldsMax)
    return writer.payloadBytes;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `the arguments do not fit into one request, which has up to ${limits.messageBytesMax} bytes and ${limits.messageFieldsMax} fields`,
  );
}

/** Takes the place of protobufjs's writer, so the generated code says which type each value needs. It copies no data. */
class CheckingWriter {
  #payloadBytes = 0;
  /** A field is two writes: its tag, and its value. */
  #writes = 0;

  constructor(private readonly request: object) {}

  get payloadBytes(): number {
    return this.#payloadBytes;
  }

  get fields(): number {
    return this.#writes / 2;
  }

  get bytesAtMost(): number {
    return this.#payloadBytes + (this.#writes + 2 * FRAME_FIELDS) * VARINT_BYTES_MAX;
  }

  string(value: string): this {
    const wanted = textWanted(value);
    return wanted === null ? this.#wrote(utf8Bytes(value)) : this.#reject(value, wanted);
  }

  bytes(value: unknown): this {
    return isUint8Array(value) ? this.#wrote(value.byteLength) : this.#reject(value, "a Uint8Array");
  }

  uint64(value: number | bigint): this {
    const fits = typeof value === "bigint" ? value <= U64_MAX : Number.isSafeInteger(value);
    return fits && value >= 0 ? this.#wrote() : this.#reject(value, "an integer from 0 to 2^53 - 1");
  }

  int64(value: unknown): this {
    return Number.isSafeInteger(value) ? this.#wrote() : this.#reject(value, "an integer");
  }

  uint32(value: unknown): this {
    const converts = typeof value !== "bigint" && typeof value !== "symbol";
    return converts ? this.#wrote() : this.#reject(value, "a number");
  }

  int32(value: unknown): this {
    return this.uint32(value);
  }

  fixed32(value: unknown): this {
    return this.uint32(value);
  }

  double(value: unknown): this {
    return this.uint32(value);
  }

  uint32s(values: readonly number[]): this {
    for (const value of values) this.uint32(value);
    return this;
  }

  uint64s(values: readonly number[]): this {
    for (const value of values) this.uint64(value);
    return this;
  }

  bool(): this {
    return this.#wrote();
  }

  raw(value: Uint8Array): this {
    return this.bytes(value);
  }

  fork(): this {
    return this.#wrote();
  }

  ldelim(): this {
    return this;
  }

  #wrote(payloadBytes = 0): this {
    this.#writes++;
    this.#payloadBytes += payloadBytes;
    return this;
  }

  #reject(value: unknown, wanted: string): never {
    throw invalid(nameOf(value, this.request) ?? "an argument", value, wanted);
  }
}

/** The name of the field that holds a value, at any depth. */
function nameOf(value: unknown, message: object): string | undefined {
  for (const [name, each] of Object.entries(message) as [string, unknown][]) {
    if (Object.is(each, value) || (Array.isArray(each) && each.includes(value))) return name;
    if (typeof each !== "object" || each === null || ArrayBuffer.isView(each)) continue;
    const inner = nameOf(value, each);
    if (inner !== undefined) return inner;
  }
  return undefined;
}
