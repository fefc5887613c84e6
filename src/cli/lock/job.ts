import { readdir, readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

/** Between two searches for what is left of a job. */
const POLL_MS = 20;
/** From SIGTERM to SIGKILL, where there is no reason to wait for longer. */
export const GRACE_MS = 1_000;

/** The monotonic clock of the host, which is the same in all its processes. */
export function hostMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

export interface Process {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly session: number;
  readonly hasTerminal: boolean;
  /** In ticks since the boot. With the pid it names the process for good. */
  readonly started: number;
}

/**
 * A command with all that it has started. On a terminal it cannot have a process group of its own, and its children may leave one.
 * So a process belongs to it if it has inherited the variable `marker`, is in the command's own session, or has a parent that belongs.
 */
export class Job {
  /** Of the command; zero until it is known. */
  pid = 0;
  /** The session in which the command runs. */
  private session = 0;
  /** When each began, by pid: an orphan has lost the parent by which it was found. */
  private readonly known = new Map<number, number>();

  constructor(readonly marker: string) {}

  /** `isLeader`: the command has a session of its own. */
  async began(pid: number, isLeader: boolean): Promise<void> {
    this.pid = pid;
    if (isLeader) this.session = pid;
    const [command, self] = await Promise.all([processOf(String(pid)), processOf("self")]);
    if (command !== null) this.known.set(pid, command.started);
    if (!isLeader) this.session = self?.session ?? 0;
  }

  /** The job's processes without its daemons, which have a session of their own. */
  async attached(): Promise<Process[]> {
    const search = async () => (await this.processes()).filter(({ session }) => session === this.session);
    const found = await search();
    // One search misses the child of a process that forks and ends meanwhile.
    return found.length > 0 ? found : search();
  }

  /** Daemons count too. */
  async hasProcesses(): Promise<boolean> {
    return (await this.processes()).length > 0;
  }

  /** Resolves when only daemons are left, or when `givesUp` says so. */
  async finished(givesUp: () => boolean): Promise<void> {
    for (let [one] = await this.attached(); one !== undefined; [one] = await this.attached()) {
      // A search reads about every process of the host, so one process is watched for as long as it stays.
      for (let now: Process | null = one; now?.started === one.started && now.session === one.session; ) {
        if (givesUp()) return;
        await sleep(POLL_MS);
        now = await processOf(String(one.pid));
      }
    }
  }

  /** Sends a signal to all but the daemons. */
  async signal(name: NodeJS.Signals): Promise<void> {
    if (this.session === this.pid) signal(-this.pid, name);
    else for (const { pid } of await this.attached()) signal(pid, name);
  }

  /** Sends SIGTERM, and SIGKILL from `killAtMs` on. Resolves when nothing is left, with the processes that it has signalled. */
  async end(killAtMs: () => number, sparesDaemons = false): Promise<Process[]> {
    const asked = new Map<number, Process>();
    const outOfReach = new Set<number>();
    for (;;) {
      const found = await (sparesDaemons ? this.attached() : this.processes());
      const left = found.filter(({ pid }) => !outOfReach.has(pid));
      if (left.length === 0) return [...asked.values()].filter(({ pid }) => !outOfReach.has(pid));
      const isLate = hostMs() >= killAtMs();
      for (const each of left) {
        const { pid } = each;
        if ((isLate || !asked.has(pid)) && !signal(pid, isLate ? "SIGKILL" : "SIGTERM")) outOfReach.add(pid);
        asked.set(pid, each);
      }
      await sleep(POLL_MS);
    }
  }

  private async processes(): Promise<Process[]> {
    const names = (await readdir("/proc")).filter((name) => /^\d+$/.test(name));
    const all = (await Promise.all(names.map(processOf))).filter((each) => each !== null);
    // What began before this process is no part of the job, and reading its environment may hang.
    const since = all.find(({ pid }) => pid === process.pid)?.started ?? 0;
    const recent = all.filter(({ pid, started }) => started >= since && pid !== process.pid);
    const belongs = await Promise.all(recent.map((each) => this.belongs(each)));
    const found = recent.filter((_, i) => belongs[i]);
    for (const { pid, started } of found) {
      this.known.set(pid, started);
      found.push(...recent.filter((each) => each.parent === pid && !found.includes(each)));
    }
    return found;
  }

  private async belongs({ pid, session, started }: Process): Promise<boolean> {
    if (this.known.get(pid) === started || (session === this.pid && this.pid !== 0)) return true;
    const environment = await readFile(`/proc/${pid}/environ`, "latin1").catch(() => "");
    return environment.includes(`${this.marker}=`);
  }
}

/** Whether this process has a controlling terminal, whatever its standard streams are. */
export async function hasTerminal(): Promise<boolean> {
  return (await processOf("self"))?.hasTerminal === true;
}

/** Null: it has ended. */
async function processOf(name: string): Promise<Process | null> {
  const stat = await readFile(`/proc/${name}/stat`, "latin1").catch(() => "");
  // The fields of proc_pid_stat(5) from the third on. The second is a name, which may hold anything.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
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

/** False: it is another user's. */
function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    process.kill(pid, name);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "EPERM";
  }
  return true;
}
