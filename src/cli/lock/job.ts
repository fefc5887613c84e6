import { setTimeout as sleep } from "node:timers/promises";
import { POLL_MS, ProcessTree } from "../../watchdog/process-tree.js";
import {
  hostMs,
  isRunning,
  type Process,
  type ProcessId,
  processOf,
  signal,
} from "../../watchdog/processes.js";

/** From SIGTERM to SIGKILL, where there is no reason to wait for longer. */
export const GRACE_MS = 1_000;

export interface JobCommand extends ProcessId {
  /** It has a session of its own. */
  readonly isLeader: boolean;
}

/** A command with all that it has started. On a terminal it cannot have a process group of its own, and its children may leave one. */
export class Job extends ProcessTree {
  private command: JobCommand | undefined;
  /** The session in which the command runs. */
  private session: number | undefined;
  /** A freeze and a thaw take turns. */
  private changed: Promise<unknown> = Promise.resolve();
  private readonly isAttached = ({ session }: Process) => session === this.session;

  began(command: JobCommand): void {
    this.command = command;
    this.session = command.isLeader ? command.pid : processOf("self")?.session;
    this.adopt(command);
    // The kernel gives this pid to no other process while the session has members, and the job is over when it has none.
    if (command.isLeader) this.adoptSession(command.pid);
  }

  /** The command has ended with all in its session, whose number may now become a stranger's. */
  forget(): void {
    if (this.command?.isLeader) this.forgetSession(this.command.pid);
    this.command = this.session = undefined;
  }

  /** Stops every process, also the daemons and those that are forked meanwhile. */
  freeze(): Promise<void> {
    return this.inTurn(async () => {
      // The search takes longer than this, which reaches nearly every job whole.
      if (this.command?.isLeader && isRunning(this.command)) signal(-this.command.pid, "SIGSTOP");
      const stopped = new Set<number>();
      for (let isWhole = false; !isWhole; ) {
        const running = await this.processes(({ pid }) => !stopped.has(pid));
        for (const { pid } of running) {
          signal(pid, "SIGSTOP");
          stopped.add(pid);
        }
        isWhole = running.length === 0;
      }
    });
  }

  /** Lets every process go on, if it still `may` once they are found. */
  thaw(may: () => boolean): Promise<void> {
    return this.inTurn(async () => {
      for (const { pid } of await this.processes()) if (may()) signal(pid, "SIGCONT");
    });
  }

  private inTurn(change: () => Promise<void>): Promise<void> {
    return (this.changed = this.changed.then(change, change));
  }

  /** The job's processes without its daemons, which have a session of their own. */
  attached(): Promise<Process[]> {
    return this.processes(this.isAttached);
  }

  /** Resolves when only daemons are left, or when `givesUp` says so. */
  async finished(givesUp: () => boolean): Promise<void> {
    await this.hasEnded(givesUp, this.isAttached);
  }

  /** Sends a signal to all but the daemons. */
  async signal(name: NodeJS.Signals): Promise<void> {
    if (this.command?.isLeader) signal(-this.command.pid, name);
    else for (const { pid } of await this.attached()) signal(pid, name);
  }

  /** Sends SIGTERM, and SIGKILL from `killAtMs` on. Resolves when nothing is left, with the processes that it has signalled. */
  async end(killAtMs: () => number, sparesDaemons = false): Promise<Process[]> {
    const asked = new Map<number, Process>();
    const outOfReach = new Set<number>();
    const counts = (each: Process) => !outOfReach.has(each.pid) && (!sparesDaemons || this.isAttached(each));
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, POLL_MS)) {
      const left = await this.processes(counts);
      if (left.length === 0) return [...asked.values()].filter(({ pid }) => !outOfReach.has(pid));
      const isLate = hostMs() >= killAtMs();
      for (const each of left) {
        const { pid } = each;
        if ((isLate || !asked.has(pid)) && !signal(pid, isLate ? "SIGKILL" : "SIGTERM")) outOfReach.add(pid);
        asked.set(pid, each);
      }
      await sleep(pauseMs);
    }
  }
}
