import { type ChildProcess, execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Lab, PASSWORD, USERS } from "../../test/lab/lab.js";
import type { LabNode } from "../../test/lab/node.js";
import { isAlive } from "../../test/lab/processes.js";
import { SERVICE_ID } from "../../test/service-user.js";
import type { SmbPlace } from "../files/windows-client.js";
import { CEPH_USER, makeDirectories } from "./storage.js";
import { poll } from "./waiting.js";

export const CTDB_PROGRAMS = {
  smbd: "samba",
  ctdbd: "ctdb",
  tdbtool: "tdb-tools",
  ethtool: "ethtool",
  iptables: "iptables",
};

/** `durable` and `persistent` are on the host's mount. `libcephfs` goes past it, as Ceph's own SMB service does. */
export type CtdbShare = "durable" | "persistent" | "libcephfs";

const STOCK_EVENTS = "/usr/share/ctdb/events/legacy";

/** Arguments: the root with the programs, the node's root, its own files, the storage. The mounts stay in the host's namespace. */
const MOUNT_ROOT = `set -e
mount --bind -o ro "$1" "$2"
for path in /dev /proc /sys /etc/hosts /etc/ceph; do mount --rbind $path "$2$path"; done
for path in /var /etc/ctdb /etc/samba /etc/passwd /etc/group; do mount --bind "$3$path" "$2$path"; done
for path in /run /tmp; do mount -t tmpfs tmpfs "$2$path"; done
mount --bind "$4" "$2/mnt"
cd "$2/run"
mkdir -p ctdb samba/ctdb lock volatile`;

/** The stock script would also start and stop smbd, through an init system that the lab's hosts lack. */
const MONITOR_SAMBA = `#!/bin/sh
[ "$1" != monitor ] || exec ${STOCK_EVENTS}/50.samba.script monitor
`;

const STATE_DIRECTORIES = [
  ...["lib/ctdb/persistent", "lib/ctdb/state", "lib/samba/private"],
  ...["cache/samba", "log/ctdb", "log/samba", "tmp"],
];

/**
 * Samba with CTDB on the three hosts of a lab on CephFS, with CTDB's default timeouts. A node runs in a read-only root, with its
 * volatile databases in memory and the persistent ones on the disk of Holdfast's log.
 */
export class Ctdb {
  /** Major and minor. */
  readonly version: string;
  readonly #name: string;
  readonly #root: string;
  readonly #port: number;
  readonly #privateAddresses: string[];
  readonly #publicAddresses: string[];
  readonly #smbd = new Map<LabNode, ChildProcess>();

  /** `programs` is a root directory with Samba and CTDB. `number`, from 0 on, keeps the clusters of a lab apart. */
  constructor(
    private readonly lab: Lab,
    private readonly programs: string,
    number: number,
    readonly shares: readonly CtdbShare[],
  ) {
    const version = execFileSync("chroot", [programs, "smbd", "--version"], { encoding: "utf8" });
    this.version = /\d+\.\d+/.exec(version)?.[0] ?? version;
    this.#name = `ctdb${number}`;
    this.#root = join(lab.directory, this.#name, "root");
    this.#port = 4460 + number;
    const addresses = (from: number) => lab.nodes.map((_, i) => `10.77.0.${from + 20 * number + i}`);
    this.#privateAddresses = addresses(101);
    this.#publicAddresses = addresses(111);
  }

