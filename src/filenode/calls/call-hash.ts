import { crc32 } from "node:zlib";
import type { v1 } from "../../wire/index.js";
import { handleIdOf, kindOf } from "./target.js";

/** The fields in which a repeat may differ, as in `state/steps/identity.ts`. */
const MAY_DIFFER = new Set(["context", "volatile", "handleId", "lease", "failImmediately", "omitHeld"]);

/**
 * Tells two calls under one request id apart, also if one of them has made no command. Slots store the hash, so a request keeps its
 * hash in later releases. A POSIX session repeats a call with the path that its file has now.
 */
export function hashOfCall(request: v1.IFileRequest, isPosix: boolean): number {
  const kind = kindOf(request);
  return kind ? add(crc32(kind), isPosix ? handleIdOf(request) : request[kind]) : 0;
}

/** A field with its default counts as absent, as on the wire. */
function add(hash: number, value: unknown): number {
  if (value instanceof Uint8Array) return crc32(value, hash);
  if (typeof value !== "object" || value === null) return crc32(String(value), hash);
  return Object.entries(value)
    .filter(([name, field]) => field && field.length !== 0 && !MAY_DIFFER.has(name))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .reduce((sum, [name, field]) => add(crc32(`;${name}=`, sum), field), hash);
}
