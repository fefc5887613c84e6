import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { collectStatus, type StatusRow } from "../../admin/status.js";
import { realClock } from "../../runtime/index.js";
import { build } from "../../runtime/version.js";
import { parseAddress } from "../../wire/address.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { quoted } from "../../wire/shell.js";
import { requireContextCluster } from "./identity.js";
import { rejectOlderNodes } from "./older-nodes.js";
import { unfit } from "./this-host.js";

/** Options of `holdfast upgrade`. */
export interface UpgradeOptions {
  /** A shell command that upgrades one host. Absent: the operator does it. */
  readonly run?: string;
  readonly to?: string;
  readonly waitMs: number;
  readonly yes?: boolean;
}

export type NodeRow = Pick<
  StatusRow,
  "node" | "address" | "role" | "health" | "build" | "level" | "errors" | "error" | "uptimeMs" | "conditions"
>;

/** What an upgrade sees and does. */
export interface Upgrader {
  status(): Promise<readonly NodeRow[]>;
  /** Has a host upgraded, or asks for that. */
  begin(row: NodeRow): Promise<void>;
  say(text: string): void;
  /** Between two looks. */
  pause(): Promise<void>;
}

export const LOOK_MS = 1_000;
/** Looks in a row: so many must be healthy before the next host, and so many without a response mean that a node is down. */
const STEADY = 3;
/** How long the cluster may take to be healthy at the start. */
export const FIRST_LOOKS = 30;
const RESUME = "fix that, and run holdfast upgrade again: it skips the hosts that are done";

/** `holdfast upgrade`. */
export async function upgrade(context: CliContext, options: UpgradeOptions): Promise<number> {
  await requireContextCluster(context);
  const target = options.to ?? build;
  const rows = await statusOf(context);
  rejectOlderNodes(rows);
  const isOutage = rows.filter(({ role }) => role !== "learner").length < 3;
  if (isOutage && rows.every(({ error }) => error === null) && rows.some((row) => row.build !== target))
    await consent(
      "With fewer than three voters, each restart interrupts the clients. Go on?",
      options.yes ?? false,
    );
  const upgrader: Upgrader = {
    status: () => statusOf(context),
    begin: (row) => (options.run === undefined ? instruct(context, row) : runFor(row, options.run)),
    say: (text) => context.out(text),
    pause: () => sleep(LOOK_MS),
  };
  await rollingUpgrade(upgrader, target, Math.max(STEADY, options.waitMs / LOOK_MS));
  if (rows.some(({ virtualIps }) => virtualIps.length > 1))
    context.out("A node that restarts gives its virtual IPs away. Next: holdfast addresses balance");
  return EXIT.ok;
}

/** Without endpoints that belong to no member, such as that of a host which was replaced. */
export async function statusOf(context: CliContext): Promise<StatusRow[]> {
  const rows = await collectStatus(context);
  const named = rows.filter(({ node }) => node !== "");
  return named.length > 0 ? named : rows;
}

/** Brings every node to the build `target`, one at a time. Throws at the first sign of trouble, before another host is touched. */
export async function rollingUpgrade(upgrader: Upgrader, target: string, looksMax: number): Promise<void> {
  const firstProblem = (now: readonly NodeRow[]) => {
    rejectOlderNodes(now);
    return now.map(problemOf).find(Boolean) ?? "";
  };
  let rows = await untilHealthy(upgrader, FIRST_LOOKS, firstProblem, stopped);
  for (;;) {
    const left = rows.filter((row) => row.build !== target);
    // The leader goes last, so that leadership moves once.
    const next = left.find(({ role }) => role !== "leader") ?? left[0];
    if (next === undefined) return upgrader.say(`All ${rows.length} nodes run ${target}.`);
    upgrader.say(
      `${next.node}: ${next.build} -> ${target} (${rows.length - left.length + 1} of ${rows.length})`,
    );
    await upgrader.begin(next);
    rows = await untilHealthy(upgrader, looksMax, watcher(rows, next.node, target, stopped), stopped);
    upgrader.say(`${next.node} is upgraded, and the cluster is healthy.`);
  }
}

