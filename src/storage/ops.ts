import type { HardState } from "../raft/index.js";
import type { WriteOp } from "../runtime/api.js";
import { appliedKey, metaKey, stateKey } from "./keys.js";
import { type AppliedPosition, encodeApplied, encodeHardState, encodeJson, seal } from "./records.js";

/** A key and its new value; null deletes. The shape of the state machine's `DirtyRecord`. */
export interface StateChange {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

/** Changes of the state's records. */
export function stateOps(generation: number, changes: readonly StateChange[]): WriteOp[] {
  return changes.map(({ key, value }) => {
    const full = stateKey(generation, key);
    return value === null ? { type: "del", key: full } : { type: "put", key: full, value: seal(key, value) };
  });
}

/** How far the state of a generation has got. */
export function appliedOp(generation: number, applied: AppliedPosition): WriteOp {
  const key = appliedKey(generation);
  return { type: "put", key, value: encodeApplied(key, applied) };
}

const HARD_STATE_KEY = metaKey("hardState");

/** Term, vote and commit. */
export function hardStateOp(state: HardState): WriteOp {
  return { type: "put", key: HARD_STATE_KEY, value: encodeHardState(HARD_STATE_KEY, state) };
}

/** A single record that people may want to read. */
export function noteOp(name: Parameters<typeof metaKey>[0], value: object): WriteOp {
  const key = metaKey(name);
  return { type: "put", key, value: encodeJson(key, value) };
}
