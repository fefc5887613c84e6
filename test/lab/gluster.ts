import { until } from "../until.js";
import { ADDRESSES, MORE_STORAGE } from "./addresses.js";
import type { Host } from "./host.js";
import { commandsOf } from "./manual.js";
import type { Network } from "./network.js";
import { WITHIN_MS } from "./processes.js";
import type { Servers, Storage } from "./storage.js";

export const GLUSTER_VOLUME = "lab";

/** As `mount -t glusterfs -o` takes them. The page cache stays on. */
export const GLUSTER_MOUNT_OPTIONS = ["attribute-timeout=0", "entry-timeout=0", "negative-timeout=0"];
export const GLUSTER_VOLUME_OPTIONS: Readonly<Record<string, string>> = {
  "cluster.eager-lock": "off",
  "performance.stat-prefetch": "off",
  "performance.quick-read": "off",
  "performance.open-behind": "off",
  "performance.write-behind": "off",
};

/** Argument: a directory. The host's own copy of what the package installs, which outlives a reboot. */
const OWN_FILES = `if [ ! -d "$1" ]; then
  mkdir -p "$1/state" "$1/log"
  cp -a /etc/glusterfs "$1/etc"
  cp -a /var/lib/glusterd/hooks /var/lib/glusterd/groups "$1/state"
fi
mkdir -p /var/log/glusterfs
mount --bind "$1/etc" /etc/glusterfs
mount --bind "$1/state" /var/lib/glusterd
mount --bind "$1/log" /var/log/glusterfs`;

const gluster = (host: Host, ...words: string[]) => host.must(["gluster", "--mode=script", ...words]);

/** Starts glusterd with the distribution's files, and the timeouts that docs/operating/glusterfs.md sets in them. */
export async function startGlusterd(network: Network, host: Host): Promise<void> {
  await host.must(["sh", "-ec", OWN_FILES, "sh", `${network.directory}/gluster/${host.name}`]);
  const [timeouts] = commandsOf("operating/glusterfs", "The pool");
  await host.must(["sh", "-ec", timeouts.replaceAll(/^systemctl .*$/gm, "")]);
  host.daemon("glusterd", ["glusterd", "--no-daemon", "--log-file=/dev/stderr"]);
  await until("glusterd responds", WITHIN_MS, () => gluster(host, "volume", "list").then(() => true));
}

/** Adds hosts to the pool of `member`, and waits until all know each other. */
export async function joinPool(member: Host, hosts: readonly Host[]): Promise<void> {
  for (const { name, address } of hosts)
    await until(`${name} is probed`, WITHIN_MS, () => gluster(member, "peer", "probe", address));
  await untilPoolIsWhole(member, ...hosts);
}

/** Until each of these hosts is connected to all peers. */
export async function untilPoolIsWhole(...hosts: Servers): Promise<void> {
  await until("the pool is whole", WITHIN_MS, async () => {
    const lists = await Promise.all(hosts.map((host) => gluster(host, "peer", "status")));
    const peers = Math.max(...lists.map((list) => Number(/Peers: (\d+)/.exec(list)?.[1])));
    return lists.every((list) => list.split("Peer in Cluster (Connected)").length - 1 === peers);
  });
}

/** Creates and starts a volume with a replica on each of the pool's `servers`. */
export async function createVolume(
  network: Network,
  servers: Servers,
  name: string,
  options: Readonly<Record<string, string>> = {},
): Promise<void> {
  const volume = (...words: string[]) => gluster(servers[0], "volume", ...words);
  const bricks = servers.map((host) => `${host.address}:${network.directory}/brick-${host.name}`);
  await volume("create", name, "replica", String(bricks.length), ...bricks, "force");
  const settings = Object.entries(options).flat();
  if (settings.length > 0) await volume("set", name, ...settings);
  await volume("start", name);
}

/** A pool of three storage hosts. */
export async function startPool(network: Network, ...servers: Servers): Promise<void> {
  await Promise.all(servers.map((host) => startGlusterd(network, host)));
  await joinPool(servers[0], servers.slice(1));
}

/** A GlusterFS volume with a replica on each of three storage hosts. */
export function glusterStorage(
  network: Network,
  mountOptions: readonly string[] = GLUSTER_MOUNT_OPTIONS,
  volumeOptions = GLUSTER_VOLUME_OPTIONS,
): Storage {
  return {
    async start(...servers) {
      await startPool(network, ...servers);
      await createVolume(network, servers, GLUSTER_VOLUME, volumeOptions);
    },
    async mount(host, path) {
      return host.daemon("mount", [
        ...["glusterfs", "--no-daemon", "--log-file=/dev/stderr", `--volfile-id=${GLUSTER_VOLUME}`],
        ...[ADDRESSES.storage, ...Object.values(MORE_STORAGE)].map((server) => `--volfile-server=${server}`),
        ...mountOptions.map((option) => `--${option}`),
        path,
      ]);
    },
  };
}
