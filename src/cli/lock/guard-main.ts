// The process beside `holdfast lock` that ends the job if that command is killed or stopped. After a kill it then reports the end, so
// the lock passes on. It has a session of its own, which no signal to the command's process group reaches.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeWord } from "../../watchdog/protocol.js";
import { rehearse, reportEnd } from "../../watchdog/report.js";
import { GRACE_MS, hostMs, Job } from "./job.js";

/** A line of its input. Times are by `hostMs`. */
export interface GuardOrder {
  /** Of the job's command, once that runs. */
  readonly pid?: number;
  /** The job is killed then, unless a later order comes before. The first comes before the command starts. */
  readonly killAtMs?: number;
  /** The job has ended, and its daemons may stay. */
  readonly hasEnded?: true;
  readonly word?: NodeWord;
  /** The lock is kept until then. */
  readonly holdUntilMs?: number;
  /** The lock outlives `holdfast lock` by so much at most, and no report is of use after that. */
  readonly lifeMs?: number;
}

/** A command that is being started has its environment, by which it is found, within this time. */
const EXEC_MS = 100;
const POLL_MS = 100;
/** Most jobs that end soon never need a report. */
const REHEARSE_AFTER_MS = 500;

const job = new Job(process.argv[2] ?? "");
let orders: GuardOrder = {};
let timer: NodeJS.Timeout | undefined;

createInterface({ input: process.stdin })
  .on("line", (line) => {
    const order = JSON.parse(line) as GuardOrder;
    orders = { ...orders, ...order };
    if (order.pid !== undefined) {
      void job.began(order.pid, false);
      setTimeout(() => orders.word && void rehearse(orders.word).catch(() => {}), REHEARSE_AFTER_MS).unref();
    }
    clearTimeout(timer);
    if (orders.killAtMs !== undefined && !orders.hasEnded)
      timer = setTimeout(() => void job.end(() => 0), orders.killAtMs - hostMs());
  })
  .on("close", () => {
    clearTimeout(timer);
    void afterKill(orders).finally(() => process.exit(0));
  });
// A service manager sends SIGTERM to all processes, and the command may yet be killed after that.
process.on("SIGTERM", () => {});
// The command may be gone before it reads this.
process.stdout.on("error", () => {}).write("ready\n");

async function afterKill({ pid, killAtMs, hasEnded, word, holdUntilMs = 0, lifeMs = 0 }: GuardOrder) {
  const expiresAtMs = hostMs() + lifeMs;
  if (killAtMs !== undefined && !hasEnded) {
    const atMs = Math.min(killAtMs, hostMs() + GRACE_MS);
    if (pid === undefined) await sleep(EXEC_MS);
    await job.end(() => atMs);
    // What runs as another user, as under sudo, could not be signalled.
    for (; await job.hasProcesses(); await sleep(POLL_MS)) if (hostMs() >= expiresAtMs) return;
  }
  if (!word?.coordinators.length || holdUntilMs >= expiresAtMs) return;
  if (holdUntilMs > hostMs()) await sleep(holdUntilMs - hostMs());
  await reportEnd(word, 1);
}
