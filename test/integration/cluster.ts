import { spawn, type ChildProcess } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { askAny, askEach } from "../../src/admin/ask.js";
import { isFree } from "../../src/cli/free-port.js";
import { localConfig, type LocalNode } from "../../src/cli/local-cluster.js";
import { giveToService, isRoot, serviceDirectory, serviceNode, serviceUser } from "../service-user.js";
import { START_POLL_MS, until } from "../until.js";
import { metricsOf, undisturbed } from "./stalls.js";

export { until };

/** The command as users run it. */
export const bin = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));

/** The Node.js that the runner has chosen for nodes and commands, if any: see test/runner/packaged-node.ts. */
const packagedNode = process.env["HOLDFAST_TEST_NODE"];
const compileCache = { NODE_COMPILE_CACHE: process.env["HOLDFAST_TEST_COMPILE_CACHE"] };

/** How a process ended. */
export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Longest wait of a command for a response: a mere bound, far beyond what a machine that is short of everything takes. */
const TIMEOUT_FLAGS = ["--timeout", "100s"];

/** `words`, behind those pairs of a flag and its value that they do not give themselves. */
function withDefaults(pairs: readonly string[], words: readonly string[]): string[] {
  return [...pairs.filter((_, i) => !words.includes(pairs[i - (i % 2)] ?? "")), ...words];
}
const STATE_WITHIN_MS = 60_000;

/** Ports for each lane of tests that run side by side, from the first on. */
const LANE_PORTS = 5_000;
const FIRST_PORT = 10_000;
const lane = Number(process.env["HOLDFAST_TEST_LANE"] ?? 0);
// Two runs of the tests on one machine begin at different places.
let nextPort = process.pid % LANE_PORTS;

