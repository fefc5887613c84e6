import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { connect } from "../../src/client/index.js";
import { startEtcd } from "../etcd-cluster.js";
import type { HoldfastCluster } from "../holdfast-cluster.js";
import { closedLoop } from "../load.js";
import { figure, table } from "../markdown.js";
import { inTurn, ratios, spread } from "../results.js";
import { median } from "../samples.js";
import { startZooKeeper } from "../zookeeper-cluster.js";
import { LocksClient } from "./locks-client.js";

type Locker = (name: string) => Promise<void>;
type Names = "a name each" | "new names" | "one name";

const CLIENTS = 8;
/** A server runs for weeks, and the compilers of Node.js and Java take seconds. */
const WARM_SECONDS = 3;
const LOADS: readonly (readonly [entrance: "library" | "Locks", clients: number, names: Names])[] = [
  ["library", 1, "one name"],
  ["library", 1, "new names"],
  ["library", CLIENTS, "a name each"],
  ["library", CLIENTS, "new names"],
  ["library", CLIENTS, "one name"],
  ["Locks", 1, "one name"],
  ["Locks", CLIENTS, "a name each"],
  ["Locks", CLIENTS, "new names"],
];

/** One operation takes a lock and releases it. On every side the clients are spread over the nodes, the first at the leader. */
export async function lockRates(
  cluster: HoldfastCluster,
  directory: string,
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
): Promise<string[]> {
  const places = Array.from({ length: CLIENTS }, (_, i) => i % cluster.addresses.length);
  const addresses = places.map((at) => cluster.addresses[at] as string);
  const sessions = await Promise.all(addresses.map((address) => connect({ nodes: [address] })));
  const callers = addresses.map((address) => new LocksClient(address));
  const peers: { stop(): Promise<void> }[] = [];
  try {
    const ours = {
      library: sessions.map(
        (session): Locker =>
          async (name) =>
            (await session.lock(name)).release(),
      ),
      Locks: callers.map(
        (caller): Locker =>
          async (name) => {
            const mine = { name, holder: randomUUID() };
            await caller.call("Acquire", mine);
            await caller.call("Release", mine);
          },
      ),
    };
    const theirs: Locker[][] = [];
    for (const start of [startEtcd, startZooKeeper]) {
      const peer = await start(join(directory, start.name));
      if (peer === null) throw new Error("ZooKeeper is not installed. Next: apt install zookeeper");
      peers.push(peer);
      theirs.push(await Promise.all(places.map((at) => peer.locker(at))));
    }
    const rows: string[][] = [];
    for (const [entrance, clients, names] of LOADS) {
      const sides = [...theirs, ours[entrance]].map((lockers) => ({ lockers, rates: [] as number[] }));
      for (const { lockers } of sides) await rate(lockers, clients, names, WARM_SECONDS);
      for (let round = 0; round < rounds; round++)
        for (const { lockers, rates } of inTurn(sides, round))
          rates.push(await rate(lockers, clients, names, seconds));
      const [etcd = [], zooKeeper = [], holdfast = []] = sides.map(({ rates }) => rates);
      const better = median(etcd) > median(zooKeeper) ? etcd : zooKeeper;
      rows.push([
        `${entrance === "Locks" ? "`Locks`" : entrance}, ${clients === 1 ? "1 client" : `${clients} clients`}, ${names}`,
        ...[etcd, zooKeeper, holdfast].map((rates) => figure(median(rates), "ops/s")),
        spread(ratios(holdfast, better)),
      ]);
    }
    return table(["take and release", "etcd", "ZooKeeper", "Holdfast", "ratio"], rows);
  } finally {
    for (const caller of callers) caller.close();
    await Promise.all([...sessions.map((session) => session.close()), ...peers.map((peer) => peer.stop())]);
  }
}

let newNames = 0;

async function rate(
  lockers: readonly Locker[],
  inFlight: number,
  names: Names,
  seconds: number,
): Promise<number> {
  const nameOf = (client: number) =>
    names === "new names" ? `new-${++newNames}` : names === "one name" ? "common" : `own-${client}`;
  const load = { target: "", operation: names, inFlight, seconds };
  const { opsPerSecond, error } = await closedLoop(load, (i) => (lockers[i] as Locker)(nameOf(i)));
  if (error !== undefined) throw new Error(error);
  return opsPerSecond;
}
