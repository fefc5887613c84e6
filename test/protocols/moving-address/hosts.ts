import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { createWriteStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { hashPassword, ntHash } from "../../../src/protocols/users/passwords.js";
import { withAccount } from "../../../src/protocols/users/users-file.js";
import { ChaosCluster, type ChaosNode } from "../../chaos/cluster.js";
import { command, tryCommand } from "../../chaos/command.js";
import { until } from "../../until.js";

const PASSWORD = "right";
const ADDRESS = "192.0.2.100";
const CLIENT = "test/protocols/moving-address/client.py";
/** Debian's own, which has Debian's packages. */
const PYTHON = "/usr/bin/python3";
const WITHIN_MS = 60_000;

/** How a node is lost to its clients. */
export type Loss = "kill -9" | "SIGSTOP" | "cable pulled";

/** Why this cannot run here; null if it can. */
export function missing(): string | null {
  if (process.getuid?.() !== 0) return "it makes network namespaces, which needs root";
  if (spawnSync("keepalived", ["--version"]).error !== undefined) return "there is no keepalived";
  if (spawnSync(PYTHON, ["-c", "import impacket"]).status !== 0) return "there is no python3-impacket";
  return null;
}

/** One line of a client's output. */
interface Said {
  readonly atMs: number;
  readonly what: string;
}

/** A client of SMB at work in the clients' host. */
export class SmbClient {
  readonly said: Said[] = [];
  readonly #ended: Promise<number | null>;

  constructor(
    private readonly child: ChildProcess,
    readonly file: string,
  ) {
    createInterface({ input: child.stdout! }).on("line", (line) => {
      const space = line.indexOf(" ");
      this.said.push({ atMs: Number(line.slice(0, space)), what: line.slice(space + 1) });
    });
    this.#ended = new Promise((resolve) => child.once("close", resolve));
  }

  /** What it said that begins so. */
  all(beginning: string): Said[] {
    return this.said.filter(({ what }) => what.startsWith(beginning));
  }

  async until(beginning: string, count = 1): Promise<void> {
    await until(`${this.file}: ${beginning}`, WITHIN_MS, () => {
      if (this.child.exitCode !== null) throw new Error(`the client of ${this.file} has ended`);
      return this.all(beginning).length >= count;
    });
  }

  /** The longest time between two answered writes. */
  longestPauseMs(): number {
    const times = this.all("wrote").map(({ atMs }) => atMs);
    return Math.max(...times.slice(1).map((at, i) => at - (times[i] ?? at)));
  }

  /** Lets it finish what it is at; answers its exit code. */
  async finish(): Promise<number | null> {
    this.child.stdin?.end();
    return this.#ended;
  }
}

/** Three hosts with a node and a keepalived each, and one address at one of them. */
export class MovingAddress {
  readonly #keepers: ChildProcess[] = [];

  private constructor(
    readonly cluster: ChaosCluster,
    private readonly own: string,
  ) {}

  static async start(): Promise<MovingAddress> {
    const own = mkdtempSync(join(tmpdir(), "holdfast-moving-"));
    const users = join(own, "users");
    const password = await hashPassword(PASSWORD, randomBytes(16));
    writeFileSync(users, withAccount("", { name: "anna", ntHash: ntHash(PASSWORD), password }), {
      mode: 0o600,
    });
    const cluster = await ChaosCluster.create(`m${process.pid % 10_000}`, "none", {
      users,
      smb: { listen: "0.0.0.0:445" },
    });
    const hosts = new MovingAddress(cluster, own);
    for (const node of cluster.nodes) {
      cluster.start(node);
      hosts.keep(node);
    }
    return hosts;
  }

  /** Starts keepalived with the file that people take, and this host's lines in it. */
  private keep(node: ChaosNode): void {
    const lines = {
      HEALTH: `${node.address}:7501`,
      DATA: join(node.disk.mountPoint, "data"),
      ADDRESS: `${ADDRESS}/24`,
      INTERFACE: "eth0",
    };
    const text = Object.entries(lines).reduce(
      (before, [name, value]) => {
        const line = new RegExp(`^\\$${name}=.*$`, "m");
        if (!line.test(before)) throw new Error(`deploy/keepalived.conf has no line for ${name}`);
        return before.replace(line, () => `$${name}=${value}`);
      },
      readFileSync("deploy/keepalived.conf", "utf8"),
    );
    const at = (what: string) => join(this.own, `${node.name}.${what}`);
    writeFileSync(at("conf"), text, { mode: 0o644 });
    const pids = ["--pid", at("pid"), "--vrrp_pid", at("vrrp"), "--checkers_pid", at("checkers")];
    const args = ["--dont-fork", "--log-console", "--vrrp", "--use-file", at("conf"), ...pids];
    const child = spawn("ip", [...this.cluster.network.inHost(node.name), "keepalived", ...args], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    const log = createWriteStream(at("log"));
    child.stdout.pipe(log);
    child.stderr.pipe(log);
    this.#keepers.push(child);
  }

  /** The node at whose host the address is; null while there is none, or more than one. */
  async serving(): Promise<ChaosNode | null> {
    const { network, nodes } = this.cluster;
    const having: ChaosNode[] = [];
    for (const node of nodes) {
      const shown = await command("ip", [...network.inHost(node.name), "ip", "-o", "addr"]);
      if (shown.includes(` ${ADDRESS}/`)) having.push(node);
    }
    return having.length === 1 ? (having[0] as ChaosNode) : null;
  }

  /** Waits until all nodes are well, and answers the one that has the address. */
  async untilWell(): Promise<ChaosNode> {
    const { network, nodes } = this.cluster;
    const isReady = ({ name, address }: ChaosNode) =>
      tryCommand("ip", [...network.inHost(name), "curl", "-sf", `http://${address}:7501/readyz`]);
    return until("all nodes are ready, and one has the address", WITHIN_MS, async () => {
      const ready = await Promise.all(nodes.map(isReady));
      return ready.includes(false) || !nodes.every((node) => this.isSeenReady(node)) ? null : this.serving();
    });
  }

  /** keepalived asks once a second. Until each has seen its node ready, the address may move to the one that saw it first. */
  private isSeenReady({ name }: ChaosNode): boolean {
    const said = readFileSync(join(this.own, `${name}.log`), "utf8");
    return said.match(/(?<=VRRP_Script\(ready\) )\w+/g)?.at(-1) === "succeeded";
  }

  /** A client that holds a file and writes; or one that wants its lock, at a node's own address. */
  client(file: string, role: "hold" | "rival", address = ADDRESS): SmbClient {
    return new SmbClient(this.cluster.spawnClient(CLIENT, [address, PASSWORD, file, role], [PYTHON]), file);
  }

  async lose(node: ChaosNode, how: Loss): Promise<void> {
    if (how === "cable pulled") await this.cluster.network.cable(node.name, "down");
    else this.cluster.signal(node, how === "SIGSTOP" ? "SIGSTOP" : "SIGKILL");
  }

  async restore(node: ChaosNode, how: Loss): Promise<void> {
    if (how === "cable pulled") await this.cluster.network.cable(node.name, "up");
    else if (how === "SIGSTOP") this.cluster.signal(node, "SIGCONT");
    else this.cluster.start(node);
  }

  /** What the share holds, past the front end. */
  read(file: string): string {
    return readFileSync(join(this.cluster.share.mountPoint, file), "latin1");
  }

  async close(keepFiles = false): Promise<void> {
    for (const keeper of this.#keepers) {
      const gone = new Promise((resolve) => keeper.once("exit", resolve));
      if (keeper.exitCode === null && keeper.kill("SIGTERM")) await gone;
    }
    await this.cluster.close(keepFiles);
    if (!keepFiles) rmSync(this.own, { recursive: true });
  }
}
