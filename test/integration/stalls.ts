/** A machine that stalls changes leaders and ends leases, and no test has asked for that. The nodes' own metrics show whether it did. */
import { noteRepeat } from "../repeated.js";
import { until } from "../until.js";

/** A bound of the histograms' buckets: the last below the 200 ms from which a node itself counts a stall against its leadership. */
const STALL_S = 0.128;
const HISTOGRAMS = { event_loop_delay_seconds: "event loop", fsync_seconds: "disk" };
const METRICS_WITHIN_MS = 5_000;
/** A write is measured only when it has ended. */
const MEASURED_WITHIN_MS = 5_000;
const TRIES_MAX = 5;

/** What `undisturbed` asks a cluster. */
export interface Observed {
  /** A text that changes with each election and each failover. */
  standing(): Promise<string>;
  /** The text of /metrics, by the name of each node that runs. Null: it did not respond in time. */
  metrics(): Promise<Record<string, string | null>>;
}

/** For `Observed.metrics`. A node that has just ended has none. */
export async function metricsOf(
  nodes: readonly { name: string; http: string }[],
): ReturnType<Observed["metrics"]> {
  const read = async (http: string) => {
    const signal = AbortSignal.timeout(METRICS_WITHIN_MS);
    try {
      return await (await fetch(`http://${http}/metrics`, { signal })).text();
    } catch {
      return signal.aborted ? null : "";
    }
  };
  return Object.fromEntries(
    await Promise.all(nodes.map(async ({ name, http }) => [name, await read(http)] as const)),
  );
}

function valueOf(text: string, series: string): number {
  return Number(new RegExp(`^holdfast_${series}(?:\\{.*\\})? (\\S+)$`, "m").exec(text)?.[1] ?? 0);
}

/** How many observations of a histogram were stalls. */
function stallsIn(text: string, histogram: string): number {
  return valueOf(text, `${histogram}_count`) - valueOf(text, `${histogram}_bucket\\{.*le="${STALL_S}".*\\}`);
}

function stallOf(before: string | null, after: string | null): string | undefined {
  if (before === null || after === null) return "did not respond";
  // A stall has its effect up to a lease later, so one shortly before the attempt counts too.
  if (valueOf(before, "event_loop_delay_max_seconds") > STALL_S) return "had a stalled event loop";
  for (const [histogram, what] of Object.entries(HISTOGRAMS)) {
    const stalls = stallsIn(after, histogram);
    // A restart sets the count back.
    if (stalls > 0 && stalls !== stallsIn(before, histogram)) return `had a stalled ${what}`;
  }
  return undefined;
}

/**
 * Runs what holds only while leaders and leases stay as they are, but for what `attempt` itself does. If it fails, they have
 * changed, and a node or its disk has stalled, then it has shown nothing and is repeated. Any other failure is the test's.
 */
export async function undisturbed<T>(
  cluster: Observed,
  attempt: () => Promise<T>,
  waitMs = MEASURED_WITHIN_MS,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    const before = await cluster.metrics();
    const standing = await cluster.standing();
    try {
      return await attempt();
    } catch (error) {
      if (tries === TRIES_MAX || (await cluster.standing()) === standing) throw error;
      const stall = await until("a stall shows", waitMs, async () => {
        for (const [name, after] of Object.entries(await cluster.metrics())) {
          const found = stallOf(name in before ? (before[name] ?? null) : "", after);
          if (found !== undefined) return `${name} ${found}`;
        }
        return undefined;
      }).catch(() => {
        throw new Error(`leaders or leases have changed, and no node has stalled: ${String(error)}`, {
          cause: error,
        });
      });
      noteRepeat(`${stall}: ${String(error)}`);
    }
  }
}
