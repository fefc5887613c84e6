/** What `status` and the metrics say of a node that is alive but ill: broken links, a slow disk, lag, repeated failovers. */
import { LEAVING } from "../coordinator/index.js";
import type { Lag, Replica } from "../replica/api.js";
import type { Meter } from "../runtime/api.js";
import type { StateView } from "../state/index.js";
import { duration } from "../wire/format.js";
import { type Condition, condition, CONDITIONS, ofNode } from "../wire/conditions.js";

/** A shorter lag is part of ordinary work. */
const LAG_MS = 3_000;
/** So many failovers of one node within the window are no accident. */
const FAILOVERS_MAX = 3;
const WINDOW_MS = 3_600_000;
/** A planned stop, and the second records of failovers that found no heir at first. */
const NOT_FAILURES: ReadonlySet<string> = new Set([LEAVING, "restarted", "adopted when a node came up"]);

type Observed = Pick<Replica, "health" | "state">;

export function faultConditions(replica: Observed, node: string): Condition[] {
  const { cutOffFrom, isIsolated, slowDiskMs, lags } = replica.health();
  const found = isIsolated
    ? [condition("NODE_ISOLATED", `${node} receives nothing from any other member`)]
    : cutOffFrom.map((peer) =>
        condition(
          "LINK_BROKEN",
          `the link from ${peer} to ${node} is broken: other members hear ${peer}`,
          ofNode(peer),
        ),
      );
  for (const { name, forMs, fault } of lags.filter(isNotable)) {
    const cause =
      fault === "disk"
        ? "its log disk is slow or hangs"
        : fault === "pace"
          ? "its link or its host is too slow"
          : "it is busy, or receives a snapshot";
    found.push(
      condition("NODE_LAGS", `${name} lags ${duration(forMs)} behind the log: ${cause}`, ofNode(name)),
    );
  }
  if (slowDiskMs > 0) {
    const text = `a write to its log takes ${duration(slowDiskMs)}, which delays clients`;
    found.push(condition("DATA_DISK_SLOW", text, "", CONDITIONS.DATA_DISK_SLOW.next));
  }
  const failovers = recentFailovers(replica.state, node);
  if (failovers >= FAILOVERS_MAX)
    found.push(
      condition(
        "REPEATED_FAILOVERS",
        `it has failed over ${failovers} times within an hour`,
        "",
        "holdfast failovers",
      ),
    );
  return found;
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
