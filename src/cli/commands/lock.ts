import { constants, hostname } from "node:os";
import { ErrorCode, type Handle, HoldfastError, type Session } from "../../client/index.js";
import { openSession } from "../connect.js";
import { parseDuration, usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { GuardedCommand } from "../lock/guarded.js";
import { watchTenure } from "../lock/tenure.js";
import { quoted } from "../../wire/shell.js";

/** Options of `holdfast lock`. */
export interface LockCommandOptions {
  readonly wait?: string;
  readonly shared?: boolean;
  readonly life: string;
  readonly share?: string;
}

/** Where locks of this command are files of a share. */
const DIRECTORY = ".locks";
const LIFE_MS_MIN = 5_000;
const LIFE_MS_MAX = 300_000;
/** After so long the user is told what the command waits for. */
const TELL_MS = 1_000;
const SLOW_MS = 3_000;
const NOT_FOUND = 127;
const NOT_RUNNABLE = 126;

/** `holdfast lock NAME -- COMMAND`: runs a command while none other runs under this name in the cluster. */
export async function lockAndRun(
  context: CliContext,
  name: string,
  command: readonly string[],
  options: LockCommandOptions,
): Promise<number> {
  if (command.length === 0)
    throw usageError(
      `lock ${name}: there is no command to run`,
      `write holdfast lock ${quoted(name)} -- COMMAND`,
    );
  const lifeMs = parseDuration(options.life, "--life");
  if (lifeMs < LIFE_MS_MIN || lifeMs > LIFE_MS_MAX)
    throw usageError(`--life ${options.life} is not between 5s and 5m`, "write --life 30s");
  const slow = setTimeout(() => context.say("the cluster has not responded yet: waiting"), SLOW_MS);
  const session = await openSession(context, {
    // Without its arguments, which may be passwords: everybody sees this name, and it goes into bundles.
    clientName: `${hostname()}, pid ${process.pid}: ${command[0]}`.slice(0, 100),
    deadlineMs: context.timeoutMs,
    sessionTimeoutMs: lifeMs,
  }).finally(() => clearTimeout(slow));
  const interrupted = (signal: NodeJS.Signals) =>
    void session.close().finally(() => process.exit(128 + constants.signals[signal]));
  process.once("SIGINT", interrupted).once("SIGTERM", interrupted);
  try {
    const held = await acquire(context, session, name, options, lifeMs);
    process.off("SIGINT", interrupted).off("SIGTERM", interrupted);
    return await run(context, session, held, name, command, lifeMs);
  } finally {
    await session.close();
  }
}

interface Held {
  readonly handle: Handle;
  readonly token: number;
}

async function acquire(
  context: CliContext,
  session: Session,
  name: string,
  options: LockCommandOptions,
  lifeMs: number,
): Promise<Held> {
  const handle = await session.open(await fileOf(session, name, options.share), {
    disposition: "open-if",
    timeoutMs: lifeMs,
  });
  const deadlineMs = deadlineOf(options.wait);
  const timer = setTimeout(() => {
    if (deadlineMs > TELL_MS) context.say(`${name} is held by another client: waiting. See holdfast locks`);
  }, TELL_MS);
  try {
    const { token } = await handle.lock(
      { offset: 0, length: 1 },
      { exclusive: options.shared !== true, deadlineMs },
    );
    return { handle, token };
  } catch (error) {
    throw error instanceof HoldfastError && IN_VAIN.has(error.code) ? taken(name) : error;
  } finally {
    clearTimeout(timer);
  }
}

/** What a call ends with that has waited for too long; what may have come of it goes with the session. */
const IN_VAIN: ReadonlySet<ErrorCode> = new Set([ErrorCode.DEADLINE_EXCEEDED, ErrorCode.OUTCOME_UNKNOWN]);

/** For ever, unless it is said otherwise. Not to wait at all is to wait for as long as a response takes. */
function deadlineOf(wait: string | undefined): number {
  if (wait === undefined) return Infinity;
  return wait === "0" ? TELL_MS : parseDuration(wait, "--wait");
}

function taken(name: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.DEADLINE_EXCEEDED,
    `${name} is held by another client; nothing was run`,
    {
      next: "holdfast locks shows the holder",
    },
  );
}

async function fileOf(session: Session, name: string, share = session.shares.toSorted()[0]): Promise<string> {
  if (/^[^:/]+:/.test(name)) return name;
  if (name.includes("/"))
    throw usageError(`${name} is not a valid lock name`, "omit the slashes, or name a file: share:/path");
  if (share === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_SHARE, "the cluster has no share to hold the lock file", {
      next: "add one to the configuration of all nodes",
    });
  await session.mkdir(`${share}:/${DIRECTORY}`).catch((error: HoldfastError) => {
    if (error.code !== ErrorCode.OBJECT_NAME_COLLISION) throw error;
  });
  return `${share}:/${DIRECTORY}/${name}`;
}

async function run(
  context: CliContext,
  session: Session,
  { handle, token }: Held,
  name: string,
  command: readonly string[],
  lifeMs: number,
): Promise<number> {
  let lost = "";
  const running = new GuardedCommand(command, { HOLDFAST_LOCK: name, HOLDFAST_TOKEN: String(token) });
  const unwatch = watchTenure(session, handle, lifeMs, {
    end(why) {
      lost ||= why;
      running.kill("SIGTERM");
    },
    kill: () => running.kill("SIGKILL"),
  });
  const ending = await running.ended;
  unwatch();
  if ("notStarted" in ending) {
    context.say(`holdfast: ${command[0]} cannot be run: ${ending.notStarted.message}`);
    return (ending.notStarted as NodeJS.ErrnoException).code === "ENOENT" ? NOT_FOUND : NOT_RUNNABLE;
  }
  if (lost === "") return ending.code;
  context.say(
    `holdfast: lock ${name} was lost, and ${command[0]} was terminated: ${lost}. Next: check how far it got`,
  );
  return EXIT.unavailable;
}
