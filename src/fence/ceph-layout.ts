/** What a host's death costs where Ceph's daemons run on the cluster's hosts. */
import { z } from "zod";
import { type CephCli, endpointOf } from "./ceph-cli.js";
import { colocated, type Layout, unmet } from "./colocation.js";
import { probeMonitorConnections } from "./monitor-connections.js";

/** In seconds. They shorten an election and each change of a map. Neither detects failures, so neither raises false alarms. */
export const MONITOR_SETTINGS = { mon_election_timeout: 2, paxos_propose_interval: 0.1 } as const;

const ENDPOINTS = z.object({ addrvec: z.array(z.object({ addr: z.string() })) });
/** For each monitor, its endpoints as ADDRESS:PORT. */
export const MONITOR_MAP = z
  .object({ mons: z.array(z.object({ public_addrs: ENDPOINTS })) })
  .transform(({ mons }) => mons.map((mon) => mon.public_addrs.addrvec.map(({ addr }) => addr)));

/** A client's address follows its name. */
const hostOf = (address: string) => endpointOf(address.replace(/^\S+ /, "")).host;
const HOST = z.string().transform(hostOf);

const MDS = z.object({ addr: HOST, state: z.string() });
const MDS_MAP = z.object({
  fs_name: z.string(),
  info: z.record(z.string(), MDS),
  metadata_pool: z.number(),
  data_pools: z.array(z.number()),
});
const FS_MAP = z.object({
  standbys: z.array(MDS),
  filesystems: z.array(z.object({ id: z.number(), mdsmap: MDS_MAP })),
});
const POOL = z.object({
  pool: z.number(),
  pool_name: z.string(),
  size: z.number(),
  min_size: z.number(),
  crush_rule: z.number(),
});
const OSD_MAP = z.object({ pools: z.array(POOL), osds: z.array(z.object({ public_addr: HOST })) });
const CRUSH_RULES = z.array(
  z.object({ rule_id: z.number(), steps: z.array(z.object({ type: z.string().optional() })) }),
);
const CLIENTS = z.array(
  z.object({ inst: HOST, client_metadata: z.object({ hostname: z.string().optional() }).optional() }),
);
const CLIENTS_NAMED_MAX = 5;

type Ceph = Pick<CephCli, "json">;

/** Null if Ceph runs elsewhere. `mount` is this host's: its address finds the daemons on a separate Ceph network. */
export async function cephLayout(
  ceph: Ceph,
  mount: { readonly fileSystem: number; readonly address: string },
  hosts: readonly string[],
  markDown: boolean,
  probe = probeMonitorConnections,
): Promise<Layout | null> {
  const monitors = (await ceph.json(MONITOR_MAP, "mon", "dump")).map(([endpoint = ""]) =>
    endpointOf(endpoint),
  );
  const { pools, osds } = await ceph.json(OSD_MAP, "osd", "dump");
  const { filesystems, standbys } = await ceph.json(FS_MAP, "fs", "dump");
  const fileSystem = filesystems.find(({ id }) => id === mount.fileSystem)?.mdsmap;
  if (fileSystem === undefined) return null;
  const mdss = [...standbys, ...Object.values(fileSystem.info)];
  const monitorHosts = monitors.map(({ host }) => host);
  const osdHosts = osds.map((osd) => osd.public_addr);
  const servers = [...monitorHosts, ...osdHosts, ...mdss.map(({ addr }) => addr)].filter(Boolean);
  const ownHosts = [...hosts, hostOf(mount.address)];
  const shared = await colocated(servers, ownHosts);
  if (shared.length === 0) return null;

  const rules = await ceph.json(CRUSH_RULES, "osd", "crush", "rule", "dump");
  const used = [fileSystem.metadata_pool, ...fileSystem.data_pools];
  const warnings = [
    ...quorumWarning(monitorHosts, shared),
    ...standbyWarning(mdss, shared),
    ...pools.flatMap((pool) => (used.includes(pool.pool) ? poolWarning(pool, rules, osdHosts, shared) : [])),
  ];
  const pause = (time: string) => `Ceph runs on the cluster's hosts. When one dies, all clients wait ${time}`;
  if (!markDown) {
    const advice =
      "Ceph notices a dead host only by its own timeouts. For a pause of seconds, set fence.ceph.markDown, as in docs/operating/fencing.md";
    return { pause: pause("about 30 to 90 s"), warnings: [...warnings, advice] };
  }
  warnings.push(
    ...(await settingsWarning(ceph)),
    ...(await unitWarning(monitors.map((monitor) => probe(monitor)))),
    ...(await clientsWarning(ceph, fileSystem.fs_name, [...ownHosts, ...servers])),
  );
  return { pause: pause("about 10 to 15 s"), warnings };
}

