import { spawn } from "node:child_process";

/**
 * Tells a signal to this process from one to its whole process group, such as a terminal's Ctrl-C. Node.js does not say who has sent a
 * signal. So a `cat` runs in the group: a signal to the group ends it before it can see the end of its input.
 */
export class GroupWitness {
  private cat = start();

  /** Whether the signal that has just arrived went to the group. */
  async gotItToo(): Promise<boolean> {
    const { cat } = this;
    this.cat = start();
    cat.child.stdin.end();
    return cat.wasSignalled;
  }

  close(): void {
    this.cat.child.stdin.end();
  }
}

function start() {
  const child = spawn("/bin/sh", ["-c", "ulimit -c 0; exec cat"], { stdio: ["pipe", "ignore", "ignore"] });
  child.stdin.on("error", () => {});
  const wasSignalled = new Promise<boolean>((resolve) => {
    child.once("exit", (_, signal) => resolve(signal !== null)).once("error", () => resolve(false));
  });
  return { child, wasSignalled };
}
