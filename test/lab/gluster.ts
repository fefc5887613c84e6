import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import { ADDRESSES } from "./addresses.js";
import type { Network } from "./network.js";
import { WITHIN_MS } from "./processes.js";
import type { Storage } from "./storage.js";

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

/** A GlusterFS volume of three replicas on the storage host, with Gluster's default timeouts. */
export function glusterStorage(
  network: Network,
  mountOptions: readonly string[] = GLUSTER_MOUNT_OPTIONS,
  volumeOptions = GLUSTER_VOLUME_OPTIONS,
): Storage {
  const home = join(network.directory, "gluster");
  for (const target of ["/var/lib/glusterd", "/var/log/glusterfs"]) {
    mkdirSync(join(home, target), { recursive: true });
    network.binds.push([join(home, target), target]);
  }
  return {
    async start(server) {
      const volume = (...words: string[]) => server.must(["gluster", "--mode=script", "volume", ...words]);
      server.daemon("glusterd", ["glusterd", "--no-daemon", "--log-file=/dev/stderr"]);
      await until("glusterd answers", WITHIN_MS, () => volume("list").then(() => true));
      const bricks = [1, 2, 3].map((i) => `${ADDRESSES.storage}:${home}/brick${i}`);
      await volume("create", GLUSTER_VOLUME, "replica", "3", ...bricks, "force");
      const settings = Object.entries(volumeOptions).flat();
      if (settings.length > 0) await volume("set", GLUSTER_VOLUME, ...settings);
      await volume("start", GLUSTER_VOLUME);
    },
    async mount(host, path) {
      return host.daemon("mount", [
        ...["glusterfs", "--no-daemon", "--log-file=/dev/stderr"],
        ...[`--volfile-server=${ADDRESSES.storage}`, `--volfile-id=${GLUSTER_VOLUME}`],
        ...mountOptions.map((option) => `--${option}`),
        path,
      ]);
    },
  };
}
