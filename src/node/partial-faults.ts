/** What `status` and the metrics say of a node that is alive but ill: broken links, a slow disk, lag, repeated failovers. */
import { LEAVING } from "../coordinator/index.js";
import type { Lag, Replica } from "../replica/api.js";
import type { Meter } from "../runtime/api.js";
import type { StateView } from "../state/index.js";
import { duration } from "../wire/format.js";

/** A shorter lag is part of ordinary work. */
const LAG_MS = 3_000;
/** So many failovers of one node within the window are no accident. */
const FAILOVERS_MAX = 3;
const WINDOW_MS = 3_600_000;
/** A planned stop, and the second records of failovers that found no heir at first. */
const NOT_FAILURES: ReadonlySet<string> = new Set([LEAVING, "restarted", "adopted when a node came up"]);

type Observed = Pick<Replica, "health" | "state">;

/** These make the node degraded. */
export function linkProblems(replica: Observed, node: string): string[] {
  const { cutOffFrom, isIsolated } = replica.health();
  if (isIsolated) return [`${node} receives nothing from any other member`];
  return cutOffFrom.map((peer) => `the link from ${peer} to ${node} is broken: other members hear ${peer}`);
}

export function faultWarnings(replica: Observed, node: string): string[] {
  const { slowDiskMs, lags } = replica.health();
  const warnings = lags.filter(isNotable).map(({ name, forMs, fault }) => {
    const cause =
      fault === "disk"
        ? "its log disk is slow or hangs"
        : fault === "pace"
          ? "its link or its host is too slow"
          : "it is busy, or receives a snapshot";
    return `${name} lags ${duration(forMs)} behind the log: ${cause}`;
  });
  if (slowDiskMs > 0)
    warnings.push(
      `a write to its log takes ${duration(slowDiskMs)}, which delays clients. Next: check the disk of its data directory`,
    );
  const failovers = recentFailovers(replica.state, node);
  if (failovers >= FAILOVERS_MAX)
    warnings.push(`it has failed over ${failovers} times within an hour. Next: holdfast failovers`);
  return warnings;
}

export function faultGauges(meter: Meter, replica: Observed, node: string): void {
  const { cutOffFrom, lags } = replica.health();
  meter.gauge("recent_failovers", recentFailovers(replica.state, node));
  for (const { name: peer } of replica.state.members()) {
    if (peer === node) continue;
    const lag = lags.filter(isNotable).find(({ name }) => name === peer);
    meter.gauge("peer_lag_seconds", (lag?.forMs ?? 0) / 1_000, { peer });
    meter.gauge("peer_cut_off", cutOffFrom.includes(peer) ? 1 : 0, { peer });
  }
}

/** A member without a link is named as unreachable or cut off already. */
function isNotable({ forMs, fault }: Lag): boolean {
  return forMs >= LAG_MS && fault !== "link";
}

function recentFailovers(state: StateView, node: string): number {
  const sinceMs = Date.now() - WINDOW_MS - state.cluster().zeroWallMs;
  const ofNode = [...state.failovers()].filter(
    ({ kind, from, begunMs }) => kind === "failover" && from === node && begunMs >= sinceMs,
  );
  return ofNode.filter(({ cause }) => !NOT_FAILURES.has(cause)).length;
}
