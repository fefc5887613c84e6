import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import { Host, type Site, type SpawnOptions } from "./host.js";
import { firstLine, isAlive, WITHIN_MS } from "./processes.js";

/** With these, systemd would change the clock, modules or logs of the machine's kernel. */
const WITHHELD = "-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read,-wake_alarm,-mac_admin";

/**
 * Runs in the directory of the host's disk, with the base system as its argument. The kernel's settings are read-only. A volatile overlay
 * ignores fsync, so the machine's other writers cannot stall a node; it wants a new work directory at each mount.
 */
const BOOT = `rm -rf work; mkdir -p upper work root
mount -t overlay -o "lowerdir=$1,upperdir=$PWD/upper,workdir=$PWD/work,volatile" overlay root
cd root
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for directory in run dev; do mount -t tmpfs -o mode=755 tmpfs $directory; done
cp -a /dev/{null,zero,full,random,urandom,tty,fuse} dev
mkdir dev/pts; ln -s pts/ptmx dev/ptmx
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
[ -s etc/machine-id ] || tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
echo "$HOSTNAME" >etc/hostname
echo "127.0.0.1 localhost $HOSTNAME" >etc/hosts
pivot_root . mnt
cd /; hash -r
umount --lazy /mnt
mount --make-rshared /
echo up
exec env -i container=lab setpriv --bounding-set=${WITHHELD} /lib/systemd/systemd </dev/null >/dev/null 2>&1`;

/** The first process waits until it is in its cgroup, which then becomes the root of the host's. */
const START = 'read _; exec unshare --pid --mount --ipc --cgroup --fork --kill-child bash -euc "$@"';

/** What the hosts of one lab share. */
export interface Foundation {
  /** The directory of the system that every disk begins with. */
  readonly base: string;
  /** The directory of a cgroup of version 2, which ends with the lab. */
  readonly cgroup: string;
}

/** A host with systemd as its first process, and a root file system of its own. It sees none of the machine's files. */
export class SystemdHost extends Host {
  #starter: ChildProcess | undefined;
  #systemd: number | undefined;
  #boots = 0;

  constructor(
    site: Site,
    name: string,
    address: string,
    private readonly foundation: Foundation,
  ) {
    super(site, name, address);
  }

  get #disk(): string {
    return join(this.site.directory, "disks", this.name);
  }

  get isOn(): boolean {
    return this.#systemd !== undefined;
  }

  override get pid(): number {
    return this.#systemd ?? super.pid;
  }

  override async boot(): Promise<void> {
    await super.boot();
    const cgroup = join(this.foundation.cgroup, `${this.name}-${++this.#boots}`);
    for (const directory of [this.#disk, cgroup]) mkdirSync(directory, { recursive: true });
    const starter = super.spawn(["sh", "-c", START, "sh", BOOT, "boot", this.foundation.base], {
      cwd: this.#disk,
    });
    this.#starter = starter;
    writeFileSync(join(cgroup, "cgroup.procs"), String(starter.pid));
    starter.stdin?.end("\n");
    await firstLine(starter);
    this.#systemd = Number(readFileSync(`/proc/${starter.pid}/task/${starter.pid}/children`, "utf8"));
    const state = async () => (await this.run(["systemctl", "is-system-running", "--wait"])).stdout.trim();
    await until(
      `${this.name} has booted`,
      WITHIN_MS,
      async () => /running|degraded/.test(await state()),
      100,
    );
    await this.must(["systemctl", "is-active", "ssh"]);
  }

  /** The disk stays for the next `boot`. */
  override async powerOff(): Promise<void> {
    await this.cable("down");
    process.kill(this.pid, "SIGKILL");
    await until(`the processes of ${this.name} end`, WITHIN_MS, () => !isAlive(this.#starter));
    this.#systemd = undefined;
    await super.powerOff();
  }

  /** The host comes back as it first was. */
  async replaceDisk(): Promise<void> {
    if (this.isOn) await this.powerOff();
    rmSync(this.#disk, { recursive: true });
    await this.boot();
  }

  /** The child is the program's parent, and forwards no signal. Start what has to be stopped as a unit. */
  override spawn(command: readonly string[], options: SpawnOptions = {}): ChildProcess {
    if (!this.isOn) return super.spawn(command, options);
    const { env = {}, cwd = "/root", stdio = "pipe" } = options;
    const settings = Object.entries({ PATH: "/usr/sbin:/usr/bin", ...env }).map((pair) => pair.join("="));
    const args = [`--target=${this.pid}`, "--all", "env", "-i", `--chdir=${cwd}`, ...settings, ...command];
    return spawn("nsenter", args, { stdio, detached: true });
  }
}
