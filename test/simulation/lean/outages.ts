import type { ClusterNode } from "../cluster-world/cluster-node.js";
import type { Simulation } from "../../../src/testing/sim/index.js";
import { note } from "./node.js";

export const SECOND_US = 1_000_000;

interface Outage {
  readonly name: string;
  readonly nodes: readonly ClusterNode[];
  readonly repair: () => void;
}

/**
 * The faults that are in effect. Each ends after its time, unless a core has been chosen and the fault involves a node outside
 * it. Such a fault lasts until `endAll`.
 */
export class Outages {
  private readonly active = new Set<Outage>();
  private core: readonly ClusterNode[] | null = null;

  constructor(private readonly sim: Simulation) {}

  get count(): number {
    return this.active.size;
  }

  /** Records a fault that the caller has caused. `nodes`: its host, or both ends of its link. */
  begin(kind: string, nodes: readonly ClusterNode[], forUs: number, repair: () => void): void {
    const outage = { name: `${kind} (${nodes.map(({ name }) => name).join(" to ")})`, nodes, repair };
    this.sim.tally.fault(kind);
    note(this.sim, `fault begins: ${outage.name}`);
    this.active.add(outage);
    this.sim.after(forUs, () => this.end(outage));
  }

  /** Ends the faults within `core` now, and makes all others last. */
  keepOutside(core: readonly ClusterNode[] | null): void {
    this.core = core;
    for (const outage of this.active) this.end(outage);
  }

  endAll(): void {
    this.keepOutside(null);
  }

  describe(): string {
    return [...this.active].map(({ name }) => name).join(", ") || "none";
  }

  private end(outage: Outage): void {
    if (outage.nodes.some((node) => this.core?.includes(node) === false)) return;
    if (!this.active.delete(outage)) return;
    note(this.sim, `fault ends: ${outage.name}`);
    outage.repair();
  }
}
