import type { Runtime } from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import { type CephCli, type Daemon, endpointOf, type Rank } from "./ceph-cli.js";
import type { Endpoint } from "./silence.js";

/** The dependencies of `MarkDown`. */
export interface MarkDownEnv {
  readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">;
  isSilent(endpoint: Endpoint): Promise<boolean>;
  closeMonitorConnections(host: string): Promise<number>;
}

/** An OSD exits when it is marked down six times in ten minutes. Each leader counts for itself, so it stays well below that. */
const RATE = { times: 2, withinMs: 600_000 };
const MONITORS_EVERY_MS = 600_000;
const MONITORS_RETRY_MS = 10_000;
/** The default of `mds_reconnect_timeout`, after which the MDS evicts absent clients itself. */
const RECONNECT_MS = 45_000;
/** Each poll starts `ceph`, which would slow the fence down on a small host. */
const RECONNECT_POLL_MS = 2_000;

/**
 * Tells Ceph that a fenced host is dead, which Ceph would learn from one timeout after another. Only daemons that are silent are
 * touched. The fence is safe without any of these steps, so their failures are only logged.
 */
export class MarkDown {
  private monitors: readonly Daemon[] = [];
  private recent: { readonly host: string; readonly atMs: number }[] = [];
  /** A fence that fails is repeated, and another election would only delay it. */
  private lastMount = "";

  constructor(
    private readonly ceph: CephCli,
    private readonly env: MarkDownEnv,
  ) {}

  /** Keeps the list of monitors current. It cannot be read when it is needed, since Ceph may have no quorum then. */
  async watchMonitors(): Promise<void> {
    const monitors = await this.ceph.monitors().catch(() => null);
    this.monitors = monitors ?? this.monitors;
    const waitMs = monitors === null ? MONITORS_RETRY_MS : MONITORS_EVERY_MS;
    this.env.runtime.scheduler.after(waitMs, () => void this.watchMonitors(), "routine");
  }

  /** On each surviving host: makes its mounts and daemons leave the monitor on the host of the mount with this address. */
  leaveMonitor(mount: string): Promise<void> {
    const { host } = endpointOf(mount);
    return this.attempt(async () => {
      if ((await this.silent(this.monitors, host)).length === 0) return;
      const connections = await this.env.closeMonitorConnections(host);
      this.env.runtime.log.info({ host, connections }, "connections to a dead monitor were closed");
    });
  }

  /** At the leader: marks down the daemons on the host of the mount with this address. */
  async run(mount: string, blocklisted: Promise<unknown>): Promise<void> {
    if (mount === this.lastMount) return;
    this.lastMount = mount;
    const { host } = endpointOf(mount);
    const { clock, log } = this.env.runtime;
    const atMs = clock.monotonicMs();
    this.recent = this.recent.filter((each) => atMs - each.atMs < RATE.withinMs);
    if (this.recent.filter((each) => each.host === host).length >= RATE.times)
      return log.warn({ host }, "this host fails too often, so its daemons are left to Ceph's timeouts");
    const daemons: string[] = [];
    const step = (work: Promise<string[]>) => this.attempt(async () => void daemons.push(...(await work)));
    await Promise.all(
      [this.callElection(host), this.markOsds(host), this.failMds(host, blocklisted)].map(step),
    );
    if (daemons.length === 0) return;
    this.recent.push({ host, atMs });
    log.warn({ host, daemons }, "Ceph was told of a dead host");
  }

  private async callElection(host: string): Promise<string[]> {
    const dead = await this.silent(this.monitors, host);
    const survivor = this.monitors.find((monitor) => monitor.host !== host);
    if (dead.length === 0 || survivor === undefined) return [];
    await this.ceph.callElection(survivor);
    return dead.map(({ name }) => name);
  }

  private async markOsds(host: string): Promise<string[]> {
    const dead = await this.silent(await this.ceph.osdsUp(), host);
    if (dead.length > 0) await this.ceph.markDown(dead);
    return dead.map(({ name }) => name);
  }

  /** Standbys fail too, or Ceph could give them a rank. */
  private async failMds(host: string, blocklisted: Promise<unknown>): Promise<string[]> {
    const { daemons, ranks } = await this.ceph.mdsMap();
    const dead = await this.silent(daemons, host);
    // A successor starts from the OSD map of the failure. In this order it never accepts the evicted mount.
    await blocklisted;
    await Promise.all(dead.map((mds) => this.ceph.fail(mds)));
    for (const rank of ranks)
      if (dead.some(({ gid }) => gid === rank.mds.gid)) void this.attempt(() => this.evictAbsent(rank));
    return dead.map(({ name }) => name);
  }

  /** The successor of an MDS waits for every client to reconnect, also for the dead host's other mounts. */
  private async evictAbsent({ name, mds: dead }: Rank): Promise<void> {
    const { clock, scheduler, log } = this.env.runtime;
    for (const untilMs = clock.monotonicMs() + RECONNECT_MS; clock.monotonicMs() < untilMs; ) {
      await sleep(scheduler, RECONNECT_POLL_MS);
      const rank = (await this.ceph.ranks()).find((each) => each.name === name && each.mds.gid !== dead.gid);
      if (rank?.mds.state === "up:active") return;
      if (rank?.mds.state !== "up:reconnect") continue;
      const [sessions, isSilent] = await Promise.all([this.ceph.sessionsAt(rank), this.env.isSilent(dead)]);
      // An entry with the nonce 0 would cover every client of the host, also the disks of its virtual machines.
      const mounts = sessions
        .map(({ address }) => address)
        .filter((address) => endpointOf(address).host === dead.host && /\/[1-9]\d*$/.test(address));
      if (!isSilent || mounts.length === 0) return;
      await Promise.all(mounts.map((address) => this.ceph.changeBlocklist("add", address)));
      return log.warn({ mounts }, "other mounts of a dead host were evicted");
    }
  }

  /** Those of the daemons that are on the host; none if the host responds at the port of any. */
  private async silent<T extends Daemon>(daemons: readonly T[], host: string): Promise<T[]> {
    const onHost = daemons.filter((daemon) => daemon.host === host);
    return (await Promise.all(onHost.map((daemon) => this.env.isSilent(daemon)))).every(Boolean)
      ? onHost
      : [];
  }

  private attempt(step: () => Promise<void>): Promise<void> {
    return step().catch((error: unknown) =>
      this.env.runtime.log.warn({ error: String(error) }, "Ceph could not be told of a dead host"),
    );
  }
}
