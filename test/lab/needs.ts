import { isInstalled } from "./processes.js";

export const STORAGE_KINDS = ["local", "ceph", "gluster", "nfs"] as const;
export type StorageKind = (typeof STORAGE_KINDS)[number];

/** The programs of each storage, and the Debian packages that have them. */
export const STORAGE_PROGRAMS: Record<StorageKind, Record<string, string>> = {
  local: {},
  ceph: { "ceph-mon": "ceph-mon", "ceph-osd": "ceph-osd", "ceph-mds": "ceph-mds", "ceph-fuse": "ceph-fuse" },
  gluster: { glusterd: "glusterfs-server" },
  nfs: { "rpc.nfsd": "nfs-kernel-server", "mkfs.ext4": "e2fsprogs" },
};
export const VIRTUAL_IP_PROGRAMS = { keepalived: "keepalived", curl: "curl" };

/** Why a lab that needs these programs cannot run on this machine; null if it can. */
export function missingPrograms(programs: Record<string, string>): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "the lab needs root on Linux";
  const absent = Object.entries({ ip: "iproute2", ...programs }).filter(([program]) => !isInstalled(program));
  return absent.length === 0
    ? null
    : `the lab needs: apt-get install ${absent.map(([, name]) => name).join(" ")}`;
}
