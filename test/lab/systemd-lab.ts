import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { writeBaseSystem } from "../package/base-image.js";
import { DEB_PROGRAMS } from "../package/deb.js";
import { ADDRESSES } from "./addresses.js";
import { sh } from "./cache.js";
import { Network } from "./network.js";
import { firstLine } from "./processes.js";
import { SSH_PROGRAMS } from "./sshd.js";
import { type Foundation, SystemdHost } from "./systemd-host.js";

/** The programs that the machine needs, with their Debian packages. */
export const SYSTEMD_PROGRAMS = {
  systemctl: "systemd",
  "dbus-daemon": "dbus",
  ps: "procps",
  curl: "curl",
  ...SSH_PROGRAMS,
  ...DEB_PROGRAMS,
};
const PACKAGES = "systemd dbus openssh-server sudo procps iproute2 curl mawk libatomic1".split(" ");

/** Does what the packages' own scripts would. All hosts have one host key, and accept root's one key. */
const CONFIGURE = `ln -s mawk /usr/bin/awk
mkdir -p /mnt /var/lib/dpkg/updates /etc/systemd/system
echo 'u sshd - - /run/sshd' >/usr/lib/sysusers.d/lab.conf
systemd-sysusers
pwconv; grpconv; usermod --password '*' root
for kind in auth account password session session-noninteractive; do
  echo "\${kind%-*} required pam_unix.so" >/etc/pam.d/common-$kind
done
printf 'PasswordAuthentication no\\nKexAlgorithms curve25519-sha256\\nSubsystem sftp internal-sftp\\n' >/etc/ssh/sshd_config
systemctl enable ssh
systemctl mask getty.target systemd-logind.service dev-hugepages.mount sys-fs-fuse-connections.mount`;
const KEYS = `mkdir -m 700 root/.ssh
for key in etc/ssh/ssh_host_ed25519_key root/.ssh/id_ed25519; do ssh-keygen -q -t ed25519 -N '' -C lab -f $key; done
cp root/.ssh/{id_ed25519.pub,authorized_keys}
echo "10.77.0.* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/.ssh/known_hosts`;

/**
 * Keeps a cgroup below the caller's until its input ends, also by SIGKILL of the caller, and then until the hosts have ended. It mounts
 * version 2 for itself alone, since a machine with version 1 may have no such mount.
 */
const KEEP_CGROUP = `trap '' INT TERM HUP
mount -t cgroup2 cgroup2 /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir "$0" || exit
echo up; read _
until find "$0" -depth -type d -delete 2>/dev/null || [ ! -e "$0" ]; do sleep 0.1; done`;

/** Empty Debian hosts with systemd, sshd and apt, made of the machine's packages. They have no route out, and apt has no source. */
export class SystemdLab {
  readonly hosts: SystemdHost[] = [];
  /** The operator's machine, from which root logs in to every host. */
  readonly operator: SystemdHost;

  private constructor(
    readonly network: Network,
    private readonly foundation: Foundation,
    private readonly keeper: ChildProcess,
    private readonly ended: Promise<unknown>,
  ) {
    this.operator = new SystemdHost(network, "operator", ADDRESSES.client, foundation);
  }

  /** Boots the operator's machine, and n1 to n`count`. Each also has `packages`. */
  static async create(count: number, packages: readonly string[] = []): Promise<SystemdLab> {
    const network = await Network.create();
    const name = basename(network.directory);
    const keeper = spawn("unshare", ["--cgroup", "--mount", "bash", "-c", KEEP_CGROUP, name], {
      detached: true,
    });
    const foundation = {
      base: join(network.directory, "base"),
      cgroup: `/proc/${keeper.pid}/root/sys/fs/cgroup/${name}`,
    };
    const lab = new SystemdLab(network, foundation, keeper, once(keeper, "exit"));
    try {
      await firstLine(keeper);
      await writeBase(foundation.base, packages);
      await Promise.all([lab.operator.boot(), ...Array.from({ length: count }, () => lab.add())]);
      return lab;
    } catch (error) {
      await lab.close();
      throw error;
    }
  }

  /** Boots the next host: n4 is at 10.77.0.4. */
  async add(): Promise<SystemdHost> {
    const i = this.hosts.length + 1;
    const host = new SystemdHost(this.network, `n${i}`, `10.77.0.${i}`, this.foundation);
    this.hosts.push(host);
    await host.boot();
    return host;
  }

  /** Puts a file of the machine into the operator's home directory. */
  give(file: string): void {
    copyFileSync(file, this.operator.path(`/root/${basename(file)}`));
  }

  async close(): Promise<void> {
    await this.network.close(process.env["LAB_KEEP"] === "1");
    this.keeper.stdin?.destroy();
    await this.ended;
  }
}

async function writeBase(directory: string, packages: readonly string[]): Promise<void> {
  mkdirSync(directory);
  const archive = `${directory}.tar`;
  await writeBaseSystem(archive, [...PACKAGES, ...packages]);
  await sh(
    directory,
    `umask 022; chmod 755 .; tar -xf "$1"; rm "$1"; chroot . sh -ec "$2"\n${KEYS}`,
    archive,
    CONFIGURE,
  );
}
