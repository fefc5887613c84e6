import { SharedRuns } from "../runtime/shared-runs.js";
import { setTimeout as sleep } from "node:timers/promises";
import { callLater } from "../vfs/system-call.js";
import {
  CEPH_CAPS_QUOTED,
  CEPH_MARK_DOWN_CAPS_QUOTED,
  CephCli,
  type CephSettings,
  endpointOf,
  type Rank,
  type Session,
} from "./ceph-cli.js";
import { cephLayout } from "./ceph-layout.js";
import type { Layout } from "./colocation.js";
import { MarkDown, type MarkDownEnv } from "./mark-down.js";
import type { Run } from "./program.js";
import { type StorageFence, Unfenceable } from "./storage-fence.js";

/** Reads an extended attribute; null where it cannot be read. */
export type ReadAttribute = (path: string, name: string) => Promise<string | null>;

/** Where Ceph knows a client. The address has a nonce, so a later mount of the same host has another. */
interface Location {
  readonly fileSystem: number;
  readonly address: string;
}

/** `FSID/ID/FILE_SYSTEM/ADDRESS`. Nodes of earlier releases, and those whose key fails, register only the first two. */
const IDENTITY = /^([^/]+)\/(\d+)(?:\/(\d+)\/(.+))?$/;
const YEAR_S = 365 * 86_400;
const BLOCKLIST_S = 10 * YEAR_S;
/** Reserved for documentation (RFC 5737), so no client has it. */
const NO_CLIENT = "192.0.2.0:0/1";
const MDS_BLOCKLISTS = ["mds_session_blocklist_on_evict", "mds_session_blocklist_on_timeout"];
const RETRY_MS = 50;
const SUCCESSOR_POLL_MS = 1_000;
const ATTRIBUTE_BYTES = 128;

export function cephFence(
  settings: CephSettings,
  run: Run,
  timeoutMs: number,
  read: ReadAttribute = readAttribute,
): StorageFence {
  return new CephFence(new CephCli(settings, run, timeoutMs), settings, timeoutMs, read);
}

/**
 * Evicts a CephFS client by a lasting entry in the OSD blocklist. Each MDS then ends its session and frees its capabilities.
 * `client evict` would leave the entry to the MDS, which makes it for an hour, or not at all.
 */
class CephFence implements StorageFence {
  readonly kind = "ceph";
  private fsid = "";
  private markDown: MarkDown | null = null;
  /** By client id. The MDS forgets a client that is evicted, and a second attempt still needs its address. */
  private readonly locations = new Map<string, Location & Session>();
  /** By client id, for this host's mounts: each share of a mount asks. */
  private readonly reconnects = new Map<string, boolean>();
  /** By client id. All shares of a mount ask at once, and each lookup starts several programs. */
  private readonly lookups = new SharedRuns();

  constructor(
    private readonly ceph: CephCli,
    private readonly settings: CephSettings,
    private readonly timeoutMs: number,
    private readonly read: ReadAttribute,
  ) {}

  readonly identify: StorageFence["identify"] = async (path, mount) => {
    if (mount !== null && !mount.type.includes("ceph"))
      throw new Unfenceable(`${path} is on ${mount.type}, not on CephFS`);
    const undoesEviction = (option: string) =>
      new Unfenceable(
        `with ${option} an evicted mount reconnects and writes again; mount ${mount?.point ?? path} without it`,
      );
    if (mount?.options.includes("recover_session=clean")) throw undoesEviction("recover_session=clean");
    const [cluster, client] = [
      await this.read(path, "ceph.cluster_fsid"),
      await this.read(path, "ceph.client_id"),
    ];
    const id = /^client\.?(\d+)$/.exec(client ?? "")?.[1];
    if (cluster === null || id === undefined)
      throw new Unfenceable(
        `${path} does not report its ceph.client_id: the mount has failed, or its Ceph client is too old`,
      );
    await this.lookups.run(id, async () => {
      // `check` reports why this fails. The leader's key may work all the same.
      await this.client(`${cluster}/${id}`).catch(() => undefined);
      const found = this.locations.get(id);
      if (found && !this.reconnects.has(id)) this.reconnects.set(id, await this.ceph.reconnects(found));
    });
    const session = this.locations.get(id);
    if (session === undefined) return `${cluster}/${id}`;
    if (this.reconnects.get(id)) throw undoesEviction("client_reconnect_stale");
    return `${cluster}/${id}/${session.fileSystem}/${session.address}`;
  };

  async check(identity: string): Promise<string[]> {
    const { id, location } = await this.client(identity);
    const ranks = location === null ? [] : await this.ranksOf(location);
    if (!(await this.hasSession(id, ranks)))
      throw new Error(`no MDS knows client.${id}, the mount of this host`);
    const warnings: string[] = [];
    if (!(await this.ceph.changeBlocklist("rm", NO_CLIENT))) {
      await this.requireMdsBlocklists(ranks);
      warnings.push(`the fence ends after an hour, and old writes can then land. ${this.grantAdvice}`);
    } else if (this.settings.markDown && !(await this.ceph.mayMarkDown()))
      warnings.push(
        `the fence's key cannot mark daemons down, so clients wait for Ceph's timeouts. Run: ${this.grantCommand}`,
      );
    return warnings;
  }

