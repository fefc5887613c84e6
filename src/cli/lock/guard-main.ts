// The process beside a command such as `holdfast lock` that ends the job if that command is killed or stopped. After a kill it then
// reports the end, so that what the command held passes on. For `holdfast run`, it freezes the job first.
import { setTimeout as sleep } from "node:timers/promises";
import { hear, launched } from "../../watchdog/launch.js";
import type { TreeId } from "../../watchdog/process-tree.js";
import { hostMs } from "../../watchdog/processes.js";
import type { NodeWord } from "../../watchdog/protocol.js";
import { rehearse, reportEnd } from "../../watchdog/report.js";
import { GRACE_MS, Job, type JobCommand } from "./job.js";

/** A line of its input, which replaces the last one. Times are by `hostMs`. */
export interface GuardOrders {
  /** While it runs. Another may follow it. */
  readonly command?: JobCommand | undefined;
  /** The job is killed then, unless a later order comes before. The first comes before the command starts. */
  readonly killAtMs?: number;
  /** The job is frozen then. It goes on when an order names a time that is still to come. */
  readonly freezeAtMs?: number;
  /** How often the command has frozen the job itself. Only the guard lets it go on. */
  readonly freezes?: number;
  /** From SIGTERM to SIGKILL, after the command was killed. */
  readonly graceMs?: number;
  /** The job has ended, and its daemons may stay. */
  readonly hasEnded?: boolean;
  /** The guard exits. */
  readonly isDismissed?: true;
  readonly word?: NodeWord;
  /** Nothing is reported until then. */
  readonly holdUntilMs?: number;
  /** What the command holds outlives it by so much at most, and no report is of use after that. */
  readonly lifeMs?: number;
}

/** A command that is being started has its environment, by which it may have to be found, within this time. */
const EXEC_MS = 100;
/** Most jobs that end soon never need a report. */
const PREPARE_AFTER_MS = 500;
const TIMER_MS_MAX = 2 ** 31 - 1;

const { setup, channel } = launched();
const job = new Job(setup as TreeId);
/** A guard that replaces another, and hears nothing, does not know how much time the job has left. */
let orders: GuardOrders = { killAtMs: 0 };
let timers: NodeJS.Timeout[] = [];
let preparing: NodeJS.Timeout | undefined;
/** The orders' `freezes` when the job last went on. Null: it may be frozen, as by a guard before this one. */
let thawedAfter: number | null = null;

const closed = hear(channel, (message) => {
  const before = orders;
  orders = message as GuardOrders;
  if (orders.isDismissed) process.exit(0);
  const { command, killAtMs, freezeAtMs, freezes = 0 } = orders;
  if (command?.pid !== before.command?.pid) job.forget();
  if (command !== undefined && command.pid !== before.command?.pid) {
    job.began(command);
    preparing ??= setTimeout(prepare, PREPARE_AFTER_MS).unref();
  }
  timers.forEach(clearTimeout);
  if (orders.hasEnded) return;
  timers = killAtMs === undefined ? [] : [at(killAtMs, () => job.end(() => 0))];
  if (freezeAtMs === undefined) return;
  timers.push(at(freezeAtMs, freeze));
  if (thawedAfter === freezes || hostMs() >= freezeAtMs) return;
  thawedAfter = freezes;
  job.thaw(() => hostMs() < (orders.freezeAtMs ?? 0)).catch(() => (thawedAfter = null));
});
// A write to a command that is gone would close the channel before its last orders are read.
setImmediate(() => setImmediate(() => channel.writable && channel.write("ready\n")));
await closed;
timers.forEach(clearTimeout);
await afterKill(orders).finally(() => process.exit(0));

function at(atMs: number, act: () => Promise<unknown>): NodeJS.Timeout {
  return setTimeout(() => void act(), Math.min(atMs - hostMs(), TIMER_MS_MAX));
}

function freeze(): Promise<void> {
  thawedAfter = null;
  return job.freeze();
}

function prepare(): void {
  job.follow();
  if (orders.word) rehearse(orders.word).catch(() => {});
}

async function afterKill(last: GuardOrders): Promise<void> {
  const { command, killAtMs, hasEnded, word, graceMs = GRACE_MS, holdUntilMs = 0, lifeMs = 0 } = last;
  const expiresAtMs = hostMs() + lifeMs;
  if (killAtMs !== undefined && !hasEnded) {
    const atMs = Math.min(killAtMs, hostMs() + graceMs);
    if (command === undefined) await sleep(EXEC_MS);
    await job.end(() => atMs);
    // What runs as another user, as under sudo, could not be signalled.
    if (!(await job.hasEnded(() => hostMs() >= expiresAtMs))) return;
  }
  if (!word?.coordinators.length || holdUntilMs >= expiresAtMs) return;
  if (holdUntilMs > hostMs()) await sleep(holdUntilMs - hostMs());
  await reportEnd(word, 1);
}
