import { spawnSync } from "node:child_process";
import { readFile } from "node:fs/promises";
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import {
  allPids,
  hostMs,
  isRunning,
  lockLimitOf,
  type Process,
  type ProcessId,
  processOf,
  TICKS_PER_SECOND,
} from "./processes.js";

/** Between two looks at a process that is to end. */
export const POLL_MS = 20;
/** Between two searches that only keep up with the tree. */
const FOLLOW_MS = 5_000;
const MARK_TRIES = 5;
/** A watchdog does none of a program's work. Two of them would otherwise wait for each other. */
export const WATCHDOG_TITLE = "holdfast-watchdog";
/** The kernel keeps 15 bytes of a name. */
const WATCHDOG_NAME = WATCHDOG_TITLE.slice(0, 15);

/** What another process needs to find the tree. */
export interface TreeId {
  /** 12 hexadecimal digits that no other tree of the host has. */
  readonly mark: string;
  /** The process that starts the tree. It is no part of it. */
  readonly origin: ProcessId;
}

/**
 * All that a process has started, also after that process has died. A process belongs if its parent does, if it is in a session
 * that a member leads, or if it has inherited one of two marks:
 *
 * - a huge value of RLIMIT_LOCKS, which Linux ignores. It passes to the children of all threads, whatever their session, user or
 *   environment. But it takes prlimit(1) to set it, and a tree inside this one replaces it.
 * - a variable in the environment.
 */
export class ProcessTree {
  readonly variable: string;
  private readonly limit: string;
  /** When each began, by pid: an orphan has lost the parent by which it was found. */
  private readonly members = new Map<number, number>();
  /** The same for processes without a mark, which need not be read again. */
  private readonly strangers = new Map<number, number>();
  private readonly sessions = new Set<number>();

  constructor(readonly id: TreeId) {
    this.variable = `HOLDFAST_JOB_${id.mark}`;
    this.limit = String(2 ** 52 + Number.parseInt(id.mark, 16));
  }

  /** Marks what the process starts from now on. Returns a function that undoes it. */
  mark(pid: number): () => void {
    const before = lockLimitOf(pid);
    const set = (limit: string) => {
      const args = [`--pid=${pid}`, `--locks=${limit}:`];
      // A signal to the process group ends prlimit too. A mark that stayed would make the guard's own helpers part of the job.
      for (let tries = 0; tries < MARK_TRIES; tries++)
        if (spawnSync("prlimit", args, { stdio: "ignore" }).signal === null) return;
    };
    if (before !== this.limit) set(this.limit);
    return () => set(before);
  }

  /** Adds a process that may have no mark. */
  adopt({ pid, started }: ProcessId): void {
    this.members.set(pid, started);
  }

  /** Adds all in the session that this process has begun. */
  adoptSession(leader: number): void {
    this.sessions.add(leader);
  }

  forgetSession(leader: number): void {
    this.sessions.delete(leader);
  }

  /** Searches now and then. That keeps hold of members without a mark, and leaves little to read for the search that matters. */
  follow(): void {
    const search = () => void this.processes().catch(() => undefined);
    setInterval(search, FOLLOW_MS).unref();
    search();
  }

  /** Resolves with true when no process is left of those that `counts`, and with false as soon as `givesUp` says so. */
  async hasEnded(givesUp: () => boolean, counts: (each: Process) => boolean = () => true): Promise<boolean> {
    for (let [one] = await this.processes(counts); one !== undefined; [one] = await this.processes(counts)) {
      // A search reads about every process of the host, so one process is watched for as long as it stays.
      const sinceMs = hostMs();
      for (let now: Process | null = one; now?.started === one.started && works(now) && counts(now); ) {
        if (givesUp()) return false;
        await sleep(Math.min(POLL_MS, hostMs() - sinceMs));
        now = processOf(one.pid);
      }
    }
    return true;
  }

  /** The members that `counts`. The result is empty only if there are none, even while they fork and exit. */
  async processes(counts: (each: Process) => boolean = () => true): Promise<Process[]> {
    const { origin } = this.id;
    const listed = new Set([origin.pid, process.pid]);
    const recent: Process[] = [];
    const found = new Set<Process>();
    // A process that ends between the listing and its turn may have left a child, which only the next listing has.
    for (let round = 0, isInDoubt = true; isInDoubt; round++) {
      const pids = allPids().filter((pid) => !listed.has(pid));
      for (const pid of pids) listed.add(pid);
      const running = pids.map(processOf).filter((each) => each !== null);
      // What began before the origin is no part of the tree, and reading its environment may hang.
      const fresh = running.filter(({ started }) => started >= origin.started);
      const verdicts = await Promise.all(fresh.map((each) => this.belongs(each)));
      recent.push(...fresh);
      for (const each of fresh.filter((_, i) => verdicts[i])) found.add(each);
      for (const member of found) {
        this.adopt(member);
        for (const child of recent) if (child.parent === member.pid) found.add(child);
      }
      if ([...found].some((each) => works(each) && counts(each))) break;
      isInDoubt = round === 0 || running.length < pids.length || verdicts.includes(null);
    }
    for (const known of [this.members, this.strangers])
      for (const [pid, started] of known)
        if (!listed.has(pid) && !isRunning({ pid, started })) known.delete(pid);
    return [...found].filter((each) => works(each) && counts(each));
  }

  /** Null: it has ended before that was clear. */
  private async belongs(each: Process): Promise<boolean | null> {
    const { pid, session, started } = each;
    if (this.members.get(pid) === started || this.sessions.has(session)) return true;
    if (this.strangers.get(pid) === started) return false;
    if (lockLimitOf(pid) === this.limit) return true;
    // A process that is just being started gets its environment with its program.
    const isSettled = started < (uptime() - 1) * TICKS_PER_SECOND;
    const environment = await readFile(`/proc/${pid}/environ`, "latin1").catch(() => "");
    if (environment.includes(`${this.variable}=`)) return true;
    if (!isRunning(each)) return null;
    if (isSettled) this.strangers.set(pid, started);
    return false;
  }
}

function works({ name }: Process): boolean {
  return name !== WATCHDOG_NAME;
}

/** The children of a process that runs, with theirs. */
export function descendantsOf(pid: number): Process[] {
  const all = allPids()
    .map(processOf)
    .filter((each) => each !== null);
  const found = new Set(all.filter(({ parent }) => parent === pid));
  for (const member of found) for (const child of all) if (child.parent === member.pid) found.add(child);
  return [...found];
}
