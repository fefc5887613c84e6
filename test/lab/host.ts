import { type ChildProcess, spawn, type StdioOptions } from "node:child_process";
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";
import { forClients } from "./addresses.js";
import { inPidNamespace } from "./namespaces.js";
import { collect, firstLine, isAlive, outputOf, type Result, WITHIN_MS } from "./processes.js";

export interface SpawnOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** Runs with the user and the one capability of deploy/holdfast.service, not as root. */
  readonly unprivileged?: boolean;
  readonly stdio?: StdioOptions;
}

export interface RunOptions extends Omit<SpawnOptions, "stdio"> {
  readonly input?: string;
  readonly timeoutMs?: number;
}

/** The cluster and the storage use the hosts' network. So do the clients, unless the lab has one for them. */
export const NETWORKS = {
  hosts: { bridge: "br0", port: "to", device: "eth0" },
  clients: { bridge: "br1", port: "cl", device: "eth1" },
} as const;
export type NetworkName = keyof typeof NETWORKS;

/** What a host needs of the network that it is part of. */
export interface Site {
  readonly directory: string;
  /** The first process of the lab's PID namespace. */
  readonly initPid: number;
  /** Pairs of source and target that every host bind-mounts. */
  readonly binds: readonly (readonly [string, string])[];
  readonly networks: readonly NetworkName[];
  /** Runs `ip` commands on the switch. */
  onSwitch(...commands: string[]): Promise<void>;
}

const AS_SERVICE = [
  ...["setpriv", `--reuid=${SERVICE_ID}`, `--regid=${SERVICE_ID}`, "--clear-groups", "--no-new-privs"],
  ...["--inh-caps", "--ambient-caps", "--bounding-set"].map((set) => `${set}=-all,+net_bind_service`),
];

/** Arguments: the host name, then pairs to bind-mount. The last process keeps the namespaces alive. */
const BOOT = `set -e
mount -t proc proc /proc
echo "$1" >/proc/sys/kernel/hostname; shift
while [ $# -gt 0 ]; do mount --bind "$1" "$2"; shift 2; done
mount -t tmpfs -o mode=755 tmpfs /run
echo up; exec sleep infinity`;

/** One machine of the lab: its own network, mounts, host name and /run. All other files are shared. */
export class Host {
  #keeper: ChildProcess | undefined;

  constructor(
    readonly site: Site,
    readonly name: string,
    readonly address: string,
  ) {}

