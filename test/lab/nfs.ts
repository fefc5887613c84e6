import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { ADDRESSES } from "./addresses.js";
import type { Storage } from "./storage.js";

/** `nosharecache` only because the hosts share a kernel, which could give their mounts one page cache. */
export const NFS_MOUNT_OPTIONS = ["vers=4.2", "noac", "lookupcache=none", "nosharecache"];

/** Arguments: the exported directory, then pairs of a file in /proc/fs/nfsd and its value. */
const SERVE = `set -e
exported=$1; shift
truncate --size 1G "$exported.img"
mkfs.ext4 -q -m 0 -J size=4 "$exported.img"
mount -o loop "$exported.img" "$exported"
mount -t tmpfs tmpfs /var/lib/nfs
mkdir /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab
mount -t nfsd nfsd /proc/fs/nfsd
echo 10 >/proc/fs/nfsd/nfsv4gracetime
while [ $# -gt 0 ]; do echo "$2" >"/proc/fs/nfsd/$1"; shift 2; done
exportfs -o rw,sync,fsid=0,no_root_squash,no_subtree_check "10.77.0.0/24:$exported"
rpc.mountd --no-nfs-version 3
rpc.nfsd --no-nfs-version 3 8`;

/**
 * The kernel's NFS server, exporting an ext4, and the kernel's client on each host. Each host is a client of its own, with its
 * own lease and page cache. Runs only in a guest. `serverSettings`: values of files in /proc/fs/nfsd.
 */
export function nfsStorage(
  directory: string,
  mountOptions: readonly string[] = NFS_MOUNT_OPTIONS,
  serverSettings: Readonly<Record<string, string>> = {},
): Storage {
  const exported = join(directory, "nfs");
  return {
    async start(server) {
      mkdirSync(exported);
      await server.must(["modprobe", "--all", "loop", "ext4", "nfsd", "nfsv4"]);
      await server.must(["sh", "-c", SERVE, "serve", exported, ...Object.entries(serverSettings).flat()]);
    },
    async mount(host, path) {
      await host.must(["mount", "-t", "nfs", "-o", mountOptions.join(","), `${ADDRESSES.storage}:/`, path]);
      return undefined;
    },
  };
}
