/** Orders the storage's mounts between the network and the node, so that a shutdown unmounts them while the storage can hear it. */
import { dirname } from "node:path";
import type { NodeConfig } from "../../node/config.js";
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

/** A drop-in for each mount of a network file system that has a share or a share root. */
export function mountOrderFiles({ shareRoots, shares }: NodeConfig): InstalledFile[] {
  const mounts = [...shareRoots, ...shares.map(({ path }) => path)].flatMap(
    (path) => storageMountOf(path) ?? [],
  );
  return [...new Map(mounts.map(({ target, fstype }) => [target, fstype]))].map(([point, type]) => ({
    path: dropInFile(run(["systemd-escape", "--path", "--suffix=mount", point]).trim()),
    content: BEFORE_NODE + (/^fuse\.ceph/.test(type) ? AFTER_NETWORK : ""),
    mode: 0o644,
    isShown: true,
  }));
}

/** The mount of CephFS, GlusterFS or NFS that a path is on, or will be on once it is created. */
export function storageMountOf(path: string): { target: string; fstype: string } | undefined {
  const { ok, stdout, why } = attempt(
    ["findmnt", "--json", "--output=TARGET,FSTYPE", "--target", path],
    STORAGE_LIMIT,
  );
  if (why === "exit code 1" && path !== "/") return storageMountOf(dirname(path));
  const mounts = ok ? (JSON.parse(stdout) as { filesystems: { target: string; fstype: string }[] }) : null;
  return mounts?.filesystems.find(
    ({ target, fstype }) => target !== "/" && /ceph|glusterfs|^nfs/.test(fstype),
  );
}
