import type { ChildProcess } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { START_POLL_MS, until } from "../until.js";
import { PORTS } from "./addresses.js";
import type { Host } from "./host.js";
import { startKeepalived } from "./keepalived.js";
import { NODE_FLAGS } from "../../src/node/process-settings.js";
import type { Network } from "./network.js";
import { end, isAlive, WITHIN_MS } from "./processes.js";
import type { Storage } from "./storage.js";

/** As in deploy/holdfast-companion.service. */
const WATCHDOG_FLAGS = ["--max-semi-space-size=1"];

interface NodeSetup {
  readonly storage: Storage;
  readonly mountPoint: string;
  readonly data: string;
  readonly hasKeepalived: boolean;
  virtualIps(): string[];
}

/** A host with its mount, its Holdfast node and the node's watchdog, and what can happen to them. */
export class LabNode {
  readonly name: string;
  readonly address: string;
  /** `host:port` for gRPC, and for /readyz and /metrics. */
  readonly grpc: string;
  readonly http: string;
  /** The base URL for WebDAV, without a share. */
  readonly dav: string;
  readonly data: string;
  readonly configFile: string;
  /** Added to the node's environment from its next start on. */
  environment: Readonly<Record<string, string>> = {};
  /** The directory of another build, which the node runs from its next start on. */
  program: string | undefined;
  /** Another Node.js than the tests' own, from its next start on. */
  nodeJs: string | undefined;
  /** True from `die` until `thaw` or `reboot`. */
  isDead = false;
  process: ChildProcess | undefined;
  watchdog: ChildProcess | undefined;
  /** ceph-fuse or glusterfs. */
  mountProcess: ChildProcess | undefined;
  /** Starts the host's other services. */
  atBoot = async (): Promise<void> => {};

  constructor(
    private readonly network: Network,
    readonly host: Host,
    private readonly setup: NodeSetup,
  ) {
    this.name = host.name;
    this.address = host.address;
    this.grpc = `${host.address}:${PORTS.grpc}`;
    this.http = `${host.address}:${PORTS.http}`;
    this.dav = `http://${host.address}:${PORTS.dav}`;
    this.data = setup.data;
    this.configFile = join(network.directory, `${host.name}.yaml`);
  }

  get isRunning(): boolean {
    return isAlive(this.process) && !this.isDead;
  }

  /** Starts the node and its watchdog, unless they run. Nothing restarts them by itself. */
  start(): ChildProcess {
    const { checkout } = this.network;
    const node = this.nodeJs ?? this.network.node;
    if (!isAlive(this.watchdog)) {
      const command = [node, ...WATCHDOG_FLAGS, join(checkout, "bin", "holdfast-companion.js"), this.data];
      this.watchdog = this.host.daemon("companion", command, { unprivileged: true });
    }
    if (isAlive(this.process)) return this.process;
    const command = [
      node,
      ...NODE_FLAGS,
      join(this.program ?? checkout, "bin", "holdfast.js"),
      "node",
      "--config",
      this.configFile,
    ];
    const env = this.environment;
    return (this.process = this.host.daemon("node", command, { unprivileged: true, env }));
  }

  /** Stops the node gracefully and waits for its exit. */
  stop(): Promise<void> {
    return end(this.process, "SIGTERM");
  }

  /** `kill -9` of the node alone: its watchdog and its mount live on. */
  kill(): Promise<void> {
    return end(this.process, "SIGKILL");
  }

  /** A cordoned or drained node counts as ready: it serves, and only keeps the virtual IP away. */
  async untilReady(withinMs = WITHIN_MS): Promise<void> {
    await until(
      `${this.name} is ready`,
      withinMs,
      async () => {
        if (!isAlive(this.process)) return true;
        const response = await fetch(`http://${this.http}/readyz?verbose&exclude=not-cordoned`, {
          signal: AbortSignal.timeout(5_000),
        });
        const text = await response.text();
        if (!response.ok) throw new Error(text);
        return true;
      },
      START_POLL_MS,
    );
    if (!isAlive(this.process)) throw new Error(`${this.name} does not run:\n${this.log()}`);
  }

  /** The host fails: its processes stop and its cable is pulled. Neither peers nor storage are told. */
  async die(): Promise<void> {
    this.isDead = true;
    this.host.freeze();
    await this.host.cable("down");
  }

  /** A dead host goes on where it was, with its old mount and its unfinished writes. */
  async thaw(): Promise<void> {
    await this.host.cable("up");
    this.host.thaw();
    this.isDead = false;
  }

  /** The host loses power, dead or not. It boots, mounts and starts its node; that is not ready yet. */
  async reboot(): Promise<void> {
    await this.host.powerOff();
    await Promise.all([this.process, this.watchdog, this.mountProcess].map((each) => end(each, "SIGKILL")));
    await this.host.boot();
    this.isDead = false;
    await this.atBoot();
    await this.mount();
    this.startServices();
  }

  /** Starts what a host starts at boot, once it has mounted. */
  startServices(): void {
    this.start();
    if (this.setup.hasKeepalived) startKeepalived(this.host, this.data, this.setup.virtualIps());
  }

  /** Mounts the storage and waits until the mount answers. */
  async mount(): Promise<void> {
    const { host } = this;
    const { storage, mountPoint } = this.setup;
    const server = (this.mountProcess = await storage.mount(host, mountPoint));
    const hasFailed = () => server !== undefined && !isAlive(server);
    const isMounted = () => readFileSync(`/proc/${host.pid}/mounts`, "utf8").includes(` ${mountPoint} `);
    await until(`${this.name} has mounted`, WITHIN_MS, async () => {
      if (hasFailed()) return true;
      // Before and after: a mount that the storage rejects removes itself, and the bare directory can be listed too.
      return isMounted() && (await host.run(["ls", mountPoint])).code === 0 && isMounted();
    });
    if (hasFailed()) throw new Error(`${this.name} cannot mount:\n${tail(host.logFile("mount"), 20)}`);
  }

  /** Detaches the mount under the node. Its process is asked to end, or crashes without a word to the storage. */
  async unmount(how: "clean" | "crash" = "clean"): Promise<void> {
    if (how === "crash") await end(this.mountProcess, "SIGKILL");
    await this.host.must(["umount", "--lazy", "--no-canonicalize", this.setup.mountPoint]);
    await end(this.mountProcess, "SIGTERM");
  }

  async remount(how: "clean" | "crash" = "clean"): Promise<void> {
    await this.unmount(how);
    await this.mount();
  }

  /** The end of the node's output and of its log file. */
  log(lines = 40): string {
    return tail(this.host.logFile("node"), lines) + tail(join(this.data, "log"), lines);
  }
}

function tail(file: string, lines: number): string {
  if (!existsSync(file)) return "";
  return readFileSync(file, "utf8")
    .split("\n")
    .slice(-lines - 1)
    .join("\n");
}
