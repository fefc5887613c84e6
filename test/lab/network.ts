import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ADDRESSES, CLUSTER_NAME, forClients, VIRTUAL_IP } from "./addresses.js";
import { Host, type NetworkName, NETWORKS, type Site } from "./host.js";
import { collect, firstLine, IN_GUEST, outputOf } from "./processes.js";

export const CHECKOUT = fileURLToPath(new URL("../../..", import.meta.url));

/**
 * The first process of the PID namespace reads from this one. When that input ends, also by SIGKILL, the kernel kills all
 * other processes in it, and mounts and networks go with them. Bash reaps orphans while it reads.
 */
const INIT = "read pid _ </proc/self/stat; echo $pid; read _";
const SUPERVISOR = `trap '' INT TERM HUP
unshare --pid --net --fork --kill-child bash -c '${INIT}'
[ -e "$1/keep" ] || rm -rf --one-file-system "$1"`;

export interface NetworkOptions {
  /** Every host also has `forClients(address)` in a second network, and the virtual IPs are `CLIENT_VIRTUAL_IPS`. */
  readonly hasClientNetwork?: boolean;
}

const open = new Set<Network>();

/** Closes every network of this process, also that of a lab which is still starting. */
export async function closeAllNetworks(): Promise<void> {
  await Promise.all([...open].map((network) => network.close()));
}

/** Hosts on one switch, with no route out and nothing visible on the machine but one directory. Needs root. */
export class Network implements Site {
  readonly binds: [string, string][];
  /** The checkout and Node.js on the hosts, where any user can read them. The originals may be under /root. */
  readonly checkout: string;
  readonly node: string;
  readonly #hosts = new Map<string, Host>();

  private constructor(
    readonly directory: string,
    readonly initPid: number,
    readonly networks: readonly NetworkName[],
    private readonly supervisor: ChildProcess,
    private readonly ended: Promise<unknown>,
  ) {
    this.checkout = join(directory, "checkout");
    this.node = join(directory, "node");
    this.binds = [
      [CHECKOUT, this.checkout],
      [process.execPath, this.node],
      [join(directory, "hosts"), "/etc/hosts"],
    ];
  }

  static async create({ hasClientNetwork = false }: NetworkOptions = {}): Promise<Network> {
    // Not TMPDIR: the nodes' user must reach it, and the storage needs a disk with extended attributes.
    const directory = mkdtempSync("/var/tmp/holdfast-lab-");
    const supervisor = spawn("bash", ["-c", SUPERVISOR, "holdfast-lab", directory], { detached: true });
    const ended = new Promise((resolve) => supervisor.once("exit", resolve));
    const networks: NetworkName[] = hasClientNetwork ? ["hosts", "clients"] : ["hosts"];
    const network = new Network(directory, Number(await firstLine(supervisor)), networks, supervisor, ended);
    open.add(network);
    chmodSync(directory, 0o755);
    mkdirSync(network.checkout);
    writeFileSync(network.node, "");
    mkdirSync(join(directory, "tmp"));
    chmodSync(join(directory, "tmp"), 0o1777);
    const virtualIp = hasClientNetwork ? forClients(VIRTUAL_IP) : VIRTUAL_IP;
    const names = Object.entries({ localhost: "127.0.0.1", ...ADDRESSES, [CLUSTER_NAME]: virtualIp });
    writeFileSync(join(directory, "hosts"), names.map(([name, ip]) => `${ip} ${name}\n`).join(""));
    for (const { bridge } of networks.map((name) => NETWORKS[name]))
      await network.onSwitch(`link add ${bridge} type bridge`, `link set ${bridge} up`);
    return network;
  }

  /** In a guest: connects the switch to the guest's bridge, and so to the hosts outside the guest. */
  async plugIntoGuest(): Promise<void> {
    const port = `lab${this.initPid}`;
    await this.onSwitch(
      `link add uplink type veth peer name ${port} netns 1`,
      "link set uplink master br0 up",
    );
    const command = ["--target=1", "--net", "ip", "link", "set", port, "master", "uplink", "up"];
    outputOf(command, await collect(spawn("nsenter", command)));
  }

  /** Boots a further host. */
  async add(name: string, address: string): Promise<Host> {
    const host = new Host(this, name, address);
    this.#hosts.set(name, host);
    await host.boot();
    return host;
  }

  host(name: string): Host {
    const host = this.#hosts.get(name);
    if (host === undefined)
      throw new Error(`no host ${name}; there are ${[...this.#hosts.keys()].join(", ")}`);
    return host;
  }

  async onSwitch(...commands: string[]): Promise<void> {
    const ip = spawn("nsenter", [`--target=${this.initPid}`, "--net", "ip", "-batch", "-"]);
    outputOf(["ip", ...commands], await collect(ip, `${commands.join("\n")}\n`));
  }

  /** Ends all processes, mounts and networks, and removes the directory unless `keepFiles`. */
  async close(keepFiles = false): Promise<void> {
    if (keepFiles) writeFileSync(join(this.directory, "keep"), "");
    this.supervisor.stdin?.destroy();
    // An NFS mount outlasts its server by minutes. A guest is discarded anyway.
    if (!IN_GUEST) await this.ended;
    open.delete(this);
  }
}
