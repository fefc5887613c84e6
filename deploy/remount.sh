#!/bin/sh
# Ends one of this host's mounts of the storage, and has systemd mount it again. holdfast-remount@.service runs it as root.
# The argument is root's file with the mount points, one on each line. The request is one of those lines, or nothing for the first.
# So the node only chooses the moment, and one of root's mount points. The response is "mounted", or the reason for a failure.
set -u

fail() {
  echo "$1"
  exit 1
}

# Nothing here touches the mount point, since the mount may hang.
is_mounted() {
  findmnt --nocanonicalize --types ceph,fuse.ceph-fuse,fuse.glusterfs --mountpoint "$point" >/dev/null
}

point=$(head -c 4096 | head -n 1)
exec </dev/null
point=${point:-$(head -n 1 "$1")}
grep -qxF -e "$point" "$1" || fail "$1 does not list that mount point; run holdfast install --remount-unit"
unit=$(systemd-escape --path --suffix=mount "$point") || fail "$1 names no mount point"
systemctl cat "$unit" >/dev/null || fail "systemd cannot mount $point; add it to /etc/fstab, and run systemctl daemon-reload"

# A second request would unmount what the first has just mounted. Only root can open the lock's file.
umask 077
exec 9>"/run/holdfast-remount.$(printf %s "$point" | cksum | cut -d ' ' -f 1).lock"
flock --nonblock 9 || fail "$point is being mounted already"
umask 022

# A FUSE daemon keeps the writes that it has not sent. They end with it. It also outlives a mount that the lazy unmount of
# another has detached. Only the daemon of a mount that systemd is making, as at boot, is spared.
if is_mounted || [ "$(systemctl is-active "$unit")" != activating ]; then
  for pid in $(pgrep --euid 0 --ns $$ --nslist mnt --exact 'ceph-fuse|glusterfs'); do
    if grep -qszxF -e "$point" -e "$point/" "/proc/$pid/cmdline"; then kill -KILL "$pid"; fi
  done
fi
if is_mounted; then
  umount --force --lazy --no-canonicalize "$point" >&2 || fail "$point cannot be unmounted"
fi

# A plain mount would leave the FUSE daemon in this unit's control group, to be killed when this script ends.
systemctl reset-failed "$unit" 2>/dev/null
systemctl start "$unit" >&2 9>&-
# mount.fuse.ceph exits with 0 also when it has failed.
is_mounted || fail "$point cannot be mounted; see journalctl -u $unit"
echo mounted
