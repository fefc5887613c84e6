import { metaKey } from "../../../src/storage/keys.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import type { ClusterNode } from "./cluster-node.js";
import type { ClusterWorld } from "./cluster-world.js";

/** Time in which initial members that may found do so, many times over. */
const ALONE_US = 4_000_000;
/** The same for those that wait, once nodes with data have come. */
const TOGETHER_US = 2_000_000;
const BOOTSTRAPPED_WITHIN_US = 60_000_000;

/** Lets the world go on until `done`, at the latest until `untilUs`. */
type Advance = (untilUs: number, done?: () => boolean) => Promise<void>;

/**
 * The cluster is bootstrapped, all machines go down, and a majority of them boots without its data disks: what is in their place is
 * empty. There may be no leader before the disks are back. In some runs, before everything else; drawn from a stream of its
 * own.
 */
export class Unmounted {
  readonly on: boolean;
  private readonly prng: Prng;

  constructor(private readonly world: ClusterWorld) {
    this.prng = world.sim.seeds.stream("unmounted disks");
    this.on = this.prng.chance(0.15) && !world.scenes && world.fences === null && world.settings.nodes > 1;
  }

  async play(advance: Advance): Promise<void> {
    if (!this.on) return;
    const { nodes, sim } = this.world;
    await advance(sim.nowUs + BOOTSTRAPPED_WITHIN_US, () => this.acquainted());
    if (!this.acquainted()) throw new Violation("liveness", "the founders do not found their cluster");
    const majority = Math.floor(nodes.length / 2) + 1;
    const away = this.prng.shuffle([...nodes]).slice(0, this.prng.between(majority, nodes.length - 1));
    for (const node of nodes) node.crash(false);
    const mounts = away.map((node) => node.unmount());
    for (const node of away) node.start();
    await this.nobodyLeads(advance, ALONE_US, away);
    for (const node of nodes) node.start();
    await this.nobodyLeads(advance, TOGETHER_US, away);
    for (const node of nodes) node.crash(false);
    for (const mount of mounts) mount();
    for (const node of nodes) node.start();
    sim.tally.situation("majority without data disks founded nothing");
  }

  /** The cluster is there, and every member knows durably which disks the others have. */
  private acquainted(): boolean {
    const { nodes } = this.world;
    const knows = ({ id, disk }: ClusterNode, other: ClusterNode): boolean =>
      other.id === id || disk.holds(metaKey(`peer/${other.id}`).toString("hex"));
    return nodes.every(
      (node) =>
        (node.replica?.state.cluster().clusterId ?? "") !== "" && nodes.every((other) => knows(node, other)),
    );
  }

  private async nobodyLeads(advance: Advance, us: number, away: readonly ClusterNode[]): Promise<void> {
    const { nodes, sim } = this.world;
    const leader = (): ClusterNode | undefined =>
      nodes.find(({ replica }) => replica?.leader().isLeader === true);
    await advance(sim.nowUs + us, () => leader() !== undefined);
    const found = leader();
    if (found !== undefined)
      throw new Violation(
        "second founding",
        `${found.name} leads while the disks of ${away.map(({ name }) => name).join(", ")} are not mounted`,
      );
  }
}
