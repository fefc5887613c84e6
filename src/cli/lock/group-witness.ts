import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { hostMs } from "../../watchdog/processes.js";

/** A service manager signals the main process first, and the others within this time. */
const SPREAD_MS = 100;
/** A signal that the witness got longer ago was another one. */
const SAME_MS = 1_000;

/**
 * Tells a signal to this process alone from one that the job has got too: from a terminal's Ctrl-C, or from a service manager that
 * signals every process. Node.js does not say who has sent a signal. So a `cat` runs where such signals reach it as they reach the job.
 */
export class GroupWitness {
  private endInput = () => {};
  private ended: Promise<unknown> | undefined;
  private readonly signalledMs = new Map<NodeJS.Signals, number>();
  private isClosed = false;

  /** `isDetached`: the job has a session of its own, so a signal to this process group misses it. */
  constructor(private readonly isDetached: boolean) {
    this.start();
  }

  /** Whether the signal that has just arrived went to the job as well. */
  async gotItToo(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = hostMs() - SAME_MS;
    if (this.isDetached) await sleep(SPREAD_MS);
    await this.settled();
    const signalledMs = this.signalledMs.get(signal) ?? -Infinity;
    this.signalledMs.delete(signal);
    return signalledMs >= sinceMs;
  }

  close(): void {
    this.isClosed = true;
    this.endInput();
  }

  /** A signal that is on its way ends the `cat` before that can see the end of its input. */
  private async settled(): Promise<void> {
    this.endInput();
    await this.ended;
  }

  private start(): void {
    const child = spawn("/bin/sh", ["-c", "ulimit -c 0; exec cat"], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: this.isDetached,
    });
    child.stdin.on("error", () => {});
    this.endInput = () => child.stdin.end();
    this.ended = new Promise((resolve) => child.once("exit", resolve).once("error", resolve));
    child.once("exit", (code, signal) => {
      if (signal !== null) this.signalledMs.set(signal, hostMs());
      if (!this.isClosed && !code) this.start();
    });
  }
}
