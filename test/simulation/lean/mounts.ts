import { evictionsOf } from "../../../src/fence/evictions.js";
import { Remounts } from "../../../src/fence/remounts.js";
import type { LeaseKeeper } from "../../../src/filenode/lease/lease-keeper.js";
import type { CoordinatorRole } from "../../../src/node/wiring.js";
import { every } from "../../../src/runtime/wait.js";
import type { ClusterNode } from "../cluster-world/cluster-node.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { type Interceptor, interceptVfs } from "../../../src/vfs/intercept.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { NAMES_DIRECTORY } from "../../checkers/name-client.js";
import { HostMount, type SimClient } from "./host-mount.js";
import { note } from "./node.js";
import type { LeanWorld } from "./world.js";

const MONITOR_MS = 500;
const CONTENDED = new RegExp(`^${NAMES_DIRECTORY}/(?!own-)`);

/**
 * The hosts' mounts of the share, and a storage that evicts them as CephFS does: unsynced writes are lost, and each call fails.
 * The product's `Remounts` gets each host a new mount. This class stands in for the root unit and the share monitor.
 */
export class Mounts {
  readonly comparesStalls = true;
  /** The mean time that a host's slow mount adds to each call. */
  readonly delayUs = new Map<ClusterNode, number>();
  /** How often a single system call on a contended name fails without any effect, from 0 to 1. */
  failureRate = 0;
  private readonly hosts = new Map<ClusterNode, HostMount>();

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  hostOf(node: ClusterNode): HostMount {
    const host = this.hosts.get(node) ?? new HostMount(node.name);
    this.hosts.set(node, host);
    return host;
  }

  mountOf(node: ClusterNode): () => Promise<void> {
    return async () => {
      const { used } = this.hostOf(node);
      const delayUs = this.delayUs.get(node);
      if (delayUs !== undefined) await this.world.pause(this.prng.below(2 * delayUs));
      await used.call();
    };
  }

  /** For a process that starts. */
  remountsOf(node: ClusterNode, { runtime, replica }: CoordinatorRole, lease: LeaseKeeper): Remounts {
    const host = this.hostOf(node);
    const clientOf = (name: string) => host.all.find(({ identity }) => identity === name) as SimClient;
    const fail = (violation: Violation) => this.world.follow(Promise.reject(violation));
    const ownClients = {
      isEvicted: (identity: string) => this.program(node, () => clientOf(identity).isEvicted),
      evict: (identity: string) => {
        if (!clientOf(identity).isBroken) fail(new Violation("a hung mount is not forced", identity));
        return this.program(node, () => this.evict(node, clientOf(identity)));
      },
    };
    let openedRevision = 0;
    const remounts = new Remounts({
      runtime,
      storage: { ownClients },
      point: host.point((step) => this.program(node, step), fail),
      others: () => [],
      isInUse: () => true,
      isStalled: () => lease.isStalled,
      wasFenced: () => (evictionsOf(replica.state, node.name)[0]?.revision ?? 0) > openedRevision,
    });
    const open = async (client: SimClient) => {
      await remounts.adopt(client.identity);
      client.wasUsed = true;
      host.used = client;
      openedRevision = replica.appliedIndex;
      this.world.sim.tally.situation("host mounted again by itself");
      lease.remounted();
    };
    every(runtime.scheduler, MONITOR_MS, async () => {
      const { mounted, used } = host;
      if (mounted !== null && mounted !== used) await open(mounted).catch(() => undefined);
    });
    return remounts;
  }

  fence(leader: ClusterNode, name: string): Promise<string> {
    const node = this.world.node(name);
    if (node === undefined) return Promise.resolve("a foreign file server has no mount");
    const { used } = this.hostOf(node);
    return this.program(leader, () => this.evict(node, used)).then(() => `evicted ${used.identity}`);
  }

  evict(node: ClusterNode, client: SimClient): void {
    if (client.isEvicted) return;
    client.isEvicted = true;
    this.world.share.loseUnsyncedOf(node.name, this.prng);
    if (node.running) this.world.sim.tally.situation("mount of a running node evicted");
  }

  /** A program takes a while, and ends with the process that has started it. */
  private program<T>({ process }: ClusterNode, act: () => T): Promise<T> {
    return new Promise((resolve) =>
      this.world.sim.after(this.prng.between(1_000, 400_000), () => {
        if (process?.alive) process.bind(resolve)(act());
      }),
    );
  }

  takenOver(name: string, incarnation: number): void {
    note(this.world.sim, `${name}/${incarnation} is over`);
  }

  watch(node: ClusterNode, shares: ReadonlyMap<string, Vfs>): Map<string, Vfs> {
    const { sim } = this.world;
    const dice = sim.seeds.stream(`failing calls of ${node.name}`);
    const failing: Interceptor = ({ kind, path }, run) => {
      const mayFail = (kind === "lookup" || kind === "change") && CONTENDED.test(path);
      if (!mayFail || !dice.chance(this.failureRate)) return run();
      sim.tally.fault("system call failed");
      note(sim, `${node.name}: a ${kind} of ${path} fails`);
      return Promise.reject(new HoldfastError(ErrorCode.STORAGE_FAILED, `${path}: input/output error`));
    };
    return new Map([...shares].map(([share, vfs]) => [share, interceptVfs(vfs, failing)]));
  }
}
