import type { StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";
import { evictionsOf } from "./evictions.js";

const FENCES = 3;
const WITHIN_MS = 3_600_000;
/** A single node has no peer to which a hung mount or a graceful stop could pass its sessions. */
const OTHERS_MIN = 2;

/**
 * Why a node may not register yet; empty if it may. Each fence pauses the host's clients, so a host that is fenced again and
 * again is quarantined for `restMs`. Only availability rests on the wall clock here.
 */
export function restReason(state: StateView, node: string, restMs: number, nowMs: number): string {
  const [latest, ...earlier] = evictionsOf(state, node);
  if (latest === undefined || latest.revision !== state.node(node)?.changedRevision) return "";
  const fencedMs = Date.parse(latest.wallTime ?? "");
  const isRepeated = fencedMs - Date.parse(earlier[FENCES - 2]?.wallTime ?? "") <= WITHIN_MS;
  const others = [...state.nodes()].filter(
    ({ status, foreign, cordoned, draining }) =>
      status === v1.NodeStatus.NODE_UP && !foreign && !cordoned && !draining,
  );
  if (!isRepeated || others.length < OTHERS_MIN || Math.abs(nowMs - fencedMs) >= restMs) return "";
  const until = new Date(fencedMs + restMs).toISOString().replace(/\.\d+/, "");
  return `it was fenced ${FENCES} times within an hour, and rests until ${until} unless it is needed`;
}
