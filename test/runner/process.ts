/** Runs the process of a job, with a time limit, and leaves nothing of it behind. */
import { spawn, type SpawnOptions, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { setPriority } from "node:os";

/** How a process ended. */
export interface Ending {
  readonly ok: boolean;
  readonly how: string;
  readonly output: string;
}

const IDLE_NICENESS = 19;
/** Between SIGTERM and SIGKILL: the time to unmount, and to remove namespaces. */
const GRACE_MS = 30_000;
/** After the exit, for the last output. A process that was left behind may keep the pipes open for ever. */
const DRAIN_MS = 2_000;

const stoppers = new Set<(why: string) => void>();

/** Ends every process that `runProcess` has started. */
export function stopAll(why: string): void {
  for (const stop of stoppers) stop(why);
}

/** The process leads a process group of its own, so that its clusters end with it. */
export function runProcess(
  [program = "", ...args]: readonly string[],
  { limitMs, idle, ...options }: SpawnOptions & { limitMs: number; idle: boolean },
): Promise<Ending> {
  const child = spawn(program, args, { ...options, stdio: ["ignore", "pipe", "pipe"], detached: true });
  const { pid } = child;
  if (pid === undefined)
    return new Promise((resolve) =>
      child.once("error", ({ message }) => resolve({ ok: false, how: message, output: "" })),
    );
  if (idle) lowerPriority(pid);
  const parts: Buffer[] = [];
  const pipes = [child.stdout, child.stderr];
  for (const pipe of pipes) pipe.on("data", (part: Buffer) => parts.push(part));
  let stopped: string | undefined;
  const stop = (why: string) => {
    stopped ??= why;
    signalGroup(pid, "SIGTERM");
    timers.push(setTimeout(() => signalGroup(pid, "SIGKILL"), GRACE_MS));
  };
  const timers = [setTimeout(() => stop(`time limit of ${limitMs / 1000} s`), limitMs)];
  stoppers.add(stop);
  child.once("exit", () => {
    signalGroup(pid, "SIGKILL");
    timers.push(setTimeout(() => pipes.forEach((pipe) => pipe.destroy()), DRAIN_MS));
  });
  return new Promise((resolve) =>
    child.once("close", (code, signal) => {
      stoppers.delete(stop);
      timers.forEach(clearTimeout);
      const how = stopped ?? signal ?? `exit code ${code}`;
      resolve({ ok: code === 0 && stopped === undefined, how, output: Buffer.concat(parts).toString() });
    }),
  );
}

function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch {
    // Nothing is left of it.
  }
}

/** Where Linux schedules sessions (autogroup), it is the niceness of the session that counts. */
function lowerPriority(pid: number): void {
  // Linux wakes other processes on a core that has only SCHED_IDLE work, as if it were free.
  spawnSync("chrt", ["--idle", "--all-tasks", "--pid", "0", String(pid)]);
  try {
    setPriority(pid, IDLE_NICENESS);
    writeFileSync(`/proc/${pid}/autogroup`, String(IDLE_NICENESS));
  } catch {
    // It takes an ordinary share then.
  }
}
