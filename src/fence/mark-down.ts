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

  /**
   * At the leader: marks down the daemons on the host of the mount with this address. Resolves with the ranks that may still have
   * a session of a blocklisted mount, or undefined if they are not known.
   */
  async run(mount: string, blocklisted: Promise<boolean>): Promise<Rank[] | undefined> {
    const { host } = endpointOf(mount);
    if (mount === this.lastMount || this.isRateLimited(host)) return undefined;
    const marked: Daemon[] = [];
    const [ranks] = await Promise.all([
      this.attempt(() => this.failMds(host, marked, blocklisted)),
      this.attempt(() => this.callElection(host, marked)),
      this.attempt(() => this.markOsds(host, marked)),
    ]);
    if (marked.length > 0) {
      this.lastMount = mount;
      const { clock, log } = this.env.runtime;
      this.recent.push({ host, atMs: clock.monotonicMs() });
      log.warn({ host, daemons: marked.map(({ name }) => name) }, "Ceph was told of a dead host");
    }
    return ranks;
  }

  private isRateLimited(host: string): boolean {
    const { clock, log } = this.env.runtime;
    this.recent = this.recent.filter(({ atMs }) => clock.monotonicMs() - atMs < RATE.withinMs);
    if (this.recent.filter((each) => each.host === host).length < RATE.times) return false;
    log.warn({ host }, "this host fails too often, so its daemons are left to Ceph's timeouts");
    return true;
  }

  private async callElection(host: string, marked: Daemon[]): Promise<void> {
    const dead = await this.silent(this.monitors, host);
    const survivor = this.monitors.find((monitor) => monitor.host !== host);
    if (dead.length === 0 || survivor === undefined) return;
    // That monitor may be down too. The other steps wait for the quorum, if they have to.
    void this.attempt(() => this.ceph.callElection(survivor));
    marked.push(...dead);
  }

  private async markOsds(host: string, marked: Daemon[]): Promise<void> {
    const dead = await this.silent(await this.ceph.osdsUp(), host);
    if (dead.length > 0) await this.ceph.markDown(dead);
    marked.push(...dead);
  }

  /**
   * Standbys fail too, or Ceph could give them a rank. A successor waits for the OSD map of its predecessor's failure. If that
   * comes after the entry in the blocklist, it never accepts the evicted mount, and the fence need not ask it.
   */
  private async failMds(
    host: string,
    marked: Daemon[],
    blocklisted: Promise<boolean>,
  ): Promise<Rank[] | undefined> {
    const { daemons, ranks } = await this.ceph.mdsMap();
    const [dead, isListed] = await Promise.all([this.silent(daemons, host), blocklisted]);
    const failedNow = await Promise.all(dead.map((mds) => this.ceph.fail(mds)));
    marked.push(...dead);
    const lost = ranks.filter(({ mds }) => dead.includes(mds));
    for (const rank of lost) void this.attempt(() => this.evictAbsent(rank));
    return isListed && failedNow.every(Boolean) ? ranks.filter((rank) => !lost.includes(rank)) : undefined;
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

  private attempt<T>(step: () => Promise<T>): Promise<T | undefined> {
    return step().catch((error: unknown) => {
      this.env.runtime.log.warn({ error: String(error) }, "Ceph could not be told of a dead host");
      return undefined;
    });
  }
}
