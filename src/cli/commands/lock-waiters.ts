import type { Decoded } from "../../wire/decoded.js";
import { toBigInt, type v1 } from "../../wire/index.js";

/** In a table's cell; JSON has them all. */
const SHOWN = 3;

export type Waiter = ReturnType<typeof waitersFor>[number];

/** Those who wait for a range that meets this lock, in the order of their turns. */
export function waitersFor(
  lock: Decoded<v1.ILockRecord>,
  { share, path }: Decoded<v1.IHandleRecord>,
  waits: readonly Decoded<v1.IWait>[],
) {
  return waits
    .filter((wait) => wait.share === share && wait.path === path && wait.lock && meet(wait.lock, lock))
    .map((wait) => ({
      client: wait.clientName || wait.who,
      session: String(wait.sessionId),
      exclusive: wait.lock?.exclusive ?? false,
    }));
}

export function waitersCell(waiters: readonly Waiter[]): string {
  const names = waiters.slice(0, SHOWN).map(({ client }) => client);
  return [...names, ...(waiters.length > SHOWN ? [`${waiters.length - SHOWN} more`] : [])].join("; ");
}

/** A wanted length of zero reaches to the end, as POSIX has it. */
function meet(wanted: v1.ILockRecord, held: v1.ILockRecord): boolean {
  const [from, length, heldFrom] = [toBigInt(wanted.offset), toBigInt(wanted.length), toBigInt(held.offset)];
  return from < heldFrom + toBigInt(held.length) && (length === 0n || heldFrom < from + length);
}