  async layout(identity: string, hosts: readonly string[]): Promise<Layout | null> {
    const { location } = await this.client(identity);
    return location && cephLayout(this.ceph, location, hosts, this.settings.markDown ?? false);
  }

  start(env: MarkDownEnv): void {
    if (!this.settings.markDown) return;
    this.markDown = new MarkDown(this.ceph, env);
    void this.markDown.watchMonitors();
  }

  evictionBegan(identities: readonly string[]): void {
    const address = IDENTITY.exec(identities.at(-1) ?? "")?.[4];
    if (address !== undefined) void this.markDown?.leaveMonitor(address);
  }

  hostOf(identity: string): string {
    return endpointOf(IDENTITY.exec(identity)?.[4] ?? "").host;
  }

  async evict(identities: readonly string[]): Promise<string> {
    const clients = await Promise.all(identities.map((identity) => this.client(identity)));
    // Without an address or a session there is nothing to act on: it was unmounted, or the MDS has evicted it.
    const mounts = clients.flatMap(({ id, location }) => (location === null ? [] : [{ id, location }]));
    const entries = mounts.map(({ location }) => this.blocklist(location.address));
    const blocklisted = Promise.all(entries).then((added) => added.every(Boolean));
    const latest = mounts.at(-1);
    if (latest !== undefined) {
      const ranks = this.ranksToAsk(latest.location, blocklisted);
      await Promise.all(mounts.map(({ id, location }) => this.complete(id, location, blocklisted, ranks)));
    }
    return [...new Set(clients.map(({ id }) => `client.${id}`))].join(", ");
  }

  readonly ownClients = {
    isEvicted: async (identity: string): Promise<boolean> => {
      const { id, location } = await this.client(identity);
      if (location === null || (await this.ceph.blocklistedUntil(location.address)) > 0) return true;
      // The MDS's own entries expire after an hour. An MDS that is not active has not loaded its sessions.
      const ranks = await this.ranksOf(location);
      const areActive = ranks.length > 0 && ranks.every(({ mds }) => mds.state === "up:active");
      if (!areActive || (await this.hasSession(id, ranks))) return false;
      // The question goes to a rank, so the successor of an MDS that has died may have answered it.
      const now = await this.ranksOf(location);
      return ranks.every(({ mds }) => now.some((rank) => rank.mds.gid === mds.gid));
    },
    // It does not extend an entry of the MDS: that needs a moment without one, in which old writes could land.
    evict: async (identity: string): Promise<void> => {
      const { id, location } = await this.client(identity);
      if (location === null) return;
      const [isListed, ranks] = await Promise.all([this.blocklist(location.address), this.ranksOf(location)]);
      await (isListed ? this.untilNoSession(id, location, ranks) : this.evictByMds(id, location, ranks));
    },
  };

  private async ranksToAsk({ address }: Location, blocklisted: Promise<boolean>): Promise<Rank[]> {
    return (await this.markDown?.run(address, blocklisted)) ?? this.ceph.ranks();
  }

  /** Each confirmation begins as soon as it can, since every call of `ceph` adds to the clients' pause. */
  private async complete(
    id: string,
    location: Location,
    blocklisted: Promise<boolean>,
    all: Promise<Rank[]>,
  ): Promise<void> {
    const endSessions = async () => {
      const ranks = (await all).filter(({ fileSystem }) => fileSystem === location.fileSystem);
      return (await blocklisted)
        ? this.untilNoSession(id, location, ranks)
        : this.evictByMds(id, location, ranks);
    };
    const entry = blocklisted.then((isListed) =>
      isListed ? this.confirmEntry(location.address) : undefined,
    );
    await Promise.all([entry, endSessions()]);
  }

  private blocklist(address: string): Promise<boolean> {
    return this.ceph.changeBlocklist("add", address, String(BLOCKLIST_S));
  }

  private async confirmEntry(address: string): Promise<void> {
    const lasts = async () => (await this.ceph.blocklistedUntil(address)) > Date.now() + YEAR_S * 1_000;
    if (await lasts()) return;
    // The MDS was first, and `add` does not extend an entry. No session has moved yet, so the gap does no harm.
    await this.ceph.changeBlocklist("rm", address);
    await this.blocklist(address);
    if (!(await lasts())) throw new Error(`Ceph's blocklist has no lasting entry for ${address}`);
  }

  /** Until an MDS has the new OSD map, it would carry out the client's renames. */
  private async untilNoSession(id: string, location: Location, known: readonly Rank[]): Promise<void> {
    const untilMs = performance.now() + this.timeoutMs;
    for (let ranks = known; ; await sleep(RETRY_MS)) {
      const asked = this.hasSession(id, ranks);
      const successors = await this.successorsDuring(asked, location, ranks);
      if (successors !== null) ranks = successors;
      else if (!(await asked)) return;
      else if (performance.now() > untilMs) throw new Error(`the MDS still has a session of client.${id}`);
    }
  }

