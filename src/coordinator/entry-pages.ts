import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/** A key's entries from this name on, about as many as one update can put. */
export function entryPage(
  state: StateView,
  key: string,
  from: string,
): { entries: v1.IKeyEntry[]; nextEntry?: string } {
  const entries: v1.IKeyEntry[] = [];
  const nowMs = state.cluster().clusterTimeMs;
  let pageBytes = 0;
  for (const { name, value, json, expiresMs, bytes } of state.entriesOfKey(key, from)) {
    if (pageBytes >= limits.updateBytesMax) return { entries, nextEntry: name };
    pageBytes += bytes;
    entries.push({ name, value, json, ttlMs: expiresMs && Math.max(1, expiresMs - nowMs) });
  }
  return { entries };
}
