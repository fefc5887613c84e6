import type { ChildProcess } from "node:child_process";
import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";

/** How a command ended, and what it printed. */
export interface Result {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** True for a program that `runInside` has started in a guest. */
export const IN_GUEST = process.env["LAB_GUEST"] === "1";

/** Bounds every wait of the lab. Generous, because a loaded machine is no fault. */
export const WITHIN_MS = IN_GUEST ? 480_000 : 120_000;

/** Feeds `input` to a process and collects its output. Kills it and rejects after `timeoutMs`. */
export function collect(child: ChildProcess, input = "", timeoutMs = WITHIN_MS): Promise<Result> {
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name]?.setEncoding("utf8").on("data", (text: string) => (output[name] += text));
  child.stdin?.on("error", () => {}).end(input);
  return new Promise((resolve, reject) => {
    // Does not wait for the exit: a process in a request to a hung FUSE mount outlives SIGKILL.
    const timer = setTimeout(() => {
      child.kill("SIGKILL");
      const said = output.stdout + output.stderr;
      reject(new Error(`not within ${timeoutMs} ms: ${child.spawnargs.join(" ")}\n${said}`));
    }, timeoutMs);
    child.once("error", (error) => {
      clearTimeout(timer);
      reject(error);
    });
    child.once("close", (code, signal) => {
      clearTimeout(timer);
      resolve({ code, signal, ...output });
    });
  });
}

/** The standard output of a command that must have succeeded. */
export function outputOf(command: readonly string[], { code, signal, stdout, stderr }: Result): string {
  if (code !== 0) throw new Error(`${command.join(" ")} ended with ${signal ?? code}: ${stderr || stdout}`);
  return stdout;
}

export function isAlive(child: ChildProcess | undefined): child is ChildProcess {
  return child !== undefined && child.exitCode === null && child.signalCode === null;
}

/** Signals a process, also a stopped one, and waits for its exit. */
export async function end(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (!isAlive(child)) return;
  const exited = new Promise((resolve) => child.once("exit", resolve));
  child.kill(signal);
  child.kill("SIGCONT");
  await exited;
}

/** The first line that a process prints. Rejects with its standard error if it ends before that. */
export function firstLine(child: ChildProcess): Promise<string> {
  let stderr = "";
  child.stderr?.setEncoding("utf8").on("data", (text: string) => (stderr += text));
  return new Promise((resolve, reject) => {
    child.stdout?.setEncoding("utf8").once("data", (text: string) => resolve(text.trim()));
    child.once("error", reject);
    child.once("close", () => reject(new Error(`the lab cannot start: ${stderr}`)));
  });
}

export function isInstalled(program: string): boolean {
  return (process.env["PATH"] ?? "").split(delimiter).some((directory) => {
    try {
      accessSync(join(directory, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}
