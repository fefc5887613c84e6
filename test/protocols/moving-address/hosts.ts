import { type ChildProcess, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { VIRTUAL_IP } from "../../lab/addresses.js";
import { Lab, type LabOptions, missing as missingForLab, PASSWORD } from "../../lab/lab.js";
import type { LabNode } from "../../lab/node.js";
import { until } from "../../until.js";

const LAB: LabOptions = { storage: "local", virtualIp: true };
const CLIENT = "test/protocols/moving-address/client.py";
/** Debian's own, which has Debian's packages. */
const PYTHON = "/usr/bin/python3";
const WITHIN_MS = 60_000;

/** How a node is lost to its clients. */
export type Loss = "kill -9" | "SIGSTOP" | "cable pulled";

/** Why this cannot run here; null if it can. */
export function missing(): string | null {
  const why = missingForLab(LAB);
  if (why !== null) return why;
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

/** The lab with its virtual IP, and impacket as the client. */
export class MovingAddress {
  private constructor(readonly lab: Lab) {}

  static async start(): Promise<MovingAddress> {
    return new MovingAddress(await Lab.start(LAB));
  }

  /** Waits until all nodes are ready; returns the one that has the virtual IP. */
  async untilWell(): Promise<LabNode> {
    await this.lab.untilReady();
    return until("one host has the virtual IP", WITHIN_MS, () => this.lab.virtualIpOwner());
  }

  /** A client that holds a file and writes; or one that wants its lock, at a node's own address. */
  client(file: string, role: "hold" | "rival", address: string = VIRTUAL_IP): SmbClient {
    const { client, network } = this.lab;
    const command = [PYTHON, join(network.checkout, CLIENT), address, PASSWORD, file, role];
    return new SmbClient(client.spawn(command, { stdio: ["pipe", "pipe", "inherit"] }), file);
  }

  async lose(node: LabNode, how: Loss): Promise<void> {
    if (how === "cable pulled") await node.host.cable("down");
    else if (how === "SIGSTOP") node.process?.kill("SIGSTOP");
    else await node.kill();
  }

  async restore(node: LabNode, how: Loss): Promise<void> {
    if (how === "cable pulled") await node.host.cable("up");
    else if (how === "SIGSTOP") node.process?.kill("SIGCONT");
    else node.start();
  }

  /** What the share holds, past the front end. */
  read(file: string): string {
    return readFileSync(this.lab.nodes[0].host.path(join(this.lab.mountPoint, "demo", file)), "latin1");
  }

  close(): Promise<void> {
    return this.lab.close();
  }
}
