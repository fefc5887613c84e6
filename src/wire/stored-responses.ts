/** How the state and the nodes read what a slot has stored (semantics.md B6). */
import { v1 } from "./index.js";

/** True when the response only says that there will be one. */
export function isInterim(result: v1.ICommandResult): boolean {
  if (result.error) return false;
  if (result.open) return result.open.status !== v1.OpenResult.Status.DONE;
  if (result.effect) return result.effect.status !== v1.EffectResult.Status.DONE;
  if (result.lock) return result.lock.parked === true;
  if (result.close) return result.close.perform === true;
  return false;
}

/** Compares two hashes of calls, of which zero matches any. */
export function isSameCall(one: number | null | undefined, other: number | null | undefined): boolean {
  return !one || !other || one === other;
}
