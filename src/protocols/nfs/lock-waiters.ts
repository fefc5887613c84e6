import { BoundedMap } from "../../runtime/bounded-map.js";
import { sleep } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NfsClient } from "./client.js";
import type { NfsParts } from "./model.js";

const CHECK_MS = 50;
/** Linux asks again after 30 s, if its program still waits. */
const FORGOTTEN_MS = 35_000;

interface Waiter {
  /** CB_NOTIFY_LOCK, encoded. */
  readonly callback: Buffer;
  /** Null: another node has denied the lock. */
  readonly wanted: v1.ILockQuery | null;
  readonly untilMs: number;
}

/**
 * The blocking locks that a client was denied. It is called back once this node's copy of the state has no lock in the way, and
 * then asks again (RFC 8881, 20.11). Linux relies on that, and hardly polls. So the client's record has the callbacks, and the
 * next node sends them all.
 */
export class LockWaiters {
  private readonly waiters = new BoundedMap<string, Waiter>(limits.nfsLockWaitersMax);
  private isWatching = false;

  constructor(
    private readonly parts: NfsParts,
    private readonly client: Pick<NfsClient, "callBack" | "isDropped">,
  ) {}

  get callbacks(): Buffer[] {
    return Array.from(this.waiters.values(), ({ callback }) => callback);
  }

  add(callback: Buffer, wanted: Waiter["wanted"]): void {
    const untilMs = this.parts.runtime.clock.monotonicMs() + FORGOTTEN_MS;
    // The threads of a process are one owner, and may wait for different ranges.
    this.waiters.renew(`${callback.toString("hex")} ${wanted?.lock?.offset}`, { callback, wanted, untilMs });
    if (!this.isWatching) void this.watch();
  }

  private async watch(): Promise<void> {
    const { parts, client, waiters } = this;
    this.isWatching = true;
    while (waiters.size > 0 && !client.isDropped) {
      await sleep(parts.runtime.scheduler, CHECK_MS);
      for (const [key, waiter] of waiters) {
        const isFree = waiter.wanted === null || parts.state().testLock(waiter.wanted) === null;
        const isOver =
          waiter.untilMs < parts.runtime.clock.monotonicMs() ||
          (isFree && (await client.callBack(waiter.callback)));
        if (isOver && waiters.get(key) === waiter) waiters.delete(key);
      }
    }
    this.isWatching = false;
  }
}
