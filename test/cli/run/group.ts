/** Servers of `holdfast run` as processes on loopback, for tests and for the benchmark. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { connectKeys, type ResumeKeys } from "../../../src/client/index.js";
import { allPids, isRunning, type ProcessId, processOf } from "../../../src/watchdog/processes.js";
import { bin, freePorts } from "../../integration/cluster.js";
import { until } from "../../until.js";

export const WITHIN_MS = 60_000;
export const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
/** The app's shell command for `witness-app.ts`. */
export const WITNESS = `'${process.execPath}' '${beside("witness-app.js")}' .`;

export function isStopped({ pid }: ProcessId): boolean {
  try {
    return /\) T /.test(readFileSync(`/proc/${pid}/stat`, "latin1"));
  } catch {
    return false;
  }
}

/** It can run its own code. A frozen process that is killed wakes up, but only to exit. */
export function isAtWork({ pid, started }: ProcessId): boolean {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "latin1");
    const pending = BigInt(`0x${/^ShdPnd:\s*(\w+)/m.exec(status)?.[1]}`);
    const isKilled = (pending >> BigInt(constants.signals.SIGKILL - 1)) % 2n === 1n;
    return !isKilled && !/^State:\s*T/m.test(status) && isRunning({ pid, started });
  } catch {
    return false;
  }
}

export class RunServer {
  /** What the command and the app have printed since the last start. */
  output = "";
  #child: ChildProcess | undefined;
  /** Every process of the app that was ever seen. */
  readonly apps = new Map<number, ProcessId>();

  constructor(
    private readonly group: RunGroup,
    readonly name: string,
    readonly port: number,
  ) {}

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  get cutFile(): string {
    return join(this.group.directory, `${this.name}.cut`);
  }

  /** The app's first process, if it runs as this command's child. */
  get app(): ProcessId | null {
    const file = join(this.group.directory, `${this.name}.pid`);
    const app = existsSync(file) ? processOf(Number(readFileSync(file, "utf8"))) : null;
    if (app === null || !this.isRunning || app.parent !== this.pid) return null;
    this.apps.set(app.pid, app);
    return app;
  }

  spawn(more: readonly string[] = []): void {
    const { endpoints, name, flags, command, directory, canBeCut } = this.group.plan;
    const own = [
      "--group",
      name,
      "--name",
      this.name,
      "--listen",
      `127.0.0.1:${this.port}`,
      ...flags,
      ...more,
    ];
    const app = ["sh", "-c", `echo $$ >$HOLDFAST_SERVER.pid; exec ${command}`];
    const node = canBeCut ? ["--import", beside("cut-off.js")] : [];
    this.output = "";
    this.#child = spawn(
      process.env["HOLDFAST_TEST_NODE"] ?? process.execPath,
      [...node, bin, "run", "--endpoints", endpoints, ...own, "--", ...app],
      {
        cwd: directory,
        env: { ...process.env, CUT_FILE: this.cutFile },
        stdio: ["ignore", "pipe", "pipe"],
      },
    );
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.setEncoding("utf8").on("data", (text: string) => (this.output += text));
  }

  async start(more: readonly string[] = []): Promise<void> {
    this.spawn(more);
    await this.says(/takes requests at/);
  }

  async says(pattern: RegExp): Promise<void> {
    await until(
      `${this.name} says ${String(pattern)}`,
      WITHIN_MS,
      () => pattern.test(this.output) || assert.fail(this.output),
    );
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name);
  }

  signalApp(name: NodeJS.Signals): void {
    process.kill((this.app ?? assert.fail(`${this.name} has no app: ${this.output}`)).pid, name);
  }

  /** The guard leaves the command's tree of processes, and is known by the command's pid and start in its environment. */
  guard(): Promise<ProcessId> {
    const origin = `"pid":${this.pid},.*"started":${processOf(this.pid)?.started}\\}`;
    const isGuard = (pid: number) => {
      try {
        const read = (file: string) => readFileSync(`/proc/${pid}/${file}`, "latin1");
        return (
          read("cmdline").includes("guard-main") &&
          new RegExp(`HOLDFAST_LAUNCH=[^\\0]*${origin}`).test(read("environ"))
        );
      } catch {
        return false;
      }
    };
    return until("the guard runs", WITHIN_MS, () => allPids().filter(isGuard).map(processOf)[0]);
  }

  /** Resolves with the exit code. */
  async ended(): Promise<number | null> {
    if (this.isRunning) await once(this.#child as ChildProcess, "exit");
    return this.#child?.exitCode ?? null;
  }

  /** Only the guard ends the app then, so a fault of that fails the test. */
  async kill(): Promise<void> {
    void this.app;
    this.signal("SIGKILL");
    await this.ended();
    await until(
      `the app of ${this.name} has ended`,
      WITHIN_MS,
      () => ![...this.apps.values()].some(isRunning),
    );
  }
}

export interface GroupPlan {
  readonly endpoints: string;
  readonly name: string;
  readonly flags: readonly string[];
  /** The app, as a line for the shell. It runs in the group's directory. */
  readonly command: string;
  /** Its servers load `cut-off.ts`. */
  readonly canBeCut?: boolean;
}

export class RunGroup {
  readonly servers: RunServer[] = [];
  readonly directory = mkdtempSync(join(tmpdir(), "holdfast-run-"));
  readonly plan: GroupPlan & { readonly directory: string };
  readonly #reader: ResumeKeys;

  private constructor(plan: GroupPlan) {
    this.plan = { ...plan, directory: this.directory };
    this.#reader = connectKeys({ nodes: plan.endpoints.split(","), server: "reader", group: plan.name });
  }

  /** Starts nothing. */
  static async create(plan: GroupPlan, size = 2): Promise<RunGroup> {
    const group = new RunGroup(plan);
    for (const [i, port] of (await freePorts(size)).entries())
      group.servers.push(new RunServer(group, `${plan.name}-${i + 1}`, port));
    return group;
  }

  get pair(): [RunServer, RunServer] {
    return this.servers as [RunServer, RunServer];
  }

  /** Starts those that do not run, as a service manager would. */
  async start(): Promise<void> {
    await Promise.all(this.servers.filter(({ isRunning }) => !isRunning).map((server) => server.start()));
  }

  async ownerOf(id: string): Promise<RunServer | undefined> {
    const record = await this.#reader.get(`${this.plan.name}/${id}`);
    return this.servers.find(({ name }) => name === record?.owner);
  }

  peerOf(server: RunServer): RunServer {
    return this.servers.find((each) => each !== server) as RunServer;
  }

  async close(): Promise<void> {
    this.#reader.close();
    await Promise.all(this.servers.map((server) => server.kill()));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
