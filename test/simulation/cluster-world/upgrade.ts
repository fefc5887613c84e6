import type { ReplicaNode } from "../../../src/replica/replica.js";
import { clusterVersionOf, NEWEST_LEVEL } from "../../../src/state/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { OLDEST_LEVEL } from "../../../src/wire/oldest-version.js";
import type { ClusterNode } from "./cluster-node.js";
import type { ClusterWorld } from "./cluster-world.js";

/** Some members begin with the oldest program that may take part, and get the present one while everything goes on. */
export class Upgrade {
  private readonly older: ClusterNode[] = [];

  constructor(
    private readonly world: ClusterWorld,
    private readonly prng: Prng,
  ) {}

  /** Before the nodes start. */
  prepare(): void {
    if (!this.prng.chance(0.4)) return;
    for (const node of this.world.nodes) {
      if (!this.prng.chance(0.6)) continue;
      node.newestLevel = OLDEST_LEVEL;
      this.older.push(node);
      this.world.sim.after(this.prng.exponential(6_000_000), () => this.upgrade(node));
    }
  }

  /** The last ones get the present program. */
  finish(): void {
    for (const node of this.older) this.upgrade(node);
  }

  private upgrade(node: ClusterNode): void {
    if (node.newestLevel === NEWEST_LEVEL) return;
    node.newestLevel = NEWEST_LEVEL;
    if (!node.running) return;
    this.world.sim.tally.situation("member upgraded");
    node.crash(false);
    if (this.world.hostile) this.world.restartLater(node);
    else node.start();
  }

  /** Whether the cluster uses what its members can do. */
  done(leader: ReplicaNode): boolean {
    if (clusterVersionOf(leader.state.cluster()) < NEWEST_LEVEL) return false;
    if (this.older.length > 0) this.world.sim.tally.situation("level raised after an upgrade");
    return true;
  }
}