  /** Where the share is below the hosts' mount point. */
  directoryOf(share: CtdbShare): string {
    return join(this.#name, share);
  }

  placeAt(host: string, share: CtdbShare): SmbPlace {
    return { host, port: this.#port, share, user: USERS[0], password: PASSWORD };
  }

  /** `leader` starts first, and so takes the cluster lock. */
  async start(leader: LabNode): Promise<void> {
    const { lab } = this;
    mkdirSync(this.#root, { recursive: true });
    await makeDirectories(lab, ...this.shares.map((share) => this.directoryOf(share)));
    await Promise.all(lab.nodes.map((node, i) => this.#configure(node, i)));
    const startCtdbd = (node: LabNode) => this.#daemon(node, "ctdbd", "--interactive");
    try {
      const first = startCtdbd(leader);
      await poll("CTDB has a leader", async () => !isAlive(first) || (await this.leader(leader)) === leader);
      if (!isAlive(first)) throw new Error("ctdbd has ended");
      for (const node of lab.nodes) if (node !== leader) startCtdbd(node);
      for (const node of lab.nodes) {
        await poll("CTDB has recovered", () => this.#run(node, ["ctdb", "runstate", "startup", "running"]));
        this.startSmbd(node);
      }
      await this.untilHealthy();
      await this.#run(leader, ["pdbedit", "-a", "-t", "-u", USERS[0]], `${PASSWORD}\n${PASSWORD}\n`);
    } catch (error) {
      throw new Error(`Samba ${this.version}: ${(error as Error).message}\n${this.#logs()}`, {
        cause: error,
      });
    }
  }

  startSmbd(node: LabNode): void {
    this.#smbd.set(node, this.#daemon(node, "smbd", "--foreground", "--no-process-group", "--debug-stdout"));
  }

  /** `kill -9` of the host's smbd and its children, which are one process group. */
  killSmbd(node: LabNode): void {
    const pid = this.#smbd.get(node)?.pid;
    if (pid === undefined) throw new Error(`${node.name} runs no smbd`);
    this.#smbd.delete(node);
    process.kill(-pid, "SIGKILL");
  }

  /** All nodes are OK, and each has a public address. */
  async untilHealthy(): Promise<void> {
    const { nodes } = this.lab;
    await poll("CTDB is healthy", async () => {
      await this.#run(nodes[0], ["ctdb", "nodestatus", "all"]);
      return Promise.all(nodes.map((node) => this.publicAddressAt(node)));
    });
  }

  async leader(asked: LabNode): Promise<LabNode | undefined> {
    return this.lab.nodes[Number.parseInt(await this.#run(asked, ["ctdb", "leader"]), 10)];
  }

  async publicAddressAt(node: LabNode): Promise<string> {
    const assigned = await node.host.must(["ip", "-oneline", "address"]);
    const address = this.#publicAddresses.find((each) => assigned.includes(` ${each}/`));
    if (address === undefined) throw new Error(`${node.name} has no public address of CTDB`);
    return address;
  }

  #run(node: LabNode, command: readonly string[], input = ""): Promise<string> {
    return node.host.must(["chroot", this.#root, ...command], { input, env: { TMPDIR: "/tmp" } });
  }

  #daemon(node: LabNode, program: string, ...args: string[]): ChildProcess {
    const command = ["chroot", this.#root, program, ...args];
    return node.host.daemon(`${this.#name}-${program}`, command, { env: { TMPDIR: "/tmp" } });
  }

  #logs(): string {
    return this.lab.nodes
      .flatMap(({ host }) => ["ctdbd", "smbd"].map((program) => host.logFile(`${this.#name}-${program}`)))
      .filter((file) => existsSync(file))
      .map((file) => `--- ${file}\n${readFileSync(file, "utf8").split("\n").slice(-10).join("\n")}`)
      .join("");
  }

  async #configure(node: LabNode, index: number): Promise<void> {
    const own = join(dirname(this.#root), node.name);
    const events = join(own, "etc/ctdb/events/legacy");
    cpSync(join(this.programs, "etc/ctdb"), join(own, "etc/ctdb"), {
      recursive: true,
      verbatimSymlinks: true,
    });
    rmSync(events, { recursive: true, force: true });
    for (const path of [
      events,
      join(own, "etc/samba"),
      ...STATE_DIRECTORIES.map((name) => join(own, "var", name)),
    ])
      mkdirSync(path, { recursive: true });
    symlinkSync("/run", join(own, "var/run"));
    for (const name of ["00.ctdb.script", "01.reclock.script", "10.interface.script"])
      symlinkSync(join(STOCK_EVENTS, name), join(events, name));
    writeFileSync(join(events, "50.samba.script"), MONITOR_SAMBA, { mode: 0o755 });
    const address = this.#privateAddresses[index] as string;
    for (const [path, lines] of Object.entries(this.#files(address)))
      writeFileSync(join(own, "etc", path), lines.map((line) => `${line}\n`).join(""));
    await node.host.must(["sh", "-c", MOUNT_ROOT, "sh", this.programs, this.#root, own, this.lab.mountPoint]);
    await node.host.must(["ip", "address", "add", `${address}/24`, "dev", "eth0"]);
  }

  /** The lines of each file in /etc. */
  #files(address: string): Record<string, string[]> {
    const users = Object.entries({ root: 0, [USERS[0]]: SERVICE_ID, nobody: 65_534 });
    return {
      passwd: users.map(([name, id]) => `${name}:x:${id}:${id}::/:/bin/sh`),
      group: users.map(([name, id]) => `${name}:x:${id}:`),
      "ctdb/nodes": this.#privateAddresses,
      "ctdb/public_addresses": this.#publicAddresses.map((each) => `${each}/24 eth0`),
      "ctdb/script.options": [`CTDB_SAMBA_CHECK_PORTS=${this.#port}`, "CTDB_SAMBA_SKIP_SHARE_CHECK=yes"],
      "ctdb/ctdb.conf": [
        "[cluster]",
        `node address = ${address}`,
        `cluster lock = !/usr/libexec/ctdb/ctdb_mutex_ceph_rados_helper ceph client.${CEPH_USER} data ${this.#name}`,
        "[database]",
        "volatile database directory = /run/volatile",
        "persistent database directory = /var/lib/ctdb/persistent",
        "state database directory = /var/lib/ctdb/state",
      ],
      "samba/smb.conf": [
        "[global]",
        "clustering = yes",
        `netbios name = ${this.#name}`,
        "server role = standalone server",
        `smb ports = ${this.#port}`,
        "server signing = mandatory",
        "disable netbios = yes",
        "disable spoolss = yes",
        "load printers = no",
        "read only = no",
        // Samba grants durable handles only without these.
        ...["kernel oplocks", "kernel share modes", "posix locking"].map((name) => `${name} = no`),
        ...(this.shares.includes("persistent") ? ["persistent handles = yes"] : []),
        ...this.shares.flatMap((share) => [`[${share}]`, ...this.#settingsOf(share)]),
      ],
    };
  }

  #settingsOf(share: CtdbShare): string[] {
    const path = this.directoryOf(share);
    if (share === "libcephfs")
      return [
        `path = /${path}`,
        "vfs objects = ceph_new",
        `ceph_new:user_id = ${CEPH_USER}`,
        "ceph_new:config_file = /etc/ceph/ceph.conf",
      ];
    // Each host's mount has a device number of its own.
    const mounted = [`path = /mnt/${path}`, "vfs objects = fileid", "fileid:algorithm = fsname"];
    return share === "persistent" ? [...mounted, "continuous availability = yes"] : mounted;
  }
}
