/** Orders the storage's mounts between the network and the node, so that a shutdown unmounts them while the storage can hear it. */
import { dirname, resolve } from "node:path";
import type { NodeConfig } from "../../node/config.js";
import { isWithin } from "../../runtime/is-within.js";
import { UNITS } from "./bundle.js";
import { dropInFile, type InstalledFile, WRITTEN_BY_INSTALL } from "./installed-files.js";
import { attempt, run, STORAGE_LIMIT } from "./this-host.js";

const BEFORE_NODE = `${WRITTEN_BY_INSTALL}[Unit]
# With nofail, remote-fs.target does not order this mount, and the node would keep it busy at a shutdown.
Before=${UNITS[0]}
`;

/** With its default dependencies, a mount that systemd takes for local would also be part of a cycle with the network. */
const AFTER_NETWORK = `# Once it is mounted, systemd takes fuse.ceph-fuse for a local file system, which may outlast the network.
DefaultDependencies=no
Wants=network-online.target
After=network.target network-online.target remote-fs-pre.target
Conflicts=umount.target
Before=umount.target
`;

interface StorageMount {
  readonly target: string;
  readonly fstype: string;
}

/** A drop-in for each of the storage's mounts. */
export function mountOrderFiles(config: NodeConfig): InstalledFile[] {
  return storageMountsOf(config).map(({ target: point, fstype: type }) => ({
    path: dropInFile(run(["systemd-escape", "--path", "--suffix=mount", point]).trim()),
    content: BEFORE_NODE + (/^fuse\.ceph/.test(type) ? AFTER_NETWORK : ""),
    mode: 0o644,
    isShown: true,
  }));
}

/**
 * The mounts of network file systems that a share needs, or one that is added below a share root would. Those of /etc/fstab count
 * also while their storage is away.
 */
export function storageMountsOf({ shareRoots, shares }: NodeConfig): StorageMount[] {
  const paths = [...shareRoots, ...shares.map(({ path }) => path)];
  const byName = [...findMounts("--fstab").mounts, ...findMounts("--kernel").mounts].filter(
    ({ target }) =>
      paths.some((path) => isWithin(target, path)) || shareRoots.some((root) => isWithin(root, target)),
  );
  // A path may lead through a link.
  const mounts = [...byName, ...paths.flatMap((path) => storageMountOf(path) ?? [])];
  return [...new Map(mounts.map((mount) => [mount.target, mount])).values()].sort((a, b) =>
    a.target < b.target ? -1 : 1,
  );
}

/** The mount of CephFS, GlusterFS or NFS that a path is on, or will be on once it is created. */
export function storageMountOf(path: string): StorageMount | undefined {
  const { mounts, why } = findMounts("--target", path);
  return why === "exit code 1" && path !== "/" ? storageMountOf(dirname(path)) : mounts[0];
}

function findMounts(...words: string[]): { mounts: StorageMount[]; why: string } {
  const command = ["findmnt", "--json", "--list", "--output=TARGET,FSTYPE", ...words];
  const { ok, stdout, why } = attempt(command, STORAGE_LIMIT);
  const all = ok && stdout !== "" ? (JSON.parse(stdout) as { filesystems: StorageMount[] }).filesystems : [];
  const mounts = all.filter(({ target, fstype }) => target !== "/" && /ceph|glusterfs|^nfs/.test(fstype));
  return { mounts: mounts.map((mount) => ({ ...mount, target: resolve(mount.target) })), why };
}
