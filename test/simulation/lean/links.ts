import { SimPeerNetwork } from "../../../src/testing/sim/index.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

const MTU_BYTES = 1_400;
/** The transport's keepalive gives a silent connection up after this time. */
const KEEPALIVE_US = 2 * SECOND_US;
const REDIAL_US = 50_000;
/** The log of a busy cluster grows by 30 kB a second. */
const LOAD_BYTES = 3_000;
const LOAD_EVERY_US = 100_000;

/** The links between members, which may be slow or drop large packets. Heartbeats are small and have connections of their own. */
export class LeanLinks extends SimPeerNetwork {
  /** In bytes a second, of each link to a member. */
  readonly rates = new Map<number, number>();
  /** Large packets neither reach nor leave these members. */
  readonly wrongMtu = new Set<number>();
  private readonly busyUntilUs = new Map<string, number>();
  private readonly stuckUntilUs = new Map<string, number>();

  constructor(private readonly world: LeanWorld) {
    super(world.sim, world.network, true);
    this.load();
  }

  protected override transmit(from: number, to: number, bytes: number, send: () => void): void {
    const { sim } = this.world;
    const link = `${from}>${to}`;
    if (sim.nowUs < (this.stuckUntilUs.get(link) ?? 0)) return;
    if (bytes > MTU_BYTES && (this.wrongMtu.has(from) || this.wrongMtu.has(to)))
      return void this.stuckUntilUs.set(link, sim.nowUs + KEEPALIVE_US + REDIAL_US);
    const rate = this.rates.get(to);
    if (rate === undefined) return send();
    const doneUs =
      Math.max(sim.nowUs, this.busyUntilUs.get(link) ?? 0) + Math.ceil((bytes * SECOND_US) / rate);
    this.busyUntilUs.set(link, doneUs);
    const { queued } = this;
    queued.set(send, to);
    sim.at(doneUs, () => queued.delete(send) && send());
  }

  protected override isRedialling(from: number, to: number): boolean {
    const leftUs = (this.stuckUntilUs.get(`${from}>${to}`) ?? 0) - this.world.sim.nowUs;
    return leftUs > 0 && leftUs <= REDIAL_US;
  }

  protected override snapshotStallUs(from: number, to: number): number {
    return this.wrongMtu.has(from) || this.wrongMtu.has(to) ? KEEPALIVE_US : 0;
  }

  /** True while a connection between two of these members hangs. It does so until its keepalive, also if the MTU is right again. */
  hasStuckLinkAmong(ids: readonly number[]): boolean {
    const isStuck = (link: string) => this.world.sim.nowUs < (this.stuckUntilUs.get(link) ?? 0);
    return ids.some((from) => ids.some((to) => isStuck(`${from}>${to}`)));
  }

  /** What waits on the slow links, with its receiver. */
  private readonly queued = new Map<() => void, number>();

  /** The links to a member get their speed back, and deliver what has queued. */
  restoreRate(id: number): void {
    this.rates.delete(id);
    for (const link of this.busyUntilUs.keys()) if (link.endsWith(`>${id}`)) this.busyUntilUs.delete(link);
    for (const [send, to] of this.queued) if (to === id && this.queued.delete(send)) send();
  }

  /** The clients' own entries are too few and too small for these faults to matter. The state rejects those of the load. */
  private load(): void {
    const { world } = this;
    world.sim.after(LOAD_EVERY_US, () => this.load());
    if (this.rates.size + this.wrongMtu.size === 0) return;
    const leader = world.nodes.find(({ replica }) => replica === world.leader());
    const storeKey = { key: "load", state: new Uint8Array(LOAD_BYTES) };
    leader?.process?.bind(() => void leader.replica?.propose({ storeKey }))();
  }
}