  /** An MDS on the client's host may have died with it. Resolves with the new ranks if Ceph replaces it before `asked` ends. */
  private async successorsDuring(
    asked: Promise<unknown>,
    location: Location,
    ranks: readonly Rank[],
  ): Promise<Rank[] | null> {
    const suspects = ranks.filter(({ mds }) => mds.host === endpointOf(location.address).host);
    const ended = asked.then(
      () => true,
      () => true,
    );
    while (suspects.length > 0 && !(await Promise.race([ended, sleep(SUCCESSOR_POLL_MS, false)]))) {
      const now = await this.ranksOf(location);
      if (suspects.some(({ mds }) => !now.some((rank) => rank.mds.gid === mds.gid))) return now;
    }
    return null;
  }

  /** For a key without the cap `osd blocklist`. */
  private async evictByMds(id: string, location: Location, ranks: readonly Rank[]): Promise<void> {
    const { address } = location;
    if (ranks.length === 0) throw new Error("Ceph has no active MDS");
    const [hasSession] = await Promise.all([this.hasSession(id, ranks), this.requireMdsBlocklists(ranks)]);
    if (!hasSession) return;
    // Some versions fail at a rank that has no such session.
    await Promise.allSettled(ranks.map((rank) => this.ceph.evictAt(rank, id)));
    const [until] = await Promise.all([
      this.ceph.blocklistedUntil(address),
      this.untilNoSession(id, location, ranks),
    ]);
    if (until === 0) throw new Error(`the MDS has not put ${address} on the blocklist. ${this.grantAdvice}`);
  }

  private async requireMdsBlocklists(ranks: readonly Rank[]): Promise<void> {
    const requireOn = async (rank: Rank, option: string) => {
      if (!(await this.ceph.isOn(rank, option)))
        throw new Error(`${option} is off, so an evicted host could still write. ${this.grantAdvice}`);
    };
    await Promise.all(ranks.flatMap((rank) => MDS_BLOCKLISTS.map((option) => requireOn(rank, option))));
  }

  private get grantAdvice(): string {
    return `Let the fence's key blocklist: ${this.grantCommand}`;
  }

  private get grantCommand(): string {
    const { user, markDown } = this.settings;
    return `ceph auth caps client.${user} ${markDown ? CEPH_MARK_DOWN_CAPS_QUOTED : CEPH_CAPS_QUOTED}`;
  }

  private async hasSession(id: string, ranks: readonly Rank[]): Promise<boolean> {
    return (await Promise.all(ranks.map((rank) => this.ceph.sessionAt(rank, id)))).some(Boolean);
  }

  private async ranksOf({ fileSystem }: Location): Promise<Rank[]> {
    return (await this.ceph.ranks()).filter((rank) => rank.fileSystem === fileSystem);
  }

  private async client(identity: string): Promise<{ id: string; location: Location | null }> {
    const [, cluster = identity, id = "", fileSystem, address] = IDENTITY.exec(identity) ?? [];
    this.fsid ||= await this.ceph.fsid();
    // An id of another Ceph cluster would be some other client here.
    if (cluster !== this.fsid)
      throw new Error(
        `the mount is of Ceph cluster ${cluster}, but ceph reaches ${this.fsid}; set fence.ceph.conf`,
      );
    if (address !== undefined) return { id, location: { fileSystem: Number(fileSystem), address } };
    return { id, location: this.locations.get(id) ?? (await this.locate(id)) };
  }

  /** The first rank that knows the client decides, so another file system's MDS cannot hold this up. */
  private async locate(id: string): Promise<Location | null> {
    const ranks = await this.ceph.ranks();
    if (ranks.length === 0) throw new Error("Ceph has no active MDS");
    return new Promise((resolve, reject) => {
      const asked = ranks.map(async (rank) => {
        const session = await this.ceph.sessionAt(rank, id);
        if (session === null) return;
        const location = { fileSystem: rank.fileSystem, ...session };
        this.locations.set(id, location);
        resolve(location);
      });
      void Promise.allSettled(asked).then((all) => {
        const failed = all.find((one) => one.status === "rejected");
        return failed === undefined ? resolve(null) : reject(failed.reason as Error);
      });
    });
  }
}

let getxattr: Parameters<typeof callLater>[0] | undefined;

async function readAttribute(path: string, name: string): Promise<string | null> {
  try {
    const { default: koffi } = await import("koffi");
    getxattr ??= koffi
      .load(null)
      .func("getxattr", "int64_t", ["const char *", "const char *", "void *", "size_t"]);
  } catch {
    throw new Unfenceable(
      "the package koffi is needed to read ceph.client_id: npm install --include=optional",
    );
  }
  const value = Buffer.alloc(ATTRIBUTE_BYTES);
  const length = await callLater(getxattr, path, name, value, value.length);
  return length < 0 ? null : value.toString("latin1", 0, length);
}
