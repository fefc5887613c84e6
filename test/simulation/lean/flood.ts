import { resolveOptions } from "../../../src/client/connection/options.js";
import { type ClientNetwork, ResumeKeys } from "../../../src/client/index.js";
import type { KeyServerOptions } from "../../../src/client/keys/key-server.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import { KeyNetwork } from "./key-network.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

export const FLOOD_SITUATION = "other clients went on beside a flood";
/** In bytes a second. A simulated node needs no CPU time, so the links are what a flood fills. */
const LINK_RATE = 8_000_000;
/** Without bounds, a flood fills the links for this long. */
const FLOOD_US = SECOND_US;
const STATE = new Uint8Array(64 * 1024);
const STORES = Math.ceil(LINK_RATE / STATE.length);
const WAIT_MAX_US = 300_000;

/** A key server in a process of its own, which calls this node first. */
export function keyServerAt(
  world: LeanWorld,
  id: number,
  options: KeyServerOptions,
  wrap = (network: KeyNetwork): ClientNetwork => network,
  others: readonly string[] = [],
) {
  const { sim } = world;
  const prng = sim.seeds.stream(options.server);
  const process = new SimProcess(sim, new SimClock(sim, 1, 5_000), prng);
  const network = new KeyNetwork(world, process, prng, false);
  const settings = resolveOptions({ nodes: [...new Set([addressOf(id), ...others])] });
  return { process, network, keys: new ResumeKeys(wrap(network), process.runtime(), settings, options) };
}

/** Each begins its flood when the returned function is called. That resolves when the flood is over. */
export const FLOODS = {
  /** It has to send each state once, and must not hold up its own small calls. */
  async "a server that stores large states"(world: LeanWorld, id: number, name: string) {
    let sent = 0;
    const { keys } = keyServerAt(world, id, { server: name, group: name }, (network) => {
      const open = network.openCoordinatorStream.bind(network);
      network.openCoordinatorStream = async (...dial) => {
        const stream = await open(...dial);
        return {
          ...stream,
          send: (request) => ((sent += request.command?.storeKey ? 1 : 0), stream.send(request)),
        };
      };
      return network;
    });
    const owned = await Promise.all(
      Array.from({ length: STORES }, (_, i) => keys.claim(`${name}/${i}`, Uint8Array.of())),
    );
    return async () => {
      const stores = owned.map(({ key, epoch }) => keys.store(key ?? "", epoch ?? 0, STATE));
      const beganUs = world.sim.nowUs;
      await keys.claim(`${name}/small`, Uint8Array.of());
      const waitedUs = world.sim.nowUs - beganUs;
      if (waitedUs > 2 * WAIT_MAX_US) throw new Violation("a claim waits for no data", `${waitedUs} us`);
      await Promise.all(stores);
      if (sent !== STORES)
        throw new Violation("a slow cluster gets no repeats", `${sent} copies of ${STORES} stores`);
      keys.close();
    };
  },
  /** It keeps no bound of its own. The state rejects its commands, but only after they have passed the log. */
  async "a client without the library"(world: LeanWorld, id: number, name: string) {
    const { network } = keyServerAt(world, id, { server: name });
    let [left, onOver] = [STORES, () => {}];
    const events = { onMessage: () => --left === 0 && onOver(), onClosed: () => onOver() };
    const stream = await network.openCoordinatorStream(addressOf(id), 1_000, events);
    return async () => {
      for (let i = 1; i <= STORES; i++)
        stream.send({ id: i, command: { storeKey: { key: name, node: name, state: STATE } } });
      await new Promise<void>((resolve) => (onOver = resolve));
      stream.close();
    };
  },
};
export type FloodKind = keyof typeof FLOODS;

/** Floods a cluster that is well. A client at each node has to go on, under the same leader, and no node may lose its lease. */
export async function flood(world: LeanWorld, prng: Prng, kinds: readonly FloodKind[]): Promise<void> {
  const { sim, peers } = world;
  const members = world.nodes.filter(({ retired }) => !retired);
  const floods = await Promise.all(
    kinds.map((kind, i) => FLOODS[kind](world, prng.pick(members).id, `flood-${i}`)),
  );
  const others = members.map(
    ({ id }) => keyServerAt(world, id, { server: `beside-${id}`, group: "beside" }).keys,
  );
  const owned = await Promise.all(others.map((keys, i) => keys.claim(`beside/${i}`, Uint8Array.of())));
  const term = world.leader()?.leader().term;
  const incarnations = members.map(({ lease }) => lease?.incarnation ?? 0);
  note(sim, `a flood begins: ${kinds.join(", ")}`);
  for (const { id } of members) peers.rates.set(id, LINK_RATE);
  let isOver = false;
  world.follow(Promise.all(floods.map((begin) => begin())).then(() => (isOver = true)));
  const goOn = async (keys: ResumeKeys, i: number) => {
    for (; !isOver; await world.pause(WAIT_MAX_US / 10)) {
      const beganUs = sim.nowUs;
      await keys.store(`beside/${i}`, owned[i]?.epoch ?? 0, Uint8Array.of(1));
      if (sim.nowUs - beganUs > WAIT_MAX_US)
        throw new Violation(
          "no client slows the others",
          `a store took ${sim.nowUs - beganUs} us beside ${kinds.join(", ")}`,
        );
    }
    keys.close();
  };
  world.follow(Promise.all(others.map(goOn)));
  await world.within(4 * kinds.length * FLOOD_US, "a flood ends", () => (isOver ? [] : [...kinds]));
  for (const { id } of members) peers.restoreRate(id);
  if (world.leader()?.leader().term !== term)
    throw new Violation("a flood causes no election", kinds.join(", "));
  const harmed = members.find((node, i) => !node.mayActAs(incarnations[i] ?? 0));
  if (harmed) throw new Violation("a flood ends no lease", harmed.name);
  sim.tally.situation(FLOOD_SITUATION);
}
