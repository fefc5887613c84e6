/** A Ceph cluster with a monitor, an OSD, an MDS and a mount on each of three hosts. Tests change it. */
export function cephCluster(hosts: readonly [string, string, string]) {
  return {
    monitors: [...hosts],
    osds: [...hosts],
    active: [hosts[0]],
    standbys: hosts.slice(1),
    replaying: [] as string[],
    clients: [...hosts],
    pool: { size: 3, min_size: 2 },
    failureDomain: "host",
    settings: { mon_election_timeout: 2, paxos_propose_interval: 0.1 },
  };
}

export type CephCluster = ReturnType<typeof cephCluster>;

const mds = (state: string) => (host: string) => ({ addr: `${host}:6809/12`, state });

/** By command, what `ceph --format=json` prints, cut down to the fields that the layout needs. */
export function cephOutputs(cluster: CephCluster): Record<string, unknown> {
  const daemons = [
    ...cluster.active.map(mds("up:active")),
    ...cluster.replaying.map(mds("up:standby-replay")),
  ];
  const info = Object.fromEntries(daemons.map((daemon, i) => [`gid_${i}`, daemon]));
  return {
    fsid: { fsid: "f1" },
    "mon dump": {
      mons: cluster.monitors.map((host) => ({
        public_addrs: { addrvec: [{ addr: `${host}:3300` }, { addr: `${host}:6789` }] },
      })),
    },
    "osd dump": {
      osds: cluster.osds.map((host) => ({ public_addr: `${host}:6801/254` })),
      pools: [
        { pool: 2, pool_name: "data", crush_rule: 0, ...cluster.pool },
        { pool: 3, pool_name: "scratch", crush_rule: 0, size: 1, min_size: 1 },
      ],
    },
    "fs dump": {
      standbys: cluster.standbys.map(mds("up:standby")),
      filesystems: [{ id: 1, mdsmap: { fs_name: "fs", metadata_pool: 1, data_pools: [2], info } }],
    },
    "osd crush rule dump": [{ rule_id: 0, steps: [{ op: "take" }, { type: cluster.failureDomain }] }],
    "tell mds.fs:0 client ls": cluster.clients.map((host, i) => ({
      inst: `client.${i} v1:${host}:0/99`,
      client_metadata: { hostname: `host${i + 1}` },
    })),
    ...Object.fromEntries(
      Object.entries(cluster.settings).map(([name, value]) => [`config get mon ${name}`, value]),
    ),
  };
}
