import { grantWaitLeftMs, type StateView } from "../state/index.js";
import { CLUSTER, type Condition, conditionIf } from "../wire/conditions.js";
import { duration } from "../wire/format.js";

/** Says for how long a cluster that has lost history still grants nothing. */
export function grantWaitConditions(state: StateView, nowMs: number): Condition[] {
  const waits = (["locks", "keys"] as const).flatMap((what) => {
    const leftMs = grantWaitLeftMs(state.cluster(), what, nowMs);
    return leftMs === 0 ? [] : [`no ${what} for ${duration(1_000 * Math.ceil(leftMs / 1_000))} more`];
  });
  const text = `the cluster was restored or recovered, and grants ${waits.join(", and ")}`;
  return conditionIf("GRANTS_WAITING", waits.length === 0 ? "" : text, CLUSTER);
}
