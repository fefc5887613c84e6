import { createHash } from "node:crypto";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { ClusterNode } from "./cluster-node.js";
import type { ClusterWorld } from "./cluster-world.js";

/** A watchdog goes on asking for so long, this often. */
const GIVE_UP_US = 3_000_000;
const AGAIN_US = 50_000;
/** What the kernel still has of a process is looked for this often. */
const KERNEL_US = 1_000;

/**
 * The watchdogs of the nodes' processes: each reports the end of its own to all coordinators, once nothing of it is left in the
 * kernel. Some are slow, say it twice, come with the word of an earlier process, or are cut off, as their host is. In half of the runs there are none.
 */
export class Watchdogs {
  private readonly on: boolean;
  private readonly former = new Map<string, Uint8Array>();

  constructor(
    private readonly world: Pick<ClusterWorld, "sim" | "nodes" | "network">,
    private readonly prng: Prng,
  ) {
    this.on = prng.chance(0.5);
  }

  /** The secret of a process that starts now; null: it has no watchdog. */
  secretFor(node: ClusterNode): Uint8Array | null {
    if (!this.on || this.prng.chance(0.1)) return null;
    return new TextEncoder().encode(`${node.name} ${node.life} ${this.prng.below(2 ** 32)}`);
  }

  static digest(secret: Uint8Array): Uint8Array {
    return createHash("sha256").update(secret).digest();
  }

  /** The process was killed; its host, and so its watchdog, lives. `inKernel`: changes that it handed over and that are not done. */
  ended(node: ClusterNode, secret: Uint8Array, inKernel: () => number): void {
    const { sim } = this.world;
    const wait = (): void => {
      if (inKernel() > 0) return void sim.after(KERNEL_US, wait);
      const lateUs = this.prng.exponential(this.prng.pick([5_000, 5_000, 2_000_000]));
      sim.after(lateUs, () => this.report(node, secret));
      if (this.prng.chance(0.3))
        sim.after(lateUs + this.prng.exponential(1_000_000), () => this.report(node, secret));
    };
    wait();
    const before = this.former.get(node.name);
    // Late word of the process before this one, when its successor may run.
    if (before !== undefined && this.prng.chance(0.5))
      sim.after(this.prng.exponential(2_000_000), () => this.report(node, before));
    this.former.set(node.name, secret);
  }

  private report(node: ClusterNode, secret: Uint8Array): void {
    const { sim, network, nodes } = this.world;
    const untilUs = sim.nowUs + GIVE_UP_US;
    for (const target of nodes) {
      let heard = false;
      const tell = (): void => {
        if (heard || sim.nowUs > untilUs) return;
        network.send(node.id, target.id, () => {
          const { coordinator, process } = target;
          if (coordinator === null || process === null) return;
          process.bind(() => {
            heard ||= coordinator.processEnded(node.name, secret) === null;
            if (heard) sim.tally.situation("end of a process reported");
          })();
        });
        sim.after(AGAIN_US, tell);
      };
      tell();
    }
  }
}
