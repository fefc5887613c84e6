// The process beside `holdfast lock` that ends the job if that command is killed or stopped. It has a session of its own, which no
// signal to the command's process group reaches.
import { createInterface } from "node:readline";
import { GRACE_MS, hostMs, Job } from "./job.js";

/** A line of its input. */
export interface GuardOrder {
  /** Of the job's command, once that runs. */
  readonly pid?: number;
  /** By `hostMs`: the job is killed then, unless a later order comes before. */
  readonly killAtMs?: number;
}

const job = new Job(process.argv[2] ?? "");
let killAtMs = Number.POSITIVE_INFINITY;
let timer: NodeJS.Timeout | undefined;

createInterface({ input: process.stdin })
  .on("line", (line) => {
    const order = JSON.parse(line) as GuardOrder;
    if (order.pid !== undefined) void job.began(order.pid, false);
    killAtMs = order.killAtMs ?? killAtMs;
    clearTimeout(timer);
    timer = setTimeout(() => void job.end(() => 0), killAtMs - hostMs());
  })
  .on("close", () => {
    clearTimeout(timer);
    const atMs = Math.min(killAtMs, hostMs() + GRACE_MS);
    void job.end(() => atMs);
  });
// A service manager sends SIGTERM to all processes, and the command may yet be killed after that.
process.on("SIGTERM", () => {});
process.stdout.write("ready\n");
