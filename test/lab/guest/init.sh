#!/bin/bash
# The guest's first process. Its root is the machine's, read-only. This covers it with an overlay in memory, joins the lab's
# network, and runs one shell for each connection to the command port. guest.ts puts the GUEST_ variables on the kernel's command line.
set -e
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8
kernel=$GUEST_DIRECTORY/kernel shared=$GUEST_DIRECTORY/shared memory=$GUEST_DIRECTORY/memory
root=$memory/root

mount -t proc proc /proc
modprobe --dirname "$kernel" overlay
mount -t tmpfs -o size=90% tmpfs "$memory"
mkdir "$memory"/{upper,work,root}
mount -t overlay -o "lowerdir=/,upperdir=$memory/upper,workdir=$memory/work" overlay "$root"
mkdir -p "$root/lib/modules"
mount --bind "$kernel/lib/modules" "$root/lib/modules"
if [ "$GUEST_KERNEL" = uml ]; then
  mount -t hostfs -o "$shared" hostfs "$root$shared"
else
  mount -t 9p -o trans=virtio,msize=512000 shared "$root$shared"
fi
mount -t proc proc "$root/proc"

# The kernel runs modprobe in the root of its first process, so chroot would not do.
cd "$root"
pivot_root . mnt
umount --lazy /mnt
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir -p /dev/pts /dev/shm
mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs -o mode=755 tmpfs /run
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr

hostname "$GUEST_NAME"
if [ "$GUEST_KERNEL" = uml ]; then card=vec0; else card=eth0; modprobe virtio_net; fi
# A bridge, so that a lab inside the guest can plug its switch in.
ip -batch - <<END
link set lo up
link add uplink address $GUEST_MAC type bridge
link set $card master uplink up
address add $GUEST_ADDRESS/24 dev uplink
link set uplink up
END
# nc ignores SIGCHLD, and its children would inherit that.
# Each -l lengthens the listen queue, which has to hold all commands that start at once.
busybox nc -llllllllllllllll -p "$GUEST_PORT" -e /usr/bin/env --default-signal /bin/bash &
if [ "$GUEST_INIT" = systemd ]; then
  rm -rf /etc/systemd/system/* /etc/rc?.d /etc/fstab /.dockerenv
  for unit in getty.target timers.target systemd-{logind,udevd,udev-trigger,modules-load,firstboot,tmpfiles-setup}.service; do
    ln -s /dev/null "/etc/systemd/system/$unit"
  done
  exec /lib/systemd/systemd --unit=multi-user.target
fi
wait
