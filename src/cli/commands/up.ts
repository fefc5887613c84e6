import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseAddress } from "../../wire/address.js";
import { NODE_EXIT } from "../../runtime/exit-codes.js";
import { packagePath } from "../../runtime/package-path.js";
import { findContextFile } from "../context-file.js";
import { DEFAULT_ENDPOINTS, usageError, type CliContext } from "../context.js";
import { DEMO_PASSWORD_FILE, DEMO_USER, demoPassword } from "../demo-user.js";
import { mountCommands, nfsMountCommand } from "../deploy/mount-commands.js";
import { noteCluster, ownShares } from "../deploy/own-shares.js";
import { EXIT } from "../exit-codes.js";
import { CONSOLE_OFFSET, localNodes, type LocalNode, type LocalShare, NFS_OFFSET } from "../local-cluster.js";
import { noteBasePort, prepareDirectory, runningNodes, shown } from "../local-directory.js";
import { requireNodeParts } from "../node-parts.js";
import { attachWatchdog, NodeProcess, READY_WITHIN_MS } from "../node-process.js";
import { quoted } from "../../wire/shell.js";
import { status } from "./status.js";

/** The Debian package has its own `node`, and no npx. */
const COMMAND = existsSync(packagePath("node")) ? "holdfast" : "npx holdfast";

const NODES = 3;

/** Options of `holdfast up`. */
export interface UpOptions {
  readonly basePort: number;
  readonly data: string;
  readonly restart: boolean;
  /** `NAME=DIR` or `DIR`. Without any, the share `demo` in the data directory is served. */
  readonly shares?: readonly string[];
  /** Serves directories that another cluster has marked as its own. */
  readonly adopt?: boolean;
  /** Exports the shares over NFS to loopback, as the demo user. */
  readonly nfs?: boolean;
}

const RESTART_AFTER_MS = 2_000;

/** `holdfast up`: three nodes on loopback as children of this process; Ctrl-C stops them in order. */
export async function up(context: CliContext, options: UpOptions): Promise<number> {
  const lastPort = options.basePort + (options.nfs ? NFS_OFFSET : CONSOLE_OFFSET) + NODES - 1;
  if (lastPort > 65_535 || options.basePort < 1) {
    throw usageError(
      `--base-port ${options.basePort}: ports up to ${lastPort} are needed`,
      "choose one from 1024 to 65000",
    );
  }
  const data = resolve(options.data);
  const nodes = localNodes(data, options.basePort, NODES, options.nfs);
  requireNodeParts();
  const running = await runningNodes(nodes);
  if (running.length > 0) {
    const names = running.map((node) => node.name).join(", ");
    context.say(`this cluster is already running (${names}), data in ${shown(data)}. Next: holdfast status`);
    return NODE_EXIT.addressInUse;
  }
  const nodeData = nodes[0]?.data ?? data;
  const shares = await ownShares(context, options.shares ?? [], { data, nodeData, adopt: options.adopt });
  prepareDirectory(data, options.basePort, nodes, shares);
  const password = await demoPassword(data);
  const started: NodeProcess[] = [];
  let stopping = false;
  let wake = (): void => {};
  const asked = new Promise<"stop">((done) => {
    wake = () => done("stop");
  });
  const onSignal = () => {
    if (stopping) {
      for (const each of started) each.kill("SIGKILL");
      process.exit(130);
    }
    stopping = true;
    wake();
  };
  process.on("SIGINT", onSignal);
  process.on("SIGTERM", onSignal);
  process.on("SIGHUP", onSignal);
  context.say(`starting ${nodes.map((node) => node.name).join(", ")}, data in ${shown(data)}`);
  // This process is the watchdog of its nodes: it learns of their end from the kernel.
  const watchdogs = await Promise.all(nodes.map((node) => attachWatchdog(context, node)));
  for (const node of nodes) started.push(start(context, node));
  try {
    const outcome = await Promise.race([asked, ready(started)]);
    if (outcome !== "stop") {
      if (outcome !== null) {
        if (outcome === EXIT.unavailable)
          context.say(
            `the nodes do not serve ${READY_WITHIN_MS / 1000} s after their start. Next: look at what they print above`,
          );
        await stopAll(context, started);
        return outcome;
      }
      noteBasePort(data, options.basePort);
      const local: CliContext = { ...context, endpoints: nodes.map((node) => node.grpc), output: "table" };
      if (shares.length > 0) await noteCluster(local, nodeData);
      await welcome(local, nodes, shares, userLine(data, password));
      watch(context, started, options, () => stopping);
      const last = await Promise.race([asked, options.restart ? asked : allEnded(started)]);
      if (last !== "stop") {
        context.say("no node is left");
        return last;
      }
    }
    context.say("stopping");
    await stopAll(context, started);
    return EXIT.ok;
  } finally {
    for (const watchdog of watchdogs) watchdog?.close();
    process.removeListener("SIGINT", onSignal);
    process.removeListener("SIGTERM", onSignal);
    process.removeListener("SIGHUP", onSignal);
  }
}