  /** A process that is in all namespaces of the host. Changes with each boot. */
  get pid(): number {
    if (!isAlive(this.#keeper)) throw new Error(`host ${this.name} is powered off`);
    return this.#keeper.pid as number;
  }

  /** The same after a reboot, as with a real network card. */
  get mac(): string {
    return `02:00:00:00:00:${Number(this.address.split(".").at(-1)).toString(16).padStart(2, "0")}`;
  }

  async boot(): Promise<void> {
    const { site, name } = this;
    const args = ["--net", "--mount", "--uts", "sh", "-c", BOOT, "boot", name, ...site.binds.flat()];
    this.#keeper = inPidNamespace(site.initPid, () => spawn("unshare", args, { detached: true }));
    await firstLine(this.#keeper);
    for (const network of site.networks) await this.#plugInto(network);
  }

  async #plugInto(network: NetworkName): Promise<void> {
    const { bridge, device } = NETWORKS[network];
    const address = network === "hosts" ? this.address : forClients(this.address);
    await this.site.onSwitch(
      `link add ${this.#port(network)} type veth peer name ${device} address ${this.mac} netns ${this.pid}`,
      `link set ${this.#port(network)} master ${bridge} up`,
    );
    const input = `link set lo up\naddress add ${address}/24 dev ${device}\nlink set ${device} up\n`;
    await this.must(["ip", "-batch", "-"], { input });
  }

  /** Kills all processes and discards mounts and connections. No peer is told. */
  async powerOff(): Promise<void> {
    await this.site.onSwitch(...this.site.networks.map((each) => `link delete ${this.#port(each)}`));
    const namespace = this.#namespace();
    // Held open, so that the kernel cannot give the namespace's number to another one while it is searched for.
    const held = openSync(`/proc/${this.pid}/ns/mnt`, "r");
    try {
      await until(
        `the processes of ${this.name} end`,
        WITHIN_MS,
        () => signalAll(namespace, "SIGKILL") === 0,
      );
    } finally {
      closeSync(held);
    }
    this.#keeper = undefined;
  }

  /** Stops every process. The host's kernel still acknowledges packets. */
  freeze(): void {
    // A process may fork between the listing and its signal.
    const namespace = this.#namespace();
    for (let before = -1, now = 0; now !== before; ) [before, now] = [now, signalAll(namespace, "SIGSTOP")];
  }

  thaw(): void {
    signalAll(this.#namespace(), "SIGCONT");
  }

  /** Signals the host's processes whose command line matches. Throws if there is none. */
  signal(command: RegExp, signal: NodeJS.Signals): void {
    if (signalAll(this.#namespace(), signal, command) === 0)
      throw new Error(`${this.name} runs no ${command}`);
  }

  /** Pulls the host's cables out of the switch, or plugs them in. */
  cable(state: "up" | "down"): Promise<void> {
    return this.site.onSwitch(...this.site.networks.map((each) => `link set ${this.#port(each)} ${state}`));
  }

  /** No packet passes in that network, or in any. The link stays up, as behind a virtual switch or a failed uplink. */
  cut(network?: NetworkName): Promise<void> {
    const networks = network ? [network] : this.site.networks;
    return this.site.onSwitch(...networks.map((each) => `link set ${this.#port(each)} nomaster`));
  }

  mend(network?: NetworkName): Promise<void> {
    const networks = network ? [network] : this.site.networks;
    return this.site.onSwitch(
      ...networks.map((each) => `link set ${this.#port(each)} master ${NETWORKS[each].bridge}`),
    );
  }

  #port(network: NetworkName): string {
    return `${NETWORKS[network].port}-${this.name}`;
  }

  /** The path by which this process reaches `path` as the host sees it, through the host's mounts. */
  path(path: string): string {
    return `/proc/${this.pid}/root${path}`;
  }

  /** Starts a program. The child is the program itself: it takes signals, and its exit is the program's. */
  spawn(command: readonly string[], options: SpawnOptions = {}): ChildProcess {
    const { env = {}, cwd = this.site.directory, unprivileged = false, stdio = "pipe" } = options;
    const args = [
      ...[`--target=${this.pid}`, "--net", "--mount", "--uts", ...(unprivileged ? AS_SERVICE : [])],
      ...["env", `--chdir=${cwd}`, ...Object.entries(env).map(([name, value]) => `${name}=${value}`)],
      ...command,
    ];
    // The machine's TMPDIR may be closed to other users. Detached: Ctrl-C is for the program that owns the lab.
    const settings = {
      stdio,
      detached: true,
      // A lab has no route out, and the machine's CA certificates would only slow each start of Node.
      env: { ...process.env, NODE_EXTRA_CA_CERTS: undefined, TMPDIR: join(this.site.directory, "tmp") },
    };
    return inPidNamespace(this.site.initPid, () => spawn("nsenter", args, settings));
  }

  /** Starts a program whose output is appended to `logFile(label)`. */
  daemon(label: string, command: readonly string[], options: SpawnOptions = {}): ChildProcess {
    mkdirSync(join(this.site.directory, "logs"), { recursive: true });
    const log = openSync(this.logFile(label), "a");
    try {
      return this.spawn(command, { ...options, stdio: ["ignore", log, log] });
    } finally {
      closeSync(log);
    }
  }

  logFile(label: string): string {
    return join(this.site.directory, "logs", `${this.name}-${label}.log`);
  }

  /** Runs a program to its end, whatever its exit code. */
  run(command: readonly string[], options: RunOptions = {}): Promise<Result> {
    return collect(this.spawn(command, options), options.input, options.timeoutMs);
  }

  /** Runs a program that must succeed; returns its standard output. */
  async must(command: readonly string[], options: RunOptions = {}): Promise<string> {
    return outputOf(command, await this.run(command, options));
  }

  /** The mount namespace tells the host's processes from this one, which shares the client host's network. */
  #namespace(): string {
    return readlinkSync(`/proc/${this.pid}/ns/mnt`);
  }
}

/** Signals every process in a mount namespace; returns how many there are. */
function signalAll(namespace: string, signal: NodeJS.Signals, command?: RegExp): number {
  let count = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      if (readlinkSync(`/proc/${pid}/ns/mnt`) !== namespace) continue;
      if (command?.test(readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ")) === false)
        continue;
      process.kill(Number(pid), signal);
      count++;
    } catch {
      // It has ended meanwhile.
    }
  }
  return count;
}
