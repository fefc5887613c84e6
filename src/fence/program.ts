import { spawn } from "node:child_process";

/** How a program ended. */
export interface Outcome {
  /** Empty: with exit code 0. */
  readonly failure: string;
  readonly stdout: string;
  readonly stderr: string;
  /** Only of a program that has failed by itself. */
  readonly exitCode?: number;
  readonly timedOut?: boolean;
}

/** Runs a program without a shell. Never rejects. */
export type Run = (command: readonly string[], timeoutMs: number) => Promise<Outcome>;

/** Of each stream; a list of all clients of a large volume fits. */
const OUTPUT_MAX = 4 * 1024 * 1024;
const SAID_MAX = 200;

/** Process groups that run. */
const running = new Set<number>();

/** Runs it as a child of this process. */
export const runProgram: Run = ([program = "", ...args], timeoutMs) =>
  new Promise((resolve) => {
    // A group of its own: what the program has started ends with it at the timeout.
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"], detached: true });
    const { pid } = child;
    if (pid !== undefined) running.add(pid);
    const output = { stdout: "", stderr: "" };
    for (const stream of ["stdout", "stderr"] as const)
      child[stream]?.setEncoding("utf8").on("data", (text: string) => {
        output[stream] += text.slice(0, OUTPUT_MAX - output[stream].length);
      });
    const end = (failure: string, how: Pick<Outcome, "exitCode" | "timedOut"> = {}) => {
      clearTimeout(timer);
      if (pid !== undefined) running.delete(pid);
      resolve({ failure, ...output, ...how });
    };
    const timer = setTimeout(() => {
      if (pid !== undefined) endGroup(pid);
      end(`timed out after ${timeoutMs} ms`, { timedOut: true });
    }, timeoutMs);
    child.on("error", (error) => end(error.message));
    child.on("close", (exitCode, signal) => {
      if (exitCode === null) end(`ended with ${signal}`);
      else if (exitCode === 0) end("");
      else end(`ended with exit code ${exitCode}`, { exitCode });
    });
  });

/** Kills what `runProgram` has started and is not over. */
export function endPrograms(): void {
  for (const pid of running) endGroup(pid);
}

/** The beginning of what a program printed, as one line. */
export function said({ stdout, stderr }: Outcome): string {
  return `${stdout} ${stderr}`.trim().slice(0, SAID_MAX).replaceAll(/\s+/g, " ");
}

function endGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // It has ended by itself meanwhile.
  }
}
