import { constants, hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { ErrorCode, HoldfastError, type GrantedLock, type Session } from "../../client/index.js";
import { hostMs } from "../../watchdog/processes.js";
import { programWatchdog } from "../../watchdog/program-watchdog.js";
import { openWatchedSession } from "../connect.js";
import { parseDuration, usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { Guard } from "../lock/guard.js";
import { type Ending, runGuarded } from "../lock/guarded.js";
import { inheritedDescriptors, isUnderNohup } from "../lock/inheritance.js";
import { checkWords, lockTarget } from "../lock/target.js";
import { millisecondsOf } from "../../wire/typed-values.js";

/** Options of `holdfast lock`. */
export interface LockCommandOptions {
  readonly wait?: string;
  readonly timeout?: string;
  readonly shared?: boolean;
  readonly life: string;
  readonly share?: string;
  readonly minHold?: string;
}

const LIFE_MS_MIN = 5_000;
const LIFE_MS_MAX = 300_000;
/** After so long the user is told what the command waits for. */
const TELL_MS = 1_000;
const SLOW_MS = 3_000;
const LAST_TRY_MS = 5_000;
const NOT_FOUND = 127;
const NOT_RUNNABLE = 126;

/** `holdfast lock NAME -- COMMAND`: runs a command while none other runs under this name in the cluster. */
export async function lockAndRun(
  context: CliContext,
  name: string,
  command: readonly string[],
  options: LockCommandOptions,
): Promise<number> {
  checkWords(name, command, process.argv);
  const descriptors = inheritedDescriptors();
  if (isUnderNohup()) process.on("SIGHUP", () => {});
  // A message that cannot be written, as after a hangup, must not end the job.
  process.stderr.on("error", () => {});
  const lifeMs = parseDuration(options.life, "--life");
  if (lifeMs < LIFE_MS_MIN || lifeMs > LIFE_MS_MAX)
    throw usageError(`--life ${options.life} is not between 5s and 5m`, "write --life 30s");
  const waitMs = durationOf(options.wait, "--wait") ?? durationOf(options.timeout, "--timeout") ?? Infinity;
  const holdMs = durationOf(options.minHold, "--min-hold") ?? 0;
  const wanted = { name, target: lockTarget(name, options.share), waitMs, shared: options.shared === true };
  const guard = new Guard();
  guard.tell({ lifeMs });
  let session: Session | undefined;
  const close = async () => {
    await session?.close();
    await guard.close();
  };
  const interrupted = (signal: NodeJS.Signals) =>
    void close().finally(() => process.exit(128 + constants.signals[signal]));
  try {
    session = await openGuarded(context, guard, command, lifeMs);
    process.once("SIGINT", interrupted).once("SIGTERM", interrupted);
    const lock = await acquire(context, session, wanted);
    const holdUntilMs = hostMs() + holdMs;
    guard.tell({ holdUntilMs });
    process.off("SIGINT", interrupted).off("SIGTERM", interrupted);
    const job = { words: command, descriptors, say: (line: string) => context.say(line) };
    const ending = await runGuarded(job, { ...lock, name }, lifeMs, guard);
    const code = exitCodeOf(context, ending, name, command);
    if ("code" in ending && ending.isInterrupted) return code;
    process.once("SIGINT", interrupted).once("SIGTERM", interrupted);
    while (hostMs() < holdUntilMs && !lock.lost.aborted && !lock.recalled.aborted)
      await sleep(Math.min(holdUntilMs - hostMs(), TELL_MS));
    return code;
  } finally {
    await close();
  }
}

function openGuarded(context: CliContext, guard: Guard, command: readonly string[], lifeMs: number) {
  const slow = setTimeout(() => context.say("the cluster has not responded yet: waiting"), SLOW_MS);
  const options = {
    // Without its arguments, which may be passwords: everybody sees this name, and it goes into bundles.
    clientName: `${hostname()}, pid ${process.pid}: ${command[0]}`.slice(0, 100),
    deadlineMs: context.timeoutMs,
    sessionTimeoutMs: lifeMs,
  };
  // The user has not asked for a watchdog, so a lock that can have none gives no warning.
  const watchdog = { ...programWatchdog(context.tls, (word) => guard.tell({ word })), warn: () => {} };
  return openWatchedSession(context, options, watchdog).finally(() => clearTimeout(slow));
}

function durationOf(text: string | undefined, flag: string): number | undefined {
  if (text === undefined) return undefined;
  return text === "0" || millisecondsOf(text) === 0 ? 0 : parseDuration(text, flag);
}

interface Wanted {
  readonly name: string;
  readonly target: string;
  readonly waitMs: number;
  readonly shared: boolean;
}

async function acquire(context: CliContext, session: Session, wanted: Wanted): Promise<GrantedLock> {
  const { name, target, waitMs, shared } = wanted;
  const untilMs = performance.now() + waitMs;
  const tryLock = (deadlineMs: number) =>
    session.tryLock(target, { shared, deadlineMs, watchdog: true }).catch((error: unknown) => {
      const { code } = HoldfastError.from(error);
      if (waitMs > 0 && code === ErrorCode.FILE_NOT_AVAILABLE) return null;
      throw IN_VAIN.has(code) ? outage(name) : error;
    });
  // However short the wait is, a free lock is taken.
  const free = await tryLock(context.timeoutMs);
  if (free !== null) return free;
  const deadlineMs = untilMs - performance.now();
  if (deadlineMs <= 0) throw taken(name);
  const timer = setTimeout(() => {
    if (deadlineMs > TELL_MS) context.say(`${name} is held by another client: waiting. See holdfast locks`);
  }, TELL_MS);
  try {
    return await session.lock(target, { shared, deadlineMs, watchdog: true });
  } catch (error) {
    if (!IN_VAIN.has(HoldfastError.from(error).code)) throw error;
    // A wait runs out in an outage too. Only a response shows that the lock is still held.
    const last = await tryLock(Math.min(context.timeoutMs, LAST_TRY_MS));
    if (last === null) throw taken(name);
    return last;
  } finally {
    clearTimeout(timer);
  }
}

/** What a call ends with that has waited for too long; what may have come of it goes with the session. */
const IN_VAIN: ReadonlySet<ErrorCode> = new Set([ErrorCode.DEADLINE_EXCEEDED, ErrorCode.OUTCOME_UNKNOWN]);

function taken(name: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.DEADLINE_EXCEEDED,
    `${name} is held by another client; nothing was run`,
    {
      next: "holdfast locks shows the holder",
    },
  );
}

function outage(name: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.NO_QUORUM,
    `the cluster did not respond to the request for ${name}; nothing was run`,
    { next: "holdfast status" },
  );
}

function exitCodeOf(context: CliContext, ending: Ending, name: string, command: readonly string[]): number {
  if ("notStarted" in ending) {
    context.say(`holdfast: ${command[0]} cannot be run: ${ending.notStarted.message}`);
    return (ending.notStarted as NodeJS.ErrnoException).code === "ENOENT" ? NOT_FOUND : NOT_RUNNABLE;
  }
  if ("code" in ending) return ending.code;
  context.say(
    `holdfast: lock ${name} was lost, and ${command[0]} was terminated: ${ending.lost}. Next: check how far it got`,
  );
  return EXIT.unavailable;
}
