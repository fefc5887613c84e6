import { cached, sh } from "../../test/lab/cache.js";

/** Samba and CTDB, and what CTDB's event scripts run. */
const PACKAGES = [
  ...["samba", "samba-vfs-ceph", "ctdb", "tdb-tools", "ethtool", "iproute2", "iptables", "procps"],
  ...["base-files", "bash", "coreutils", "dash", "findutils", "grep", "mawk", "sed", "util-linux"],
];

/** An apt whose state is all in ./apt, with sid from the machine's own Debian mirror. It knows of no installed package. */
const DOWNLOAD = `mkdir -p apt/lists/partial apt/archives/partial apt/none
touch apt/status
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >apt/sources.list
cat >apt/conf <<END
Dir { State "$PWD/apt"; State::status "$PWD/apt/status"; Cache "$PWD/apt"; Log "$PWD/apt"; };
Dir::Etc { SourceList "$PWD/apt/sources.list"; SourceParts "$PWD/apt/none"; };
APT { Sandbox::User "root"; Install-Recommends "false"; Update::Error-Mode "any"; };
Acquire::Languages "none";
END
apt-get -qq -c apt/conf update
apt-get -qq -c apt/conf install --download-only "$@"`;

/** No maintainer script runs, so this makes the links and files that they would, and the mount points of a node. vfs_fileid reads mtab. */
const UNPACK = `chmod 755 .
for name in bin sbin lib lib64; do mkdir -p usr/$name; ln -s usr/$name .; done
for package in apt/archives/*.deb; do dpkg-deb --fsys-tarfile "$package" | tar x --keep-directory-symlink; done
rm -r apt
mkdir -p mnt etc/ceph etc/samba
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
      await sh(directory, DOWNLOAD, ...PACKAGES);
      await sh(directory, UNPACK);
    });
  } catch (error) {
    const why = (error as Error).message.trim().split("\n").at(-1);
    console.log(
      `not measured: Samba with persistent handles, which apt could not get from Debian's sid: ${why}`,
    );
    return null;
  }
}