/**
 * Ports of loopback that were free a moment ago, none of them twice. Below those that the system gives to whoever asks for
 * any: between the look and the use, and while a node is down, neither another lane nor an outgoing connection takes one.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = FIRST_PORT + lane * LANE_PORTS + (nextPort++ % LANE_PORTS);
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

/** Runs one command to its end. */
export function run(
  args: readonly string[],
  options: { env?: NodeJS.ProcessEnv; cwd?: string } = {},
): Promise<Ended> {
  const child = spawn(packagedNode ?? process.execPath, [bin, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, ...compileCache, ...options.env },
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  return ended(child);
}

/** Collects what a process says until it ends. */
export function ended(child: ChildProcess): Promise<Ended> {
  let stdout = "";
  let stderr = "";
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  return new Promise((resolve) => {
    child.once("close", (code, signal) => resolve({ code, signal, stdout, stderr }));
  });
}

interface Proc {
  readonly child: ChildProcess;
  readonly ended: Promise<Ended>;
}

/** A cluster of real processes on loopback, in a directory of its own. Its nodes never run as root. */
export class TestCluster {
  private readonly running = new Map<string, Proc>();
  /** Also those whose name a later start has taken. */
  private readonly started: Proc[] = [];
  private isDestroyed = false;
  /** Nodes that run another program than this one, and its directory. */
  readonly programs = new Map<string, string>();
  /** What a node's process is told besides, from its next start on. */
  readonly environment = new Map<string, NodeJS.ProcessEnv>();

  private constructor(
    readonly folder: string,
    readonly nodes: readonly LocalNode[],
    private readonly options: Readonly<Record<string, number>>,
  ) {}

  /** Makes directory and configuration; starts nothing. */
  static async create(count = 3, options: Readonly<Record<string, number>> = {}): Promise<TestCluster> {
    const directory = serviceDirectory("holdfast-it-");
    const ports = await freePorts(2 * count);
    const nodes = Array.from({ length: count }, (_, i): LocalNode => {
      const name = `n${i + 1}`;
      const data = join(directory, name);
      return {
        name,
        raftId: i + 1,
        grpc: `127.0.0.1:${ports[i]}`,
        http: `127.0.0.1:${ports[count + i]}`,
        data,
        config: join(data, "node.yaml"),
      };
    });
    const share = join(directory, "share");
    mkdirSync(share);
    for (const node of nodes) {
      mkdirSync(node.data);
      writeFileSync(node.config, localConfig(node, nodes, share, options));
    }
    return new TestCluster(directory, nodes, options);
  }

  /** Creates and starts a cluster and waits until every node is ready. */
  static async start(count = 3, options: Readonly<Record<string, number>> = {}): Promise<TestCluster> {
    const cluster = await TestCluster.create(count, options);
    try {
      cluster.startAll();
      await cluster.untilReady();
      return cluster;
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
  }

  get share(): string {
    return join(this.folder, "share");
  }

  get endpoints(): string {
    return this.nodes.map((node) => node.grpc).join(",");
  }

  node(name: string): LocalNode {
    const node = this.nodes.find((each) => each.name === name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  startAll(): void {
    for (const node of this.nodes) this.startNode(node.name);
  }

  startNode(name: string, ...more: string[]): Proc {
    // A test that ran out of time goes on after its cluster has gone: nobody would end this node.
    if (this.isDestroyed) throw new Error(`${name} cannot start: its cluster was destroyed`);
    const args = [this.commandOf(name), "node", ...withDefaults(["--config", this.node(name).config], more)];
    // Tests that are root write configurations and mount disks before a start. What running nodes use is left alone.
    const isFirst = !this.nodes.some((node) => this.isRunning(node.name));
    giveToService(isFirst ? this.folder : this.node(name).data);
    const [ownNode, paths] = serviceNode(args);
    // An earlier release, and what a test preloads, were written for the Node.js of the tests.
    const isPlain = !this.programs.has(name) && !this.environment.has(name);
    const child = spawn(isPlain ? (packagedNode ?? ownNode) : ownNode, paths, {
      ...serviceUser,
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...compileCache, UV_THREADPOOL_SIZE: "8", ...this.environment.get(name) },
    });
    const proc = { child, ended: ended(child) };
    this.running.set(name, proc);
    this.started.push(proc);
    return proc;
  }

  /** Another program may lie in root's home, so the service user gets a copy. */
  private commandOf(name: string): string {
    const program = this.programs.get(name);
    if (program === undefined) return bin;
    if (!isRoot) return join(program, "bin", "holdfast.js");
    const copy = join(this.folder, basename(program));
    if (!existsSync(copy)) {
      cpSync(program, copy, { recursive: true, verbatimSymlinks: true });
      giveToService(copy);
    }
    return join(copy, "bin", "holdfast.js");
  }

  pid(name: string): number {
    const pid = this.running.get(name)?.child.pid;
    if (pid === undefined) throw new Error(`${name} does not run`);
    return pid;
  }

  /** Ends a node and waits until it is gone. */
  async kill(name: string, signal: NodeJS.Signals = "SIGKILL"): Promise<Ended> {
    const proc = this.running.get(name);
    if (proc === undefined) throw new Error(`${name} does not run`);
    proc.child.kill(signal);
    const result = await proc.ended;
    this.running.delete(name);
    return result;
  }

  signal(name: string, signal: NodeJS.Signals): void {
    this.running.get(name)?.child.kill(signal);
  }

  /** True while the process that was started last under this name has not ended. */
  isRunning(name: string): boolean {
    const child = this.running.get(name)?.child;
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  async untilReady(
    names: readonly string[] = this.nodes.map((node) => node.name),
    withinMs = 90_000,
  ): Promise<void> {
    await Promise.all(
      names.map((name) =>
        until(
          `${name} is ready`,
          withinMs,
          async () => {
            const early = this.running.get(name)?.child.exitCode;
            if (early !== null && early !== undefined) {
              throw new Error(
                `${name} ended with ${early}: ${(await this.running.get(name)?.ended)?.stderr}`,
              );
            }
            const response = await fetch(
              `http://${this.node(name).http}/readyz?verbose&exclude=not-cordoned`,
            );
            // At the deadline this is what the failure tells.
            if (!response.ok) throw new Error(await response.text());
            return true;
          },
          START_POLL_MS,
        ),
      ),
    );
  }

  /** Runs a CLI command against this cluster. */
  cli(...args: string[]): Promise<Ended> {
    return run(withDefaults(["--endpoints", this.endpoints, ...TIMEOUT_FLAGS], args));
  }

  /** Waits until `status` exits with 0. The failure tells what it printed last, and how each node that is gone has ended. */
  async untilHealthy(): Promise<void> {
    await until("status finds the cluster healthy", STATE_WITHIN_MS, async () => {
      const { code, stdout, stderr } = await this.cli("status");
      if (code === 0) return true;
      const lines = [stdout + stderr];
      for (const [name, proc] of this.running)
        if (!this.isRunning(name)) lines.push(`${name} has ended: ${JSON.stringify(await proc.ended)}`);
      throw new Error(lines.join("\n"));
    });
  }

  /** The term, and which incarnation of each node is up. */
  private async standing(): Promise<string> {
    const addresses = this.nodes.filter(({ name }) => this.isRunning(name)).map(({ grpc }) => grpc);
    return until("the nodes say how things stand", STATE_WITHIN_MS, async () => {
      const { nodes } = await askAny({ endpoints: addresses, timeoutMs: 5_000 }, "ListNodes", {});
      const responses = await askEach({ endpoints: addresses, timeoutMs: 5_000 }, "GetStatus", {});
      const terms = responses.map((response) => ("value" in response ? Number(response.value.term) : 0));
      const own = (nodes ?? []).filter(({ foreign }) => foreign !== true);
      const up = own.map(({ name, incarnation, status }) => [name, incarnation, status]);
      return JSON.stringify([Math.max(...terms), up]);
    });
  }

  /** See `undisturbed` in stalls.ts. */
  undisturbed<T>(attempt: () => Promise<T>): Promise<T> {
    const metrics = () => metricsOf(this.nodes.filter(({ name }) => this.isRunning(name)));
    return undisturbed({ standing: () => this.standing(), metrics }, attempt);
  }

  /** The items of a list command. */
  async items<T = Record<string, unknown>>(...args: string[]): Promise<T[]> {
    const result = await this.cli(...args, "-o", "json");
    if (result.stdout === "") throw new Error(`${args.join(" ")}: ${result.stderr}`);
    return (JSON.parse(result.stdout) as { items: T[] }).items;
  }

  /** Name of the node that leads, as the nodes that run see it. */
  leader(): Promise<string> {
    return until("there is a leader", STATE_WITHIN_MS, async () => {
      const rows = await this.items<{ node: string; role: string }>("status");
      return rows.find((row) => row.role === "leader")?.node;
    });
  }

  log(name: string): string {
    return readFileSync(join(this.node(name).data, "log"), "utf8");
  }

  /** Stops what runs, in order, and removes the directory. */
  async destroy(): Promise<void> {
    this.isDestroyed = true;
    for (const proc of this.started.splice(0)) {
      proc.child.kill("SIGCONT");
      proc.child.kill("SIGKILL");
      await proc.ended;
    }
    this.running.clear();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
