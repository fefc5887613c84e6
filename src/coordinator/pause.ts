import type { StateView } from "../state/index.js";

/** Whether `holdfast pause` holds a node's failover back. One whose lease the log has revoked serves nobody, so it does not wait. */
export function isFailoverPaused(state: StateView, node: string): boolean {
  return Boolean(state.cluster().pause) && !state.node(node)?.revokedFor;
}
