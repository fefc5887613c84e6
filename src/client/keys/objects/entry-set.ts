/** Entries as the library keeps them: encoded, so that no program can change one in place. */
import { isAnyArrayBuffer, isUint8Array } from "node:util/types";
import type { v1 } from "../../../wire/index.js";
import { entryBytes } from "../../../wire/key-entries.js";
import { SortedMap } from "../../../wire/sorted-map.js";
import { invalid } from "../../connection/arguments.js";

export interface Entry {
  /** A string is JSON. */
  readonly value: string | Uint8Array;
  /** As the key's limit counts it. */
  readonly bytes: number;
  /** When it expires, on the monotonic clock. */
  readonly untilMs: number;
}

export class EntrySet {
  readonly map = new SortedMap<Entry>();
  bytes = 0;
  /** How many never expire. */
  lasting = 0;
  /** No entry expires later. */
  lastExpiryMs = 0;

  /** Null deletes. Returns the entry that was there. */
  put(name: string, entry: Entry | null): Entry | null {
    const before = this.map.get(name) ?? null;
    if (entry === null) this.map.delete(name);
    else this.map.set(name, entry);
    this.bytes += (entry?.bytes ?? 0) - (before?.bytes ?? 0);
    this.lasting += Number(entry?.untilMs === Infinity) - Number(before?.untilMs === Infinity);
    if (entry && entry.untilMs !== Infinity) this.lastExpiryMs = Math.max(this.lastExpiryMs, entry.untilMs);
    return before;
  }
}

export function encodeValue(name: string, value: unknown): Entry["value"] {
  if (isUint8Array(value)) return Buffer.from(value);
  // A replacer gets a Buffer only after its `toJSON`, so this looks at the holder.
  function checked(this: Record<string, unknown>, field: string, part: unknown): unknown {
    if (!isLostInJson(this[field])) return part;
    throw invalid(`a value in entry ${JSON.stringify(name)}`, this[field], "JSON cannot hold it");
  }
  const isPlain = typeof value !== "object" && !isLostInJson(value);
  const json: string | undefined = isPlain ? JSON.stringify(value) : JSON.stringify(value, checked);
  if (json === undefined)
    throw invalid(`entry ${JSON.stringify(name)}`, value, "a JSON value, or a Uint8Array");
  return json;
}

/** `JSON.stringify` would silently store something else for these. */
function isLostInJson(value: unknown): boolean {
  if (typeof value === "number") return !Number.isFinite(value);
  if (typeof value !== "object") return typeof value === "bigint";
  const isBinary = ArrayBuffer.isView(value) || isAnyArrayBuffer(value);
  return isBinary || value instanceof Map || value instanceof Set || value instanceof Promise;
}

export function decodeValue({ value }: Entry): unknown {
  return typeof value === "string" ? JSON.parse(value) : Buffer.from(value);
}

export function fromWire({ name, value, json, ttlMs }: v1.IKeyEntry, nowMs: number): Entry {
  const bytes = Buffer.from(value ?? []);
  return {
    value: json ? bytes.toString() : bytes,
    bytes: entryBytes(name ?? "", bytes.length),
    untilMs: nowMs + (ttlMs || Infinity),
  };
}

export function toWire(name: string, { value, untilMs }: Entry, nowMs: number): v1.IKeyEntry {
  const json = typeof value === "string";
  const ttlMs = untilMs === Infinity ? 0 : Math.max(1, Math.ceil(untilMs - nowMs));
  return { name, value: json ? Buffer.from(value) : value, json, ttlMs };
}
