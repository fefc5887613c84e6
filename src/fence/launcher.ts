import { type ChildProcess, fork } from "node:child_process";
import type { Outcome, Run } from "./program.js";

/** A program to run, and its end: the messages between a node and its launcher. */
export interface Job {
  readonly id: number;
  readonly command: readonly string[];
  readonly timeoutMs: number;
}
export interface JobDone {
  readonly id: number;
  readonly outcome: Outcome;
}

/**
 * Runs programs from a small process that was started before any share was opened. A child of the node itself would close the
 * node's descriptors at exec. On FUSE and NFS that waits for the storage, which may be waiting for the dead host, and
 * `spawn` blocks the event loop until then.
 */
export class Launcher {
  private child: ChildProcess | null;
  private readonly waiting = new Map<number, (outcome: Outcome) => void>();
  private lastId = 0;

  constructor() {
    this.child = this.start();
  }

  readonly run: Run = (command, timeoutMs) =>
    new Promise((resolve) => {
      const id = ++this.lastId;
      this.waiting.set(id, resolve);
      this.child ??= this.start();
      this.child.send({ id, command, timeoutMs } satisfies Job);
    });

  close(): void {
    if (this.child?.connected) this.child.disconnect();
  }

  private start(): ChildProcess {
    const child = fork(new URL("launcher-main.js", import.meta.url), {
      execArgv: ["--max-semi-space-size=1"],
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    const gone = () => {
      if (this.child !== child) return;
      this.child = null;
      for (const resolve of this.waiting.values())
        resolve({ failure: "the fence helper process has exited", stdout: "", stderr: "" });
      this.waiting.clear();
    };
    child.on("error", gone).on("disconnect", gone);
    child.on("message", ({ id, outcome }: JobDone) => {
      this.waiting.get(id)?.(outcome);
      this.waiting.delete(id);
    });
    child.unref();
    child.channel?.unref();
    return child;
  }
}
