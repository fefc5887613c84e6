import type { Prng } from "../../../src/testing/sim/prng.js";
import { SOUND_KV } from "../../../src/testing/sim/sim-disk.js";
import type { LeanNode } from "./node.js";
import type { LeanWorld } from "./world.js";

/** Below the mark at which a simulated disk counts as full, and enough for what has to go on. */
const LEFT_BYTES = 400 * 1024;
const REFILL_US = 100_000;

/** Harms `node` for `forUs`. */
export type Fault = (world: LeanWorld, node: LeanNode, forUs: number, prng: Prng) => void;

function cut({ network, outages }: LeanWorld, from: LeanNode, to: LeanNode, forUs: number): void {
  if (network.isBlocked(from.id, to.id)) return;
  network.block(from.id, to.id, true);
  outages.begin("link broken", [from, to], forUs, () => network.block(from.id, to.id, false));
}

function peerOf({ nodes }: LeanWorld, node: LeanNode, prng: Prng): LeanNode {
  return prng.pick(nodes.filter((other) => other !== node));
}

/** Keeps a log disk nearly full, until the returned function is called. */
function fillDisk({ sim }: LeanWorld, node: LeanNode): () => void {
  const { space } = node.disk;
  let isFull = true;
  const fill = () => {
    if (!isFull) return space.empty();
    space.fill(LEFT_BYTES);
    sim.after(REFILL_US, fill);
  };
  fill();
  return () => (isFull = false);
}

export const FAULTS = {
  oneDirection: (world, node, forUs, prng) => {
    const peer = peerOf(world, node, prng);
    if (prng.chance(0.5)) cut(world, node, peer, forUs);
    else cut(world, peer, node, forUs);
  },
  bothDirections: (world, node, forUs, prng) => {
    const peer = peerOf(world, node, prng);
    cut(world, node, peer, forUs);
    cut(world, peer, node, forUs);
  },
  slowDisk: ({ outages }, node, forUs, prng) => {
    node.disk.faults = { ...SOUND_KV, syncMeanUs: prng.pick([50_000, 400_000]) };
    outages.begin("log disk slow", [node], forUs, () => (node.disk.faults = SOUND_KV));
  },
  hungDisk: ({ outages }, node, forUs) => {
    node.disk.hang(true);
    outages.begin("log disk hung", [node], forUs, () => node.disk.hang(false));
  },
  slowLinks: ({ outages, peers }, node, forUs, prng) => {
    peers.rates.set(node.id, prng.pick([5_000, 12_000]));
    outages.begin("links slow", [node], forUs, () => peers.restoreRate(node.id));
  },
  wrongMtu: ({ outages, peers }, node, forUs) => {
    peers.wrongMtu.add(node.id);
    outages.begin("large packets dropped", [node], forUs, () => peers.wrongMtu.delete(node.id));
  },
  fullDisk: (world, node, forUs) => {
    world.outages.begin("log disk nearly full", [node], forUs, fillDisk(world, node));
    // Clients get DISK_FULL only while no member has space. That fault never lasts.
    if (forUs > 0 && world.sim.seeds.stream("all disks full").chance(0.5))
      for (const other of world.nodes.filter((each) => each !== node))
        world.outages.begin("other log disk nearly full", [], forUs, fillDisk(world, other));
  },
  slowMount: ({ outages, fences }, node, forUs) => {
    fences.delayUs.set(node, 40_000);
    outages.begin("mount slow", [node], forUs, () => fences.delayUs.delete(node));
  },
  brokenMount: ({ outages, fences }, node, forUs, prng) => {
    const { used } = fences.hostOf(node);
    const kind = prng.pick(["hung", "crashed", "evicted by the storage"]);
    if (kind === "hung") used.hang();
    else if (kind === "crashed") used.end();
    else fences.evict(node, used);
    // It never lasts: the host repairs the last two, and the fence world has mounts that stay hung.
    outages.begin(`mount ${kind}`, [], 3 * forUs, () => used.resume());
  },
  pause: ({ outages }, node, forUs) => {
    node.pause(true);
    outages.begin("process paused", [node], forUs, () => node.pause(false));
  },
  kill: ({ outages }, node, forUs, prng) => {
    const isPowerLost = prng.chance(0.3);
    node.crash(isPowerLost);
    outages.begin(isPowerLost ? "power lost" : "process killed", [node], forUs, () => node.start());
  },
  restart: (world, node, forUs) => {
    const stopped = node.stop();
    world.follow(stopped);
    world.outages.begin("graceful stop", [node], forUs, () => world.follow(stopped.then(() => node.start())));
  },
} satisfies Record<string, Fault>;
