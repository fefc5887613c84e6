import type { ChildProcess } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import type { StoreKind } from "../../src/storage/index.js";
import type { Host } from "../lab/host.js";
import { Lab } from "../lab/lab.js";
import { heal, partition } from "../lab/links.js";
import { NODE_NAMES } from "../lab/addresses.js";
import type { LabNode } from "../lab/node.js";
import { end } from "../lab/processes.js";
import { giveToService, serviceDirectory } from "../service-user.js";
import { createDisk, type TestDisk } from "./disks.js";
import { fenceConfig, type FenceKind, type Stop } from "./fences.js";
import type { NodeRow } from "./records.js";

/** One of the three lasting nodes, with a disk of its own. */
export interface ChaosNode extends ChaosProcess {
  readonly disk: TestDisk;
}

/** A node's host and its process. */
export interface ChaosProcess {
  readonly name: string;
  readonly host: Host;
  readonly inLab: LabNode;
  process: ChildProcess | null;
  /** How often it ended by itself, with which code: anything but what a fault explains is a finding. */
  readonly exits: { readonly code: number | null; readonly signal: string | null; readonly atMs: number }[];
  /** Set while a node that the fence has killed waits to be started again. */
  revival: NodeJS.Timeout | null;
}

/** As long as systemd waits by default before it starts again what was killed. */
const REVIVAL_MS = 100;

/** The lab, with a small disk for each node and one for the share, and a service manager for fenced nodes. */
export class ChaosCluster {
  /** What a fault saw that must not be: each is a violation. */
  readonly findings: string[] = [];
  /** Every stop of a node, for who asks whether it may have left a write behind. */
  readonly stops: Stop[] = [];
  /** How often the fence command has killed a node. */
  fenced = 0;
  /** Nodes that have joined for a while. Each has a new name and Raft id. */
  private readonly added: ChaosProcess[] = [];

  private constructor(
    /** Holds the disks. */
    readonly folder: string,
    readonly lab: Lab,
    readonly nodes: readonly ChaosNode[],
    readonly share: TestDisk,
  ) {}

  /** Makes the hosts and disks; nothing runs yet. Needs root. */
  static async create(fence: FenceKind, stores: ReadonlyMap<string, StoreKind>): Promise<ChaosCluster> {
    const dir = serviceDirectory("holdfast-chaos-");
    // Before the hosts boot: they see the mounts that the machine has then.
    const share = await createDisk(dir, "share", 1024);
    const disks: TestDisk[] = [];
    for (const name of NODE_NAMES) disks.push(await createDisk(dir, name, 512));
    const lab = await Lab.create({
      storage: "local",
      shares: [{ name: "demo", path: share.mountPoint }],
      dataDirectory: (name) => join(dir, name, "data"),
      config: ({ name }, { directory, network }) => ({
        fence: fenceConfig(fence, directory, network.checkout),
        store: stores.get(name),
      }),
    });
    const nodes = lab.nodes.map((inLab, i): ChaosNode => {
      const { name, host } = inLab;
      return { name, host, inLab, disk: disks[i] as TestDisk, process: null, exits: [], revival: null };
    });
    const cluster = new ChaosCluster(dir, lab, nodes, share);
    for (const node of nodes) cluster.#prepareFence(node);
    return cluster;
  }

