#!/bin/sh
# Ends this host's mount of the storage, and has systemd mount it again. holdfast-remount@.service runs it as root.
# The argument is root's file with the mount point. Nothing is read from the node, which only chooses the moment.
# The response is "mounted", or the reason for a failure.
set -u
exec </dev/null

fail() {
  echo "$1"
  exit 1
}

# Nothing here touches the mount point, since the mount may hang.
is_mounted() {
  findmnt --nocanonicalize --types ceph,fuse.ceph-fuse,fuse.glusterfs --mountpoint "$point" >/dev/null
}

point=$(head -n 1 "$1")
unit=$(systemd-escape --path --suffix=mount "$point") || fail "$1 names no mount point"
systemctl cat "$unit" >/dev/null || fail "systemd cannot mount $point; add it to /etc/fstab, and run systemctl daemon-reload"

if is_mounted; then
  # A FUSE daemon keeps the writes that it has not sent. They end with it.
  for pid in $(pgrep --euid 0 --ns $$ --nslist mnt --exact 'ceph-fuse|glusterfs'); do
    if grep -qszxF -e "$point" -e "$point/" "/proc/$pid/cmdline"; then kill -KILL "$pid"; fi
  done
  umount --force --lazy --no-canonicalize "$point" >&2 || fail "$point cannot be unmounted"
fi

# A plain mount would leave the FUSE daemon in this unit's control group, to be killed when this script ends.
systemctl reset-failed "$unit" 2>/dev/null
systemctl start "$unit" >&2
# mount.fuse.ceph exits with 0 also when it has failed.
is_mounted || fail "$point cannot be mounted; see journalctl -u $unit"
echo mounted
