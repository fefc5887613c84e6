import { cached, sh } from "../../test/lab/cache.js";
import { unpackFromSid } from "../../test/lab/sid.js";

/** Samba and CTDB, and what CTDB's event scripts run. */
const PACKAGES = [
  ...["samba", "samba-vfs-ceph", "ctdb", "tdb-tools", "ethtool", "iproute2", "iptables", "procps"],
  ...["base-files", "bash", "coreutils", "dash", "findutils", "grep", "mawk", "sed", "util-linux"],
];

/** No maintainer script runs, so this makes the links and files that they would, and the mount points of a node. vfs_fileid reads mtab. */
const COMPLETE = `mkdir -p mnt etc/ceph etc/samba
touch etc/passwd etc/group etc/hosts
ln -sf ../proc/self/mounts etc/mtab
ln -sf mawk usr/bin/awk
ln -sf iptables-nft usr/sbin/iptables
for database in passwd group hosts services; do echo "$database: files"; done >etc/nsswitch.conf
chroot . smbd --version`;

/** A root directory with the Samba of Debian's sid, which has persistent handles. Null, with a line that says why, if it cannot be had. */
export async function newerSamba(): Promise<string | null> {
  try {
    return await cached("samba-sid", async (directory) => {
      await unpackFromSid(directory, PACKAGES);
      await sh(directory, COMPLETE);
    });
  } catch (error) {
    const why = (error as Error).message.trim().split("\n").at(-1);
    console.log(
      `not measured: Samba with persistent handles, which apt could not get from Debian's sid: ${why}`,
    );
    return null;
  }
}
