import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { launch } from "../../watchdog/launch.js";
import { processOf, thisProcess } from "../../watchdog/processes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { GuardOrders } from "./guard-main.js";
import type { Launch } from "./inheritance.js";
import { GRACE_MS, Job } from "./job.js";
import { newTripwire } from "./tripwire.js";

const PROGRAM = fileURLToPath(new URL("guard-main.js", import.meta.url));
/** The kernel's fixed name for the host's own PID namespace. */
const HOST_PIDS = "pid:[4026531836]";
/** The job gets the tripwire above the descriptors that scripts redirect. */
const TRIPWIRE_FD_MIN = 100;

/**
 * Starts a job, and sees to its end if this process is killed or stopped. A process beside this one does that, and then reports
 * as its watchdog. A shell replaces that process if it is killed. If all three are killed, the tripwire is left.
 */
export class Guard {
  readonly job = new Job({ mark: randomBytes(6).toString("hex"), origin: thisProcess() });
  private readonly tripwire = newTripwire();
  private readonly channel: Socket;
  private readonly hasStarted: Promise<boolean>;
  private readonly ended: Promise<unknown>;
  private orders: GuardOrders = {};
  private closed: Promise<unknown> | undefined;

  constructor() {
    const { child, channel } = launch({
      program: PROGRAM,
      setup: this.job.id,
      // A container's first process may reap no orphans, and each job would leave a zombie.
      leavesTree: readlinkSync("/proc/self/ns/pid") === HOST_PIDS,
      isRestarted: true,
      holds: this.tripwire ? [this.tripwire.writer] : [],
    });
    this.channel = channel;
    this.ended = new Promise((resolve) => child.on("error", resolve).once("close", resolve));
    this.hasStarted = new Promise((resolve) => {
      channel.once("data", () => resolve(true));
      void this.ended.then(() => resolve(false));
    });
    // Each guard says that it is ready, and one that replaces another knows nothing yet.
    channel.on("data", () => this.tell({}));
  }

  async ready(): Promise<void> {
    if (await this.hasStarted) return;
    const text = `${PROGRAM}, which guards the command, did not start; nothing was run`;
    throw new HoldfastError(ErrorCode.INTERNAL, text);
  }

  /** Starts the job's command, with these descriptors above 2. `isLeader`: in a session of its own. */
  start({ words, env }: Launch, descriptors: readonly number[], isLeader: boolean): ChildProcess {
    const { job, tripwire } = this;
    const [program = "", ...args] = words;
    const length = Math.max(TRIPWIRE_FD_MIN - 1, ...descriptors) + 1;
    const stdio = Array.from({ length }, (_, fd) => (fd <= 2 || descriptors.includes(fd) ? fd : "ignore"));
    const unmark = job.mark(process.pid);
    try {
      const child = spawn(program, args, {
        stdio: [...stdio, tripwire?.reader ?? "ignore"],
        detached: isLeader,
        env: { ...env, [job.variable]: "1" },
      });
      if (child.pid === undefined) return child;
      tripwire?.aim(isLeader ? -child.pid : child.pid);
      const command = { pid: child.pid, started: processOf(child.pid)?.started ?? 0, isLeader };
      this.tell({ command });
      job.began(command);
      return child;
    } finally {
      unmark();
    }
  }

  /** Nothing of the job is left, and another command may be started. */
  forget(): void {
    this.tripwire?.aim(0);
    this.job.forget();
    this.tell({ command: undefined, hasEnded: true });
  }

  /** Changes some orders. Without its guard, this process still ends the job in time. */
  tell(changes: GuardOrders): void {
    this.orders = { ...this.orders, ...changes };
    if (this.channel.writable) this.channel.write(`${JSON.stringify(this.orders)}\n`);
  }

  /** Ends the guard, which then kills and reports nothing. */
  async close(): Promise<void> {
    if (this.closed === undefined) {
      this.tripwire?.close();
      this.tell({ isDismissed: true });
      this.closed = Promise.race([this.ended, sleep(GRACE_MS, undefined, { ref: false })]);
    }
    await this.closed;
    this.channel.destroy();
  }
}
