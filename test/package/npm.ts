import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { isFree } from "../../src/cli/free-port.js";
import { ended, type Ended, freePorts } from "../integration/cluster.js";
import { giveToService, serviceDirectory, serviceNode, serviceUser } from "../service-user.js";

export const root = fileURLToPath(new URL("../../..", import.meta.url));

/** What a user's shell has: nothing of the npm that may have started these tests. */
const environment = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|INIT_CWD)/i.test(name))),
  PATH: `${dirname(process.execPath)}${delimiter}${process.env["PATH"]}`,
};

/** Runs a program in a directory to its end. */
export function runIn(directory: string, command: string, ...args: string[]): Promise<Ended> {
  return ended(spawn(command, args, { cwd: directory, stdio: ["ignore", "pipe", "pipe"], env: environment }));
}

/** The same, for what has to succeed; answers what it says on stdout. */
export async function succeed(directory: string, command: string, ...args: string[]): Promise<string> {
  const { code, signal, stdout, stderr } = await runIn(directory, command, ...args);
  if (code === 0) return stdout;
  throw new Error(`${command} ${args.join(" ")}: ${signal ?? `exit code ${code}`}\n${stdout}${stderr}`);
}

/** Ends the tests of a suite, loudly, where the npm registry cannot be reached. */
export async function needRegistry(suite: Mocha.Context): Promise<void> {
  const quick = ["--fetch-retries=1", "--fetch-retry-mintimeout=1000", "--fetch-timeout=20000"];
  const response = await runIn(tmpdir(), "npm", "view", "typescript", "name", ...quick);
  if (response.code === 0) return;
  const [why] = response.stderr.split("\n");
  console.log(`\nSKIPPED, the npm registry cannot be reached: ${suite.test?.parent?.title} (${why})`);
  suite.skip();
}

/** The newest major version when this was written. */
export const NEWEST_NODE = "26";

/** Installs this version of Node.js from the registry into an empty directory, and returns the program. */
export async function installNode(directory: string, version: string): Promise<string> {
  const name = `node-linux-${process.arch}`;
  writeFileSync(join(directory, "package.json"), "{}");
  await succeed(directory, "npm", "install", "--ignore-scripts", "--no-audit", `${name}@${version}`);
  return join(directory, "node_modules", name, "bin", "node");
}

export function newDirectory(): string {
  return serviceDirectory("holdfast-package-");
}

/** A repository with the files of this checkout as they are now, committed or not, and nothing that was installed or built. */
export async function freshClone(directory: string): Promise<string> {
  const clone = join(directory, "clone");
  const listed = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const files = spawnSync("git", listed, { cwd: root, encoding: "utf8" }).stdout.split("\0");
  for (const file of new Set(files.filter((name) => name !== ""))) {
    mkdirSync(dirname(join(clone, file)), { recursive: true });
    copyFileSync(join(root, file), join(clone, file));
  }
  const as = ["-c", "user.name=test", "-c", "user.email=test@localhost"];
  await succeed(clone, "git", "init", "--quiet");
  await succeed(clone, "git", "add", "--all");
  await succeed(clone, "git", ...as, "commit", "--quiet", "--message", "All files");
  return clone;
}

/** For `holdfast up`: its three ports in a row, and those 100 above, were free a moment ago. */
export async function freeBasePort(): Promise<number> {
  for (;;) {
    const [base = 0] = await freePorts(1);
    const others = await Promise.all([1, 2, 100, 101, 102].map((offset) => isFree(base + offset)));
    if (others.every(Boolean)) return base;
  }
}

/** `holdfast up` as a process of its own. The service user runs it, and is given `directory`. */
export class Up {
  output = "";
  private readonly ended: Promise<Ended>;
  private readonly child;

  constructor(directory: string, command: string, args: readonly string[]) {
    giveToService(directory);
    const [node, readableArgs] = serviceNode(args);
    const env = { ...environment, PATH: `${dirname(node)}${delimiter}${environment.PATH}` };
    this.child = spawn(command, readableArgs, {
      ...serviceUser,
      cwd: directory,
      stdio: ["ignore", "pipe", "pipe"],
      env,
    });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream.on("data", (text: Buffer) => (this.output += String(text)));
    this.ended = ended(this.child);
  }

  /** Resolves once it has shown its nodes and said what to try. */
  async untilReady(): Promise<void> {
    const early = this.ended.then(({ code }) => {
      throw new Error(`holdfast up ended with exit code ${code}:\n${this.output}`);
    });
    const ready = new Promise<void>((resolve) => {
      const look = () => {
        if (this.output.includes("Ctrl-C stops the cluster")) resolve();
      };
      this.child.stdout.on("data", look);
      look();
    });
    await Promise.race([ready, early]);
  }

  /** Its nodes end with it, in order. */
  async stop(): Promise<Ended> {
    this.child.kill("SIGTERM");
    return this.ended;
  }
}
