import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { constants } from "node:os";
import { fileURLToPath } from "node:url";
import type { NamedLock } from "../../client/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { GuardOrder } from "./guard-main.js";
import { GRACE_MS, hostMs, Job } from "./job.js";

/** How a command ended: with an exit code as shells say it, by the loss of its lock, or before it began. */
export type Ending = { readonly code: number } | { readonly lost: string } | { readonly notStarted: Error };

export type HeldLock = Pick<NamedLock, "name" | "token" | "lost" | "leftMs">;

/** A terminal sends these to everybody in front of it by itself. */
const OF_TERMINAL: ReadonlySet<NodeJS.Signals> = new Set(["SIGINT", "SIGQUIT"]);
const PASSED_ON = [
  "SIGTERM",
  "SIGHUP",
  "SIGUSR1",
  "SIGUSR2",
  "SIGINT",
  "SIGQUIT",
] as const satisfies NodeJS.Signals[];

/** The job gets SIGTERM and SIGKILL when these parts of the lock's life are left. */
const TERM_AT = 0.45;
const KILL_AT = 0.15;
const CHECKS_PER_LIFE = 50;

/** Runs a command while the lock is held. Resolves when the command has ended, with all that it has started. */
export async function runGuarded(
  command: readonly string[],
  lock: HeldLock,
  lifeMs: number,
): Promise<Ending> {
  const job = new Job(`HOLDFAST_JOB_${randomBytes(8).toString("hex")}`);
  const guard = await startGuard(job);
  const tell = (order: GuardOrder) => guard.stdin?.write(`${JSON.stringify(order)}\n`);
  let killAtMs = 0;
  let lost = "";
  let ending = Promise.resolve();
  const check = () => {
    if (lost !== "") return;
    const leftMs = lock.leftMs();
    const isRevoked =
      lock.lost.aborted && (lock.lost.reason as HoldfastError).code !== ErrorCode.DEADLINE_EXCEEDED;
    killAtMs = hostMs() + (isRevoked ? GRACE_MS : leftMs - lifeMs * KILL_AT);
    tell({ killAtMs });
    if (leftMs > lifeMs * TERM_AT) return;
    lost = isRevoked
      ? "the cluster has revoked the lock"
      : `no node has responded for ${Math.round(lifeMs / 2_000)} s`;
    ending = job.end(() => killAtMs);
  };
  const timer = setInterval(check, lifeMs / CHECKS_PER_LIFE);
  lock.lost.addEventListener("abort", check);
  try {
    check();
    if (lost !== "") return { lost };
    const ended = await run(command, lock, job, (pid) => tell({ pid }));
    // If this process was stopped, the guard may be what has ended the command.
    check();
    if (lost !== "") return { lost };
    const graceEndsMs = hostMs() + GRACE_MS;
    await job.end(() => Math.min(graceEndsMs, killAtMs), true);
    return ended;
  } finally {
    await ending;
    clearInterval(timer);
    lock.lost.removeEventListener("abort", check);
    guard.kill("SIGKILL");
  }
}

async function startGuard({ marker }: Job): Promise<ChildProcess> {
  const program = fileURLToPath(new URL("guard-main.js", import.meta.url));
  const guard = spawn(process.execPath, [program, marker], {
    stdio: ["pipe", "pipe", "ignore"],
    detached: true,
  });
  // Without its guard, this process still ends the job in time.
  guard.stdin.on("error", () => {});
  const isReady = await Promise.race([
    once(guard.stdout, "data").then(() => true),
    once(guard, "exit").then(() => false),
  ]);
  if (isReady) return guard;
  throw new HoldfastError(
    ErrorCode.INTERNAL,
    `${program}, which guards the command, did not start; nothing was run`,
  );
}

/** Without a terminal the command is a session of its own. Signals go on to it. */
async function run(
  [program = "", ...args]: readonly string[],
  { name, token }: HeldLock,
  job: Job,
  onStarted: (pid: number) => void,
): Promise<Ending> {
  const alone = process.stdin.isTTY !== true;
  const env = { ...process.env, HOLDFAST_LOCK: name, HOLDFAST_TOKEN: String(token), [job.marker]: "1" };
  const child = spawn(program, args, { stdio: "inherit", detached: alone, env });
  const ended = new Promise<Ending>((resolve) => {
    child.once("error", (notStarted) => resolve({ notStarted }));
    child.once("exit", (code, signal) =>
      resolve({ code: code ?? 128 + (signal === null ? 0 : constants.signals[signal]) }),
    );
  });
  const { pid } = child;
  if (pid === undefined) return ended;
  const forward = (signal: NodeJS.Signals) => {
    try {
      if (alone || !OF_TERMINAL.has(signal)) process.kill(alone ? -pid : pid, signal);
    } catch {
      // It has ended meanwhile.
    }
  };
  for (const signal of PASSED_ON) process.on(signal, forward);
  onStarted(pid);
  await job.began(pid, alone);
  return ended.finally(() => {
    for (const signal of PASSED_ON) process.off(signal, forward);
  });
}
