import type { Replica } from "../../replica/index.js";
import { type ClaimRecord, lockKey } from "../../state/index.js";
import type { v1 } from "../../wire/index.js";
import type { LockName } from "../../wire/named-locks.js";

export interface Observer extends LockName {
  tell(view: v1.ILockView): void;
}

/** The observers at one node. */
export class LockObservers {
  private readonly byLock = new Map<string, Set<Observer>>();

  constructor(private readonly replica: Pick<Replica, "state">) {}

  add(observer: Observer): void {
    const key = lockKey(observer.share, observer.name);
    this.byLock.set(key, (this.byLock.get(key) ?? new Set()).add(observer));
  }

  remove(observer: Observer): void {
    const key = lockKey(observer.share, observer.name);
    const all = this.byLock.get(key);
    if (all?.delete(observer) && all.size === 0) this.byLock.delete(key);
  }

  changed(locks: readonly LockName[], revision: number): void {
    if (this.byLock.size === 0) return;
    for (const [key, lock] of new Map(locks.map((each) => [lockKey(each.share, each.name), each]))) {
      const observers = this.byLock.get(key);
      if (observers === undefined) continue;
      const view = this.viewOf(lock, revision);
      for (const observer of observers) observer.tell(view);
    }
  }

  /** The oldest holder's token never falls, whichever shared holder leaves. Positions grow through a restore, as tokens do. */
  viewOf(lock: LockName, revision: number): v1.ILockView {
    const { state } = this.replica;
    let oldest: ClaimRecord | undefined;
    for (const holder of state.lockHolders(lock))
      if (oldest === undefined || (holder.token - oldest.token || holder.number - oldest.number) < 0)
        oldest = holder;
    const { tokenOffset, formerUids, uid } = state.cluster();
    const [position, lineage] = [revision + tokenOffset, formerUids[0] ?? uid];
    return { token: oldest?.token ?? 0, value: oldest?.value ?? "", position, lineage };
  }
}