  #prepareFence(node: ChaosProcess): void {
    const { fenced } = this.#files(node);
    writeFileSync(fenced, "");
    giveToService(fenced);
  }

  /** Makes the host and the configuration of a node that is to join. */
  async addHost(): Promise<{ node: ChaosProcess; raftId: number }> {
    const raftId = this.nodes.length + this.added.length + 1;
    const name = `n${raftId}`;
    const inLab = await this.lab.addNode(name, `10.77.0.${100 + raftId}`, join(this.folder, name));
    const model = parse(readFileSync(this.lab.nodes[0].configFile, "utf8")) as {
      cluster: { members: object[] };
    };
    const { grpc, http, data } = inLab;
    const members = [...model.cluster.members, { name, raftId, grpc, http }];
    const cluster = { ...model.cluster, members, join: true };
    writeFileSync(inLab.configFile, stringify({ ...model, name, data, cluster, listen: { grpc, http } }));
    const node = { name, host: inLab.host, inLab, process: null, exits: [], revival: null };
    this.added.push(node);
    this.#prepareFence(node);
    return { node, raftId };
  }

  get endpoints(): string[] {
    return this.lab.endpoints;
  }

  node(name: string): ChaosNode {
    const found = this.nodes.find((node) => node.name === name);
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  /** Starts a node's process in its host, unless it runs. `environment` for a clock of its own. */
  start(node: ChaosProcess, environment: Readonly<Record<string, string>> = {}): void {
    this.#stayDown(node);
    if (node.process !== null) return;
    node.inLab.environment = environment;
    const child = node.inLab.start();
    const { pid } = this.#files(node);
    // The fence command sees the pids of the lab's namespace.
    const pidInLab = /^NSpid:.*?(\d+)$/m.exec(readFileSync(`/proc/${child.pid}/status`, "utf8"))?.[1] ?? "";
    writeFileSync(pid, pidInLab);
    child.once("exit", (code, signal) => {
      rmSync(pid, { force: true });
      node.exits.push({ code, signal, atMs: performance.now() });
      node.process = null;
      if (signal !== "SIGKILL" || !this.#wasFenced(node, pidInLab)) return;
      this.fenced += 1;
      // As a service manager would. Whoever wants it down, or starts it himself, says so.
      node.revival = setTimeout(() => this.start(node, environment), REVIVAL_MS);
    });
    node.process = child;
  }

  /** Ends the watchdog of a node: nobody reports the node's end then, until it is started again. */
  endWatchdog(node: ChaosProcess): Promise<void> {
    return end(node.inLab.watchdog, "SIGKILL");
  }

  /** What the fence command and the harness know of each other by (kill-node.sh). */
  #files(node: ChaosProcess): { pid: string; fenced: string } {
    const base = join(this.lab.directory, node.name);
    return { pid: `${base}.pid`, fenced: `${base}.fenced` };
  }

  #wasFenced(node: ChaosProcess, pid: string): boolean {
    return readFileSync(this.#files(node).fenced, "utf8").trim() === pid;
  }

  #stayDown(node: ChaosProcess): void {
    if (node.revival !== null) clearTimeout(node.revival);
    node.revival = null;
  }

  signal(node: ChaosNode, signal: NodeJS.Signals): void {
    node.process?.kill(signal);
  }

  /** Ends a process and waits until it is gone. */
  async end(node: ChaosProcess, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    await end(node.inLab.process, signal);
    this.#stayDown(node);
  }

  /** The words that run a script of this directory on a host. */
  #script(name: string): string[] {
    const { node, checkout } = this.lab.network;
    return [node, "--enable-source-maps", join(checkout, "dist", "test", "chaos", name)];
  }

  /** Runs a script of this directory on the client host. */
  spawnClient(script: string, args: readonly string[]): ChildProcess {
    return this.lab.client.spawn([...this.#script(script), ...args], { stdio: ["pipe", "pipe", "inherit"] });
  }

  /** Every node that answers, asked from the client host. */
  async probe(): Promise<NodeRow[]> {
    try {
      const command = [...this.#script("probe.js"), ...this.endpoints];
      return JSON.parse(await this.lab.client.must(command, { timeoutMs: 15_000 })) as NodeRow[];
    } catch {
      return [];
    }
  }

  /** Who leads, as the nodes that answer say: the one of the highest term; null while nobody does. */
  async leader(): Promise<NodeRow | null> {
    const leaders = (await this.probe()).filter((row) => row.role === "leader");
    return leaders.sort((a, b) => b.term - a.term)[0] ?? null;
  }

  /** Cuts a node off from all others, or heals it. */
  async isolate(node: ChaosNode, direction: "both" | "outgoing" | "incoming", cut: boolean): Promise<void> {
    const others = [...this.nodes.filter((each) => each !== node).map(({ host }) => host), this.lab.client];
    const change = cut ? partition : heal;
    for (const other of others) {
      if (direction !== "incoming") await change(node.host, other);
      if (direction !== "outgoing") await change(other, node.host);
    }
  }

  /** Cuts only the clients off from a node: its peers still see it. */
  blackholeForClients(node: ChaosNode, cut: boolean): Promise<void> {
    return (cut ? partition : heal)(this.lab.client, node.host);
  }

  /** Ends everything and removes hosts, disks and files. */
  async close(keepFiles: boolean): Promise<void> {
    await this.share.thaw();
    for (const node of this.nodes) await node.disk.thaw();
    for (const node of [...this.nodes, ...this.added]) {
      await this.endWatchdog(node);
      await this.end(node, "SIGKILL");
    }
    await this.lab.close(keepFiles);
    if (keepFiles) return;
    for (const node of this.nodes) await node.disk.close();
    await this.share.close();
    await rm(this.folder, { recursive: true, force: true });
  }
}
