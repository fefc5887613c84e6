// What Linux tells of processes. These files of /proc never wait for a storage, so they are read synchronously, which is many times faster.
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs";

/** Names a process for good, while its pid alone may come back. */
export interface ProcessId {
  readonly pid: number;
  /** In ticks since the boot. */
  readonly started: number;
}

export interface Process extends ProcessId {
  readonly name: string;
  readonly parent: number;
  readonly session: number;
  readonly hasTerminal: boolean;
}

export const TICKS_PER_SECOND = 100;

const buffer = Buffer.alloc(4_096);

/** The monotonic clock of the host, which is the same in all its processes. */
export function hostMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

/** Without the kernel's threads, which are most of the processes on a host with many cores. */
export function allPids(): number[] {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  const kernel = new Set(kernelThreads());
  return pids.filter((pid) => !kernel.has(pid));
}

function kernelThreads(): number[] {
  try {
    const second = processOf(2);
    if (second?.name !== "kthreadd" || second.parent !== 0) return [];
    return readFileSync("/proc/2/task/2/children", "latin1").split(" ").map(Number);
  } catch {
    return [];
  }
}

/** Null: it has ended, or is hidden from this user. */
export function processOf(pid: number | "self"): Process | null {
  const stat = read(pid, "stat");
  // The fields of proc_pid_stat(5) from the third on. The second is a name, which may hold anything.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ", 20);
  const [state, parent, , session, terminal] = fields;
  const isZombie = state === "Z" && fields[17] === "1";
  if (stat === "" || isZombie) return null;
  return {
    pid: Number.parseInt(stat),
    name: stat.slice(stat.indexOf("(") + 1, stat.lastIndexOf(")")),
    parent: Number(parent),
    session: Number(session),
    hasTerminal: terminal !== "0",
    started: Number(fields[19]),
  };
}

/** Throws where there is no /proc, or that of another PID namespace. */
export function thisProcess(): Process {
  const self = processOf("self");
  if (self?.pid !== process.pid) throw new Error("/proc does not show this process");
  return self;
}

/** Unlike `processOf`, this also knows of a process that /proc hides, as it may after a change of its user. */
export function isRunning({ pid, started }: ProcessId): boolean {
  const now = processOf(pid);
  if (now !== null) return now.started === started;
  if (read(pid, "stat") !== "") return false;
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** The soft RLIMIT_LOCKS, as a number or `unlimited`. Empty: the process is gone. */
export function lockLimitOf(pid: number): string {
  return /^Max file locks +(\w+)/m.exec(read(pid, "limits"))?.[1] ?? "";
}

/** False: it is another user's, or no process to signal. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  // To kill(2), these mean this process group, init, and every process.
  if (Math.abs(pid) <= 1) return false;
  try {
    process.kill(pid, name);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "EPERM";
  }
  return true;
}

/** Empty: it is gone or hidden. Other errors, such as a lack of descriptors, are thrown: they must not pass for its end. */
function read(pid: number | "self", file: "stat" | "limits"): string {
  let fd: number | undefined;
  try {
    fd = openSync(`/proc/${pid}/${file}`, "r");
    return buffer.toString("latin1", 0, readSync(fd, buffer));
  } catch (error) {
    if (["ENOENT", "ESRCH", "EACCES", "EPERM"].includes((error as NodeJS.ErrnoException).code ?? ""))
      return "";
    throw error;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}