function start(context: CliContext, node: LocalNode): NodeProcess {
  return new NodeProcess(node, (line) =>
    context.say(`${node.name}: ${line.replace(`${node.name} listens: `, "listening on ")}`),
  );
}

/** Null when all answer, else the exit code of the first one that ended, or of a time-out. */
async function ready(started: readonly NodeProcess[]): Promise<number | null> {
  const failed = Promise.race(started.map(async (each) => (await each.ended).code ?? EXIT.failure));
  const all = Promise.all(started.map((each) => each.untilReady())).then((oks) =>
    oks.every(Boolean) ? null : EXIT.unavailable,
  );
  // A node that ends makes its readiness false as well: how it ended says more.
  const first = await Promise.race([failed, all]);
  return first === EXIT.unavailable && started.some((each) => !each.alive) ? failed : first;
}

function userLine(data: string, password: string | null): string {
  const file = shown(join(data, DEMO_PASSWORD_FILE));
  return `User ${DEMO_USER}${password === null ? "" : `, password ${password} (also in ${file})`}.`;
}

/** The share as SMB clients mount it. */
function smbLine({ smb = "" }: LocalNode): string {
  const { host, port } = parseAddress(smb) ?? { host: "", port: 0 };
  return `  smbclient -p ${port} -U ${DEMO_USER} //${host}/demo`;
}

/** The commands work in this order: those after the kill connect to another node. */
function demoTour(first: LocalNode, second: LocalNode): string[] {
  return [
    `  ${COMMAND} files put README.md demo:/README.md`,
    `  ${COMMAND} status -o wide`,
    `  kill -9 $(cat ${quoted(`${shown(first.data)}/pid`)}); ${COMMAND} files cat demo:/README.md`,
    smbLine(second),
    `  curl -u ${DEMO_USER} http://${second.dav}/demo/README.md`,
  ];
}

function sharesTour({ smb = "", dav }: LocalNode, shares: readonly LocalShare[]): string[] {
  return [
    `  ${COMMAND} status`,
    ...mountCommands({ smb, dav: `http://${dav}`, user: DEMO_USER }, shares),
    "",
    "gRPC on loopback asks for no password: every user of this host can read and write these shares.",
  ];
}

function nfsTour({ name, nfs }: LocalNode, shares: readonly LocalShare[]): string[] {
  if (nfs === undefined) return [];
  return [
    "",
    `Over NFS every user of this host acts as ${DEMO_USER}. No address moves here, so the mount waits while ${name} is down:`,
    ...(shares.length === 0 ? [{ name: "demo" }] : shares).map((share) => nfsMountCommand(nfs, share.name)),
  ];
}

async function welcome(
  context: CliContext,
  nodes: readonly LocalNode[],
  shares: readonly LocalShare[],
  user: string,
): Promise<void> {
  await status(context);
  const [first, second] = nodes;
  if (first === undefined || second === undefined) return;
  const elsewhere =
    nodes.map((node) => node.grpc).join(",") === DEFAULT_ENDPOINTS &&
    findContextFile(process.env) === undefined
      ? []
      : [`  export HOLDFAST_ENDPOINTS=${nodes.map((node) => node.grpc).join(",")}`];
  context.out(
    [
      "",
      "Try, in another terminal:",
      ...elsewhere,
      ...(shares.length === 0 ? demoTour(first, second) : sharesTour(first, shares)),
      ...nfsTour(first, shares),
      "",
      user,
      `Console for the browser, for this user: http://${first.console}/, and at the other nodes.`,
      `Metrics and health: http://${first.http}/metrics, /livez, /readyz. Ctrl-C stops the cluster.`,
    ].join("\n"),
  );
}

/** Says when a node ends by itself, and how to have it back. */
function watch(
  context: CliContext,
  started: NodeProcess[],
  options: UpOptions,
  stopping: () => boolean,
): void {
  const follow = (i: number): void => {
    const each = started[i];
    if (each === undefined) return;
    void each.ended.then(({ code, signal }) => {
      if (stopping()) return;
      context.say(`${each.node.name} ended by ${signal ?? `itself with exit code ${code}`}`);
      if (!options.restart) {
        context.say(`start it again: ${COMMAND} node --config ${quoted(shown(each.node.config))}`);
        return;
      }
      setTimeout(() => {
        if (stopping()) return;
        context.say(`starting ${each.node.name} again`);
        started[i] = start(context, each.node);
        follow(i);
      }, RESTART_AFTER_MS);
    });
  };
  started.forEach((_, i) => follow(i));
}

/** The exit code of the first node, once all have ended. */
async function allEnded(started: readonly NodeProcess[]): Promise<number> {
  const [first] = await Promise.all(started.map((each) => each.ended));
  return first?.code || EXIT.failure;
}

/** One after the other, so that leadership can be handed over while there is a quorum. */
async function stopAll(context: CliContext, started: readonly NodeProcess[]): Promise<void> {
  for (const each of started) {
    if (!each.alive) continue;
    const { code, signal } = await each.stop();
    const name = each.node.name;
    context.say(code === 0 ? `${name} stopped` : `${name} ended by ${signal ?? `exit code ${code}`}`);
  }
}
