// How a program's watchdog and a job's guard are started, and how they hear their orders.
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { Socket } from "node:net";
import type { Readable } from "node:stream";
import { createInterface } from "node:readline";

const CHANNEL = 3;
/** A service manager or a tool such as nodemon sends these to all processes, and the program may yet be killed after that. */
const IGNORED = ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const;

export interface Launch {
  /** The module that Node.js runs. */
  readonly program: string;
  /** The module gets it from `launched`. */
  readonly setup: unknown;
  /** It becomes a child of init, out of the reach of tools that kill a process with its descendants. */
  readonly leavesTree: boolean;
  /** A shell starts it again if it is killed. */
  readonly isRestarted?: boolean;
  /** Descriptors that stay open for as long as it or that shell runs. */
  readonly holds?: readonly number[];
}

/** Starts a module in a session of its own, which no signal to this process group reaches. `channel` closes when it has ended. */
export function launch(options: Launch): { child: ChildProcess; channel: Socket } {
  const { program, setup, leavesTree, isRestarted, holds = [] } = options;
  // The shell's arguments name neither Node.js nor Holdfast, so a kill by those names misses it.
  const run = '"$RUNTIME" "$MODULE"';
  const signals = IGNORED.map((name) => name.slice(3)).join(" ");
  const loop = `for try in 1 2 3 4 5 6 7 8 9; do ${run}; [ $? -gt 128 ] || exit; done`;
  const script = `trap '' ${signals}; ${isRestarted ? loop : `exec ${run}`}${leavesTree ? " &" : ""}`;
  // An image without a shell gets a plain child.
  const [file, args] = existsSync("/bin/sh") ? ["/bin/sh", ["-c", script]] : [process.execPath, [program]];
  const child = spawn(file, args, {
    stdio: ["ignore", "ignore", "ignore", "pipe", ...holds],
    detached: true,
    cwd: "/",
    env: {
      ...process.env,
      // Debuggers and agents that are meant for the program stay out.
      NODE_OPTIONS: "",
      RUNTIME: process.execPath,
      MODULE: program,
      HOLDFAST_LAUNCH: JSON.stringify(setup),
    },
  });
  const channel = child.stdio?.[CHANNEL] as Socket | undefined;
  if (!channel) {
    child.on("error", () => {});
    throw new Error("there are too many open files");
  }
  return { child, channel: channel.on("error", () => {}) };
}

/** The other end of `launch`. */
export function launched(): { setup: unknown; channel: Socket } {
  for (const signal of IGNORED) process.on(signal, () => {});
  return { setup: JSON.parse(process.env["HOLDFAST_LAUNCH"] ?? ""), channel: new Socket({ fd: CHANNEL }) };
}

/** Calls `heard` with each line of JSON. Resolves when the input has closed. */
export function hear(input: Readable, heard: (message: unknown) => void): Promise<void> {
  input.on("error", () => {});
  createInterface({ input })
    .on("error", () => {})
    .on("line", (line) => {
      let message: unknown;
      try {
        message = JSON.parse(line);
      } catch {
        // The sender, or an earlier reader, has died in the middle of the line.
        return;
      }
      heard(message);
    });
  return new Promise((resolve) => input.once("close", () => resolve()));
}
