import { type ChildProcess, spawn } from "node:child_process";
import { constants } from "node:os";

/** How a command ended, as shells say it: its exit code, or 128 and the number of its signal. */
export type Ending = { readonly code: number } | { readonly notStarted: Error };

/** A terminal sends these to everybody in front of it by itself. */
const OF_TERMINAL: ReadonlySet<NodeJS.Signals> = new Set(["SIGINT", "SIGQUIT"]);
const PASSED_ON = [
  "SIGTERM",
  "SIGHUP",
  "SIGUSR1",
  "SIGUSR2",
  "SIGINT",
  "SIGQUIT",
] as const satisfies NodeJS.Signals[];

/**
 * A command that runs as long as the lock is held. Signals go on to it. Without a terminal it is a group of
 * its own, and what it has started ends with it.
 */
export class GuardedCommand {
  readonly ended: Promise<Ending>;
  private readonly child: ChildProcess;
  private readonly alone = process.stdin.isTTY !== true;

  constructor([program = "", ...args]: readonly string[], env: Readonly<Record<string, string>>) {
    this.child = spawn(program, args, {
      stdio: "inherit",
      detached: this.alone,
      env: { ...process.env, ...env },
    });
    const forward = (signal: NodeJS.Signals) => {
      if (this.alone || !OF_TERMINAL.has(signal)) this.kill(signal);
    };
    for (const signal of PASSED_ON) process.on(signal, forward);
    this.ended = new Promise<Ending>((resolve) => {
      this.child.once("error", (notStarted) => resolve({ notStarted }));
      this.child.once("exit", (code, signal) =>
        resolve({ code: code ?? 128 + (signal === null ? 0 : constants.signals[signal]) }),
      );
    }).finally(() => {
      for (const signal of PASSED_ON) process.off(signal, forward);
    });
  }

  kill(signal: NodeJS.Signals): void {
    const { pid } = this.child;
    if (pid === undefined) return;
    try {
      process.kill(this.alone ? -pid : pid, signal);
    } catch {
      // It has ended meanwhile.
    }
  }
}
