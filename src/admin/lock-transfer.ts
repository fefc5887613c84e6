/** Passes a named lock to its next waiter. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Decoded } from "../wire/decoded.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { printable } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import { askAny, type AskedCluster } from "./ask.js";

const POLL_MS = 50;

export type LockState = Decoded<v1.INamedLockState>;

/** The lock as it is now. Throws NO_CHANGE if there is nothing to transfer. */
export async function planLockTransfer(cluster: AskedCluster, name: string): Promise<LockState> {
  const lock = await askAny(cluster, "GetLock", { name });
  if (lock.holders.length > 0 && lock.waiters.length > 0) return lock;
  const [holder] = lock.holders;
  throw new HoldfastError(
    ErrorCode.NO_CHANGE,
    holder === undefined
      ? `nobody has lock ${printable(name)}; nothing was changed`
      : `nobody waits for lock ${printable(name)}, so ${printable(holder.who)} keeps it; nothing was changed`,
    { next: holder === undefined ? "holdfast locks" : "start the program that is to take over" },
  );
}

/** Asks the holders of the plan, and no later one. So the request may be sent twice. */
export async function recallLock(
  cluster: AskedCluster,
  { share, name, newestToken }: LockState,
  how: Pick<v1.IRecallLock, "force" | "reason" | "requestedBy">,
): Promise<void> {
  await askAny(cluster, "RecallLock", { share, name, token: newestToken, ...how });
}

/** Resolves with the lock once the holders of the plan have gone, or with null if they still have it after `waitMs`. */
export async function untilPassedOn(
  cluster: AskedCluster,
  name: string,
  plan: LockState,
  waitMs: number,
): Promise<LockState | null> {
  const untilMs = performance.now() + waitMs;
  for (let pauseMs = POLL_MS; performance.now() < untilMs; pauseMs = Math.min(2 * pauseMs, 5 * POLL_MS)) {
    await sleep(pauseMs);
    const lock = await askAny(cluster, "GetLock", { name });
    if (lock.holders.every(({ token }) => token > plan.newestToken)) return lock;
  }
  return null;
}
