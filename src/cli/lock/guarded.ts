import type { ChildProcess } from "node:child_process";
import { constants } from "node:os";
import type { GrantedLock } from "../../client/index.js";
import { hostMs, type Process, thisProcess } from "../../watchdog/processes.js";
import { ErrorCode, type HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { GroupWitness } from "./group-witness.js";
import type { Guard } from "./guard.js";
import { isUnderNohup, withOriginalBytes } from "./inheritance.js";
import { GRACE_MS, type Job } from "./job.js";

/** How a command ended: with an exit code as shells say it, by the loss of its lock, or before it began. */
export type Ending =
  | { readonly code: number; readonly isInterrupted?: boolean }
  | { readonly lost: string }
  | { readonly notStarted: Error };

export type HeldLock = Pick<GrantedLock, "name" | "token" | "lost" | "recalled" | "leftMs">;

export interface Command {
  /** The last arguments of this process. */
  readonly words: readonly string[];
  /** Those above 2 that it inherits. */
  readonly descriptors: readonly number[];
  readonly say: (line: string) => void;
}

/** These go to the whole job, and the others to the command alone. */
const STOPPING: readonly NodeJS.Signals[] = ["SIGTERM", "SIGHUP", "SIGINT", "SIGQUIT"];
const PASSED_ON: readonly NodeJS.Signals[] = [...STOPPING, "SIGUSR1", "SIGUSR2"];
/** So long after the command's end, the user is told which processes keep the lock. */
const TELL_MS = 3_000;
const NAMED_MAX = 8;

/** The job gets SIGTERM and SIGKILL when these parts of the lock's life are left. */
const TERM_AT = 0.45;
const KILL_AT = 0.15;
const CHECKS_PER_LIFE = 50;

/** Runs a command while the lock is held. Resolves when the command has ended, with all that it has started. */
export async function runGuarded(
  command: Command,
  lock: HeldLock,
  lifeMs: number,
  guard: Guard,
): Promise<Ending> {
  const { job } = guard;
  const onTerminal = thisProcess().hasTerminal;
  await guard.ready();
  let killAtMs = 0;
  let lost = "";
  let ending = Promise.resolve();
  const check = () => {
    if (lost !== "") return;
    const leftMs = lock.leftMs();
    const isRevoked =
      lock.lost.aborted && (lock.lost.reason as HoldfastError).code !== ErrorCode.DEADLINE_EXCEEDED;
    killAtMs = hostMs() + (isRevoked ? GRACE_MS : leftMs - lifeMs * KILL_AT);
    guard.tell({ killAtMs });
    if (isRevoked) lost = "the cluster has revoked the lock";
    else if (lock.recalled.aborted) lost = "an operator has passed it to its next waiter";
    else if (leftMs <= lifeMs * TERM_AT) lost = `no node has responded for ${Math.round(lifeMs / 2_000)} s`;
    else return;
    ending = job.end(() => killAtMs).then((signalled) => sayTerminated(command, signalled));
  };
  const timer = setInterval(check, lifeMs / CHECKS_PER_LIFE);
  for (const signal of [lock.lost, lock.recalled]) signal.addEventListener("abort", check);
  try {
    check();
    if (lost !== "") return { lost };
    const ended = await run({
      guard,
      command,
      onTerminal,
      env: {
        ...process.env,
        HOLDFAST_LOCK: lock.name,
        HOLDFAST_TOKEN: String(lock.token),
      },
      killAtMs: () => killAtMs,
      isLost: () => lost !== "",
    });
    // If this process was stopped, the guard may be what has ended the command.
    check();
    return lost === "" ? ended : { lost };
  } finally {
    await ending;
    clearInterval(timer);
    for (const signal of [lock.lost, lock.recalled]) signal.removeEventListener("abort", check);
    guard.tell({ hasEnded: true });
  }
}

interface Run {
  readonly guard: Guard;
  readonly command: Command;
  readonly onTerminal: boolean;
  readonly env: NodeJS.ProcessEnv;
  /** By `hostMs`: when the lock allows the job no more time. */
  readonly killAtMs: () => number;
  readonly isLost: () => boolean;
}

/** Runs the command, and waits for what it leaves behind. Without a terminal the command is a session of its own. */
async function run({ guard, command, onTerminal, env, killAtMs, isLost }: Run): Promise<Ending> {
  const { job } = guard;
  const witness = new GroupWitness(!onTerminal);
  const ignoresHangup = isUnderNohup();
  const words = [...(ignoresHangup && onTerminal ? ["nohup", "--"] : []), ...command.words];
  let child: ChildProcess | undefined;
  let isInterrupted = false;
  /** A signal that came after the command's end. */
  let late: NodeJS.Signals | undefined;
  const onSignal = async (signal: NodeJS.Signals) => {
    const isRunning = child?.exitCode === null && child.signalCode === null;
    if (signal === "SIGHUP" && ignoresHangup) return;
    const isStopping = STOPPING.includes(signal);
    isInterrupted ||= isStopping;
    if (isStopping && !isRunning) late = signal;
    else if (await witness.gotItToo(signal)) return;
    else if (isStopping) await job.signal(signal);
    else child?.kill(signal);
  };
  const listener = (signal: NodeJS.Signals) => void onSignal(signal);
  for (const signal of PASSED_ON) process.on(signal, listener);
  try {
    child = guard.start(
      withOriginalBytes({ words, env }, command.words.length),
      command.descriptors,
      !onTerminal,
    );
    const ended = endOf(child);
    if (child.pid === undefined) return await ended;
    const ending = await ended;
    await waitForRest(job, command, () => late !== undefined || isLost());
    if (!("code" in ending)) return ending;
    if (late === undefined) return isInterrupted ? { ...ending, isInterrupted } : ending;
    const graceEndsMs = hostMs() + GRACE_MS;
    const signalled = await job.end(() => Math.min(graceEndsMs, killAtMs()), true);
    sayTerminated(command, signalled);
    return { code: ending.code || (signalled.length > 0 ? codeOf(late) : 0), isInterrupted };
  } finally {
    for (const signal of PASSED_ON) process.off(signal, listener);
    witness.close();
  }
}

function endOf(child: ChildProcess): Promise<Ending> {
  return new Promise((resolve) => {
    // A signal that cannot be sent is an error too.
    child.on("error", (notStarted) => child.pid === undefined && resolve({ notStarted }));
    child.once("exit", (code, signal) => resolve({ code: signal === null ? (code ?? 0) : codeOf(signal) }));
  });
}

function codeOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

async function waitForRest(job: Job, { words, say }: Command, givesUp: () => boolean): Promise<void> {
  const tellAtMs = hostMs() + TELL_MS;
  await job.finished(() => givesUp() || hostMs() >= tellAtMs);
  if (givesUp() || hostMs() < tellAtMs) return;
  const left = await job.attached();
  if (left.length > 0) say(`${words[0]} has ended: keeping the lock, and waiting for ${listed(left)}`);
  await job.finished(givesUp);
}

function sayTerminated({ say }: Command, signalled: readonly Process[]): void {
  if (signalled.length > 0) say(`holdfast: terminated ${listed(signalled)}`);
}

function listed(processes: readonly Process[]): string {
  const named = processes.slice(0, NAMED_MAX).map(({ name, pid }) => `${printable(name)} (pid ${pid})`);
  const more = processes.length - named.length;
  return `${named.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}
