import type { ClusterNode } from "../../../src/testing/cluster-world/cluster-node.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { fileError } from "../../../src/vfs/posix-errors.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

/**
 * The hosts' mounts of the share, and a fence that evicts them, as that of CephFS does. The node runs on, its unsynced writes
 * are lost, and each call fails until the share is mounted again. No host does that by itself, so this class does it after a
 * while, in the operator's place.
 */
export class Mounts {
  readonly comparesStalls = true;
  /** The mean time that a host's slow mount adds to each call. */
  readonly delayUs = new Map<ClusterNode, number>();
  private readonly evicted = new Set<ClusterNode>();

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  mountOf(node: ClusterNode): () => Promise<void> {
    return async () => {
      const delayUs = this.delayUs.get(node);
      if (delayUs !== undefined) await this.world.pause(this.prng.below(2 * delayUs));
      if (this.evicted.has(node))
        throw fileError(Object.assign(new Error("evicted"), { code: "ESHUTDOWN" }), "the mount");
    };
  }

  fence({ process }: ClusterNode, name: string): Promise<string> {
    return new Promise((resolve) =>
      this.world.sim.after(this.prng.between(1_000, 400_000), () => {
        if (!process?.alive) return;
        this.evict(this.world.node(name) as ClusterNode);
        process.bind(resolve)("evicted");
      }),
    );
  }

  private evict(node: ClusterNode): void {
    const { world, prng, evicted } = this;
    if (evicted.has(node)) return;
    evicted.add(node);
    world.share.loseUnsyncedOf(node.name, prng);
    if (node.running) world.sim.tally.situation("mount of a running node evicted");
    world.outages.begin("mount evicted", [node], prng.between(SECOND_US, 3 * SECOND_US), () => {
      evicted.delete(node);
      node.process?.bind(() => node.lease?.remounted())();
    });
  }

  takenOver(name: string, incarnation: number): void {
    note(this.world.sim, `${name}/${incarnation} is over`);
  }

  watch(_node: ClusterNode, shares: ReadonlyMap<string, Vfs>): Map<string, Vfs> {
    return new Map(shares);
  }
}