/** `waitsFor` returns why the wait goes on, or throws. `stopped` makes the error of a wait that is over. */
export async function untilHealthy(
  upgrader: Pick<Upgrader, "status" | "pause">,
  looksMax: number,
  waitsFor: (rows: readonly NodeRow[]) => string,
  stopped: (why: string) => Error,
): Promise<readonly NodeRow[]> {
  for (let looks = 1, healthy = 0; ; looks++) {
    const beganMs = realClock.monotonicMs();
    const rows = await upgrader.status();
    // The limit stands for a time, and a look at a silent host takes seconds.
    looks += Math.floor((realClock.monotonicMs() - beganMs) / LOOK_MS);
    const why = waitsFor(rows);
    healthy = why === "" ? healthy + 1 : 0;
    if (healthy === STEADY) return rows;
    if (why !== "" && looks >= looksMax) throw stopped(why);
    await upgrader.pause();
  }
}

/** Judges each look while `host` is being changed. It is back once it runs the build `target`. */
export function watcher(
  before: readonly NodeRow[],
  host: string,
  target: string,
  stopped: (why: string) => Error,
): (rows: readonly NodeRow[]) => string {
  const uptimes = new Map(before.map(({ node, uptimeMs }) => [node, uptimeMs ?? 0]));
  const silences = new Map<string, number>();
  let isBack = false;
  return (rows) => {
    for (const { node, address } of before) {
      const row = rows.find((each) => each.address === address);
      const isAwaited = node === host && !isBack;
      if (row === undefined || row.error !== null) {
        silences.set(node, (silences.get(node) ?? 0) + 1);
        if (!isAwaited && silences.get(node) === STEADY) throw stopped(`${node} does not respond`);
        continue;
      }
      const hasRestarted = (row.uptimeMs ?? 0) < (uptimes.get(node) ?? 0);
      uptimes.set(node, row.uptimeMs ?? 0);
      silences.delete(node);
      if (isAwaited && row.build === target) isBack = true;
      else if (hasRestarted)
        throw stopped(isAwaited ? `${node} came back with ${row.build}` : `${node} has restarted`);
    }
    return isBack ? (rows.map(problemOf).find(Boolean) ?? "") : `${host} does not run ${target} yet`;
  };
}

/** Empty for a healthy node. */
export function problemOf({ node, address, health, error, errors }: NodeRow): string {
  if (health === "ok") return "";
  return `${node || address} is ${health}: ${error ?? errors.join("; ")}`;
}

const stopped = (why: string) => unfit(`the upgrade has stopped: ${why}`, RESUME);
const hostOf = ({ address }: NodeRow) => parseAddress(address)?.host ?? address;

async function instruct(context: CliContext, row: NodeRow): Promise<void> {
  context.out(
    [
      `  Run on ${row.node} (${hostOf(row)}), as root. This command waits, and goes on by itself:`,
      "    systemctl stop holdfast",
      "    systemctl stop holdfast-companion",
      "    apt install ./holdfast_*.deb   # or: npm install --global TARBALL",
      "    systemctl start holdfast holdfast-companion",
      "    holdfast install --remount-unit",
      "  To change from the tarball to the Debian package, follow docs/operating/upgrades.md instead.",
    ].join("\n"),
  );
}

async function runFor(row: NodeRow, template: string): Promise<void> {
  const words = { "{node}": row.node, "{address}": hostOf(row) };
  const command = template.replaceAll(/\{(node|address)\}/g, (key) =>
    quoted(words[key as keyof typeof words]),
  );
  const [code, signal] = (await once(spawn(command, { shell: true, stdio: "inherit" }), "exit")) as [
    number | null,
    string | null,
  ];
  if (code !== 0) throw stopped(`the command for ${row.node} ended with ${signal ?? `exit code ${code}`}`);
}
