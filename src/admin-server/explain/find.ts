import type { StateView } from "../../state/index.js";
import { ambiguous, unknownName } from "../../wire/ambiguous.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { hex } from "../../wire/format.js";

/** Handles scanned between yields, so that a prefix search among millions does not block the event loop. */
const SLICE = 5_000;

/** The search stops after so many matches: the prefix is ambiguous. */
const FOUND_MAX = 6;

/** The session with this id or unique prefix. A session that is gone needs its full id. */
export function findSession(state: StateView, text: string): number {
  if (!/^\d{1,16}$/.test(text)) {
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(text)} is not a session id`, {
      next: "holdfast sessions",
    });
  }
  const exact = Number(text);
  if (state.session(exact) !== undefined) return exact;
  const found: string[] = [];
  for (const session of state.sessions()) {
    const id = String(session.id);
    if (id.startsWith(text) && found.push(id) === FOUND_MAX) break;
  }
  return found.length === 0 ? exact : Number(only(found, "sessions", text, "holdfast sessions"));
}

/** The node with this name or unique prefix. */
export function findNode(state: StateView, events: readonly v1.IEvent[], text: string): string {
  const names = new Set([...state.nodes()].map((node) => node.name));
  if (names.has(text)) return text;
  const found = [...names].filter((name) => text !== "" && name.startsWith(text));
  if (found.length > 0) return only(found, "nodes", text, "holdfast nodes");
  if (events.some((event) => event.text === `node ${text} was removed`)) return text;
  throw unknownName("node", text, [...names]);
}

/** The handle, in hex, with this id or unique prefix, including closed ones. `pause` yields to the event loop. */
export async function findHandle(
  state: StateView,
  events: readonly v1.IEvent[],
  text: string,
  pause: () => Promise<void>,
): Promise<string> {
  const prefix = text.toLowerCase().replaceAll("-", "");
  if (!/^[0-9a-f]{1,32}$/.test(prefix)) {
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(text)} is not a handle id`, {
      next: "holdfast handles",
    });
  }
  if (prefix.length === 32) return prefix;
  const found = new Set<string>();
  let scanned = 0;
  for (const handle of state.handles()) {
    const id = hex(handle.id);
    if (id.startsWith(prefix)) found.add(id);
    if (found.size === FOUND_MAX) break;
    if (++scanned % SLICE === 0) await pause();
  }
  for (const claim of state.lockClaims()) {
    if (found.size === FOUND_MAX) break;
    if (hex(claim.id).startsWith(prefix)) found.add(hex(claim.id));
    if (++scanned % SLICE === 0) await pause();
  }
  if (found.size === 0)
    for (const event of events) if (hex(event.handleId).startsWith(prefix)) found.add(hex(event.handleId));
  if (found.size === 0) {
    throw new HoldfastError(ErrorCode.UNKNOWN_HANDLE, `no handle begins with ${prefix}`, {
      next: "holdfast handles --all",
    });
  }
  return only([...found], "handles", prefix, "holdfast handles --all");
}

function only(found: readonly string[], noun: string, text: string, next: string): string {
  const [first, ...more] = found;
  if (first !== undefined && more.length === 0) return first;
  throw ambiguous(noun, text, found, next);
}
