import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { stringify } from "yaml";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { DEMO_PASSWORD_FILE, DEMO_USER, USERS_FILE } from "./demo-user.js";
import { askHttp, localConfig, type LocalNode, type LocalShare } from "./local-cluster.js";
import { usageError } from "./usage-error.js";

/** Beside the directories of the nodes: the ports under which they served first. */
const BASE_PORT_FILE = "base-port";
const SHARE = "share";
/** Shares that are added while the cluster runs are below it. */
const SHARE_ROOT = "shares";
/** How many foreign files are named. */
const NAMED = 3;

/** Makes the directory of `holdfast up` with a configuration for each node; throws where it is not ours to use. */
export function prepareDirectory(
  data: string,
  basePort: number,
  nodes: readonly LocalNode[],
  shares: readonly LocalShare[] = [],
): void {
  rejectOtherPorts(data, basePort);
  rejectStrangers(data, nodes);
  try {
    for (const name of [SHARE, SHARE_ROOT]) mkdirSync(join(data, name), { recursive: true });
    // What a cluster writes for a trial has no place in a repository around it.
    if (!existsSync(join(data, ".gitignore"))) writeFileSync(join(data, ".gitignore"), "*\n");
    for (const node of nodes) {
      mkdirSync(node.data, { recursive: true });
      const config = localConfig(
        node,
        nodes,
        shares.length > 0 ? shares : join(data, SHARE),
        {},
        join(data, USERS_FILE),
        DEMO_USER,
      );
      writeFileSync(
        node.config,
        config +
          stringify({ shareRoots: [join(data, SHARE_ROOT)], audit: { file: join(node.data, "audit") } }),
      );
    }
  } catch (error) {
    throw new HoldfastError(
      ErrorCode.STORAGE_FAILED,
      `data directory ${data} cannot be written: ${(error as Error).message}`,
      { next: "choose another with --data DIRECTORY" },
    );
  }
}

/**
 * Members find each other by the addresses that the cluster has stored, so under other ports they never would. What never
 * served has stored none: after a port that was taken another one may be tried.
 */
function rejectOtherPorts(data: string, basePort: number): void {
  let former: string;
  try {
    former = readFileSync(join(data, BASE_PORT_FILE), "utf8").trim();
  } catch {
    return;
  }
  if (former === String(basePort)) return;
  throw usageError(
    `data directory ${shown(data)} belongs to a cluster that was created with --base-port ${former}, not ${basePort}`,
    `start it with ${former} (make up: BASE_PORT=${former}), or choose another directory with --data`,
  );
}

export function noteBasePort(data: string, basePort: number): void {
  try {
    writeFileSync(join(data, BASE_PORT_FILE), `${basePort}\n`);
  } catch {
    // Only the later rejection is lost; the nodes serve.
  }
}

/** Many projects have a directory `data` of their own, which is no place for ours. Hidden files, as `.gitkeep`, do not count. */
function rejectStrangers(data: string, nodes: readonly LocalNode[]): void {
  if (!existsSync(data) || nodes.some((node) => existsSync(node.config))) return;
  const ours = new Set([
    SHARE,
    SHARE_ROOT,
    USERS_FILE,
    DEMO_PASSWORD_FILE,
    ...nodes.map((node) => node.name),
  ]);
  const strangers = readdirSync(data).filter((name) => !name.startsWith(".") && !ours.has(name));
  if (strangers.length === 0) return;
  const some = strangers.slice(0, NAMED).join(", ") + (strangers.length > NAMED ? ", ..." : "");
  throw usageError(
    `directory ${shown(data)} holds files that are not Holdfast's: ${some}`,
    "choose another with --data DIRECTORY",
  );
}

/** Those of the nodes that serve already, from these very directories. */
export async function runningNodes(nodes: readonly LocalNode[]): Promise<LocalNode[]> {
  // After a crash the pid in the file may be another program's by now: the port tells.
  const running = await Promise.all(nodes.map(async (node) => isAlive(node) && askHttp(node, "livez")));
  return nodes.filter((_, i) => running[i]);
}

function isAlive(node: LocalNode): boolean {
  try {
    return process.kill(Number(readFileSync(join(node.data, "pid"), "utf8")), 0);
  } catch (error) {
    // A process of another user is alive, too.
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

/** A path as it is written in the present directory. */
export function shown(path: string): string {
  const short = relative(process.cwd(), path);
  return short === "" || short.startsWith("..") ? path : short;
}