/** The arguments of `ceph` that set what is missing of MONITOR_SETTINGS. */
export function monitorCommands(values: ReadonlyMap<string, unknown>): string[][] {
  return unmet(MONITOR_SETTINGS, values).map((setting) => ["config", "set", "mon", ...setting]);
}

const countAt = (host: string, hosts: readonly string[]) => hosts.filter((each) => each === host).length;

function quorumWarning(monitorHosts: readonly string[], shared: readonly string[]): string[] {
  const needed = shared.filter((host) => 2 * countAt(host, monitorHosts) >= monitorHosts.length);
  if (needed.length === 0) return [];
  return [
    `Ceph's monitors have no quorum without ${needed.join(" or ")}, so clients would wait for that host's return. Run monitors on three hosts`,
  ];
}

function standbyWarning(mdss: readonly z.infer<typeof MDS>[], shared: readonly string[]): string[] {
  const ranks = mdss.filter(({ state }) => !state.startsWith("up:standby")).length;
  const needed = shared.filter((host) => mdss.filter(({ addr }) => addr !== host).length < ranks);
  if (needed.length === 0) return [];
  return [
    `no standby could replace the MDS on ${needed.join(" or ")}, so clients would wait for that host's return. Run a standby MDS on another host`,
  ];
}

function poolWarning(
  pool: z.infer<typeof POOL>,
  rules: z.infer<typeof CRUSH_RULES>,
  osdHosts: readonly string[],
  shared: readonly string[],
): string[] {
  const osdsLost = Math.max(...shared.map((host) => countAt(host, osdHosts)));
  if (osdsLost === 0) return [];
  const steps = rules.find((rule) => rule.rule_id === pool.crush_rule)?.steps ?? [];
  const effect = "so clients could wait for a dead host's return";
  if (steps.every(({ type = "osd" }) => type === "osd") && osdsLost > 1)
    return [
      `pool ${pool.pool_name} may keep several copies on one host, ${effect}. Give it a CRUSH rule whose failure domain is the host`,
    ];
  if (Math.min(pool.size, new Set(osdHosts).size) > pool.min_size) return [];
  return [
    `pool ${pool.pool_name} falls below its min_size of ${pool.min_size} without one host, ${effect}. Use size 3 and min_size 2, with OSDs on three hosts`,
  ];
}

async function settingsWarning(ceph: Ceph): Promise<string[]> {
  const values = new Map<string, unknown>();
  for (const name of Object.keys(MONITOR_SETTINGS))
    values.set(name, await ceph.json(z.unknown(), "config", "get", "mon", name));
  const commands = monitorCommands(values).map((words) => `ceph ${words.join(" ")}`);
  if (commands.length === 0) return [];
  return [`the monitors' settings add up to 6 s to the pause. Run: ${commands.join("; ")}`];
}

async function unitWarning(probes: readonly Promise<void>[]): Promise<string[]> {
  try {
    await Promise.all(probes);
    return [];
  } catch (error) {
    return [`a dead monitor can add 40 s to the pause, because ${(error as Error).message}`];
  }
}

/** The fence sees to every mount on the cluster's hosts. On a separate Ceph network, only the daemons show their addresses. */
async function clientsWarning(ceph: Ceph, fileSystem: string, hosts: readonly string[]): Promise<string[]> {
  const clients = await ceph.json(CLIENTS, "tell", `mds.${fileSystem}:0`, "client", "ls");
  const addresses = clients.map(({ inst }) => inst);
  const near = await colocated(addresses, hosts);
  const others = clients
    .filter(({ inst }) => !near.includes(inst))
    .map(({ inst, client_metadata: about }) => (about?.hostname ? `${about.hostname} at ${inst}` : inst));
  if (others.length === 0) return [];
  const names = [...new Set(others)].toSorted();
  const more = names.length > CLIENTS_NAMED_MAX ? ` and ${names.length - CLIENTS_NAMED_MAX} more` : "";
  return [
    `other hosts mount file system ${fileSystem} (${names.slice(0, CLIENTS_NAMED_MAX).join(", ")}${more}). A new MDS waits for them, which can add 40 s to the pause. Give Holdfast a file system of its own`,
  ];
}
