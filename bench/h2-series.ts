import { h2load } from "./h2load.js";
import { counted, perOp, type Row, type Servers } from "./cpu-cost.js";
import type { Series } from "./turns.js";

/** Its calls go out on at most so many connections; those in flight are shared out among them. */
const CONNECTIONS_MAX = 4;
const REQUESTS = 20_000;
/**
 * At one in flight the same seconds hold far fewer. There the targets differ less than the machine's speed does from second to second, so
 * they take several short turns in each round.
 */
const REQUESTS_ALONE = 1_000;
const TURNS_ALONE = 4;
/** The compiler takes seconds, for every target alike, and begins again with much when the second connection comes. */
const WARM_ROUNDS = 4;

/** One call over and over from h2load, a series for each level in flight. `stored`: counts what was carried out, to compare. */
export function h2Series(
  servers: Servers,
  series: { readonly target: string; readonly operation: string },
  call: { readonly address: string; readonly path: string; readonly message: Uint8Array },
  levels: readonly number[],
  stored?: () => Promise<number>,
): Series[] {
  return levels.map((inFlight) => {
    const clients = Math.min(CONNECTIONS_MAX, inFlight);
    const streams = Math.ceil(inFlight / clients);
    const load = (requests: number) => h2load({ ...call, requests, clients, streams });
    const [requests, turns] = inFlight === 1 ? [REQUESTS_ALONE, TURNS_ALONE] : [REQUESTS, 1];
    const measure = async (): Promise<Row> => {
      const before = await stored?.();
      const { result, cpu } = await counted(servers, () => load(requests));
      const missing =
        before === undefined || stored === undefined ? 0 : requests - ((await stored()) - before);
      return {
        ...series,
        inFlight,
        count: result.requests,
        errors: result.failed + Math.max(0, missing),
        seconds: result.requests / result.opsPerSecond,
        opsPerSecond: result.opsPerSecond,
        p50Ms: result.times.percentile(0.5),
        p90Ms: result.times.percentile(0.9),
        p99Ms: result.times.percentile(0.99),
        maxMs: result.times.percentile(1),
        samples: result.times,
        ...perOp(cpu, result.requests),
        ...(missing > 0 ? { error: `${missing} calls were not carried out` } : {}),
      };
    };
    const warm = async (): Promise<void> => {
      for (let i = 0; i < WARM_ROUNDS * turns; i++) await measure();
    };
    return { warm, measure, turns };
  });
}
