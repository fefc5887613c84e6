import { connect } from "../src/client/index.js";
import { measured, type Row, type Servers } from "./cpu-cost.js";
import type { EtcdCluster } from "./etcd-cluster.js";
import type { HoldfastCluster } from "./holdfast-cluster.js";
import type { Plan } from "./holdfast-load.js";
import { closedLoop } from "./load.js";
import { inTurns, type Series } from "./turns.js";

export const LOCK_LOADS = [
  { operation: "named lock, 1 client", inFlight: 1, hasOneName: false },
  { operation: "named lock, 8 clients with a name each", inFlight: 8, hasOneName: false },
  { operation: "named lock, 8 clients with one name", inFlight: 8, hasOneName: true },
] as const;

type Locker = (name: string) => Promise<void>;

/** One operation takes a lock and releases it. On both sides the clients are spread over the nodes, the first at the leader. */
export async function lockLoad(
  cluster: HoldfastCluster,
  etcd: EtcdCluster | null,
  plan: Plan,
  rounds: number,
): Promise<Row[]> {
  const places = Array.from({ length: 8 }, (_, i) => i % cluster.addresses.length);
  const sessions = await Promise.all(
    places.map((at) => connect({ nodes: cluster.addresses.slice(at, at + 1) })),
  );
  const ours = sessions.map((session) => async (name: string) => (await session.lock(name)).release());
  const sides: [string, Servers, Locker[]][] = [["holdfast", cluster, ours]];
  try {
    if (etcd !== null) sides.push(["etcd", etcd, await Promise.all(places.map((at) => etcd.locker(at)))]);
    const rows: Row[] = [];
    for (const { operation, inFlight, hasOneName } of LOCK_LOADS) {
      const series = sides.map(([target, servers, lockers]): Series => {
        const take = (i: number) => (lockers[i] as Locker)(hasOneName ? "common" : `own-${i}`);
        const load = (seconds: number) => closedLoop({ target, operation, inFlight, seconds }, take);
        return {
          warm: () => load(plan.warmSeconds),
          measure: () => measured(servers, () => load(plan.seconds)),
        };
      });
      rows.push(...(await inTurns(series, rounds)));
    }
    return rows;
  } finally {
    await Promise.all(sessions.map((session) => session.close()));
  }
}
