import { setTimeout as sleep } from "node:timers/promises";
import { spawn, type ChildProcess } from "node:child_process";
import type { Server } from "node:net";
import { packagePath } from "../runtime/package-path.js";
import { NODE_ENVIRONMENT, NODE_FLAGS } from "../node/process-settings.js";
import { startWatchdog } from "../watchdog/watchdog.js";
import type { CliContext } from "./context.js";
import { askHttp, type LocalNode } from "./local-cluster.js";

const bin = packagePath("bin/holdfast.js");

/** Longest wait until all nodes answer a linearizable read; the first start makes three databases. */
export const READY_WITHIN_MS = 60_000;
/** A node that does not stop by then is killed; above the node's own bound, so that it can say what it waited for. */
const STOP_WITHIN_MS = 15_000;

/** How a process ended. */
export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A node as a child process of this one. */
export class NodeProcess {
  readonly ended: Promise<Ended>;
  private child: ChildProcess;
  private running = true;
  private listening = false;

  /** Starts it. `say` gets each line that it writes to stderr. */
  constructor(
    readonly node: LocalNode,
    say: (line: string) => void,
    environment: NodeJS.ProcessEnv = {},
  ) {
    // A process group of its own: Ctrl-C in the terminal must reach the parent alone, which then stops its nodes in
    // order. Through the channel the node learns when the parent is gone without a word.
    this.child = spawn(process.execPath, [...NODE_FLAGS, bin, "node", "--config", node.config], {
      detached: true,
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      env: { ...NODE_ENVIRONMENT, ...process.env, ...environment },
    });
    this.child.stderr?.setEncoding("utf8");
    this.child.stderr?.on("data", (text: string) => {
      for (const line of text.split("\n")) if (line !== "") say(line);
    });
    this.child.once("message", () => (this.listening = true));
    this.ended = new Promise((resolve) => {
      this.child.once("close", (code, signal) => {
        this.running = false;
        resolve({ code, signal });
      });
    });
  }

  get alive(): boolean {
    return this.running;
  }

  kill(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Asks it to stop in order, kills it when that takes too long. */
  async stop(): Promise<Ended> {
    const timer = setTimeout(() => this.kill("SIGKILL"), STOP_WITHIN_MS);
    this.kill("SIGTERM");
    const ended = await this.ended;
    clearTimeout(timer);
    return ended;
  }

  /**
   * Polls /readyz; false after `READY_WITHIN_MS` or when the process ends before. Not before the node has said that it
   * listens: until then a response at that port comes from something else, as another cluster that runs already.
   */
  async untilReady(): Promise<boolean> {
    const deadline = Date.now() + READY_WITHIN_MS;
    while (Date.now() < deadline && this.running) {
      if (this.listening && (await askHttp(this.node, "readyz"))?.ok) return true;
      await sleep(50);
    }
    return false;
  }
}

/** Makes this process the watchdog of a node. Null: its file system has no sockets, and the node does without. */
export function attachWatchdog(context: CliContext, node: LocalNode): Promise<Server | null> {
  return startWatchdog(node.data, () => {}).catch((error: unknown) => {
    context.say(
      `${node.name} has no watchdog, so if it dies, failover waits for its lease to expire: ${String(error)}`,
    );
    return null;
  });
}
