import type { PersistBatch } from "../../../src/raft/index.js";
import { DiskContents, type Write } from "./disk-contents.js";
import type { RegisterState } from "./register-state.js";
import { diskMutant } from "./mutants.js";

/** How a disk misbehaves. */
export interface DiskFaults {
  readonly syncMeanUs: number;
  /** Rare long syncs. */
  readonly stallRate: number;
  readonly stallMaxUs: number;
  /** Chance that a sync fails: the member stops. */
  readonly syncErrorRate: number;
  /** The end of a sync is noticed up to this much later than it happened. */
  readonly noticeMaxUs: number;
  /** Chance that a crash leaves the first lost write half written. */
  readonly tornWriteRate: number;
}

/** A disk that is fast and never fails. */
export const SOUND_DISK: DiskFaults = {
  syncMeanUs: 300,
  stallRate: 0,
  stallMaxUs: 0,
  syncErrorRate: 0,
  noticeMaxUs: 0,
  tornWriteRate: 0,
};

/** Batches that a full disk still takes: the space that the storage keeps in reserve. */
const RESERVED_BATCHES = 40;

interface Queued {
  readonly write: Write;
  readonly sync: boolean;
  readonly done: ((ok: boolean) => void) | null;
}

/**
 * A member's disk as its storage presents it: one write-ahead log, so writes become durable in the order in which they
 * were issued, some only because a later one was synced. A crash loses the unsynced tail from a random point on: whole
 * writes, because the storage's checksums drop a torn one.
 */
export class CoreDisk extends DiskContents {
  private queue: Queued[] = [];
  private syncing = false;
  private life = 0;
  /** Completions are noticed in order. */
  private noticedUs = 0;
  hungUntilUs = 0;
  /** No space for entries until then, but for what is kept in reserve. */
  fullUntilUs = 0;
  private reserveLeft = RESERVED_BATCHES;
  faults: DiskFaults = SOUND_DISK;

  get isFull(): boolean {
    return this.fullUntilUs > this.sim.nowUs;
  }

  get reserveIsGone(): boolean {
    return this.isFull && this.reserveLeft <= 0;
  }

  /** A batch of the core; `done(true)` once it is durable, `done(false)` when the disk failed for good. */
  writeBatch(batch: PersistBatch, installed: RegisterState | null, done: (ok: boolean) => void): void {
    if (!this.isFull) this.reserveLeft = RESERVED_BATCHES;
    else if (batch.entries.length > 0 && this.reserveLeft-- <= 0) {
      this.sim.tally.fault("write failed on a full disk");
      const { life } = this;
      this.sim.after(1, () => life === this.life && done(false));
      return;
    }
    this.enqueue({ write: { kind: "batch", batch, installed }, sync: batch.mustSync, done });
  }

  /** The applied state, not synced: a later sync covers it. */
  writeState(state: RegisterState): void {
    this.enqueue({ write: { kind: "state", state }, sync: false, done: null });
  }

  /** Forgets the log up to `index`, not synced. */
  writeCompaction(index: number): void {
    this.enqueue({ write: { kind: "compact", index }, sync: false, done: null });
  }

  private enqueue(queued: Queued): void {
    this.queue.push(queued);
    this.pump();
  }

  /** One sync at a time; while it runs, the next group collects. */
  private pump(): void {
    if (this.syncing) return;
    this.settleUnsynced();
    let count = 0;
    for (let i = 0; i < this.queue.length; i++) if ((this.queue[i] as Queued).sync) count = i + 1;
    if (count === 0) return;
    this.syncing = true;
    const { life } = this;
    this.sim.after(this.syncDelay(), () => {
      if (life !== this.life) return;
      this.finishSync(count);
    });
  }

  private syncDelay(): number {
    const { faults, prng } = this;
    let delay = prng.exponential(faults.syncMeanUs) + 20;
    if (faults.stallRate > 0 && prng.chance(faults.stallRate)) {
      delay += prng.below(faults.stallMaxUs);
      this.sim.tally.fault("slow sync");
    }
    const hung = this.hungUntilUs - this.sim.nowUs;
    return hung > 0 ? hung + delay : delay;
  }

  /** A batch that asks for no sync counts as durable as soon as all batches before it are; its write stays queued. */
  private settleUnsynced(): void {
    for (let i = 0; i < this.queue.length; i++) {
      const queued = this.queue[i] as Queued;
      if (queued.sync) return;
      if (queued.done === null) continue;
      this.queue[i] = { write: queued.write, sync: false, done: null };
      this.notice([queued.done], 1);
    }
  }

  /** The process learns that writes are done: at once or some time after, and always in order. */
  private notice(dones: readonly ((ok: boolean) => void)[], afterUs: number): void {
    const { noticeMaxUs } = this.faults;
    const { nowUs } = this.sim;
    const lateUs = afterUs + (noticeMaxUs > 0 ? this.prng.below(noticeMaxUs) : 0);
    if (lateUs === 0 && this.noticedUs <= nowUs) {
      for (const done of dones) this.callback(done)();
      return;
    }
    this.noticedUs = Math.max(this.noticedUs, nowUs + lateUs);
    for (const done of dones) this.sim.at(this.noticedUs, this.callback(done));
  }

  private callback(done: (ok: boolean) => void): () => void {
    const { life } = this;
    return () => {
      if (life === this.life) done(true);
    };
  }

  private finishSync(count: number): void {
    const { faults } = this;
    this.syncing = false;
    if (faults.syncErrorRate > 0 && this.prng.chance(faults.syncErrorRate)) {
      this.sim.tally.fault("sync error");
      if (diskMutant.syncErrorIgnored) {
        this.notice(donesOf(this.queue.splice(0, count)), 0);
        this.pump();
        return;
      }
      this.queue.find(({ done }) => done !== null)?.done?.(false);
      return;
    }
    const group = this.queue.splice(0, count);
    for (const { write } of group) this.perform(write);
    this.notice(donesOf(group), 0);
    this.pump();
  }

  /** Power is gone: of what is not synced, a random number of whole writes made it, in order. */
  crash(keepAll: boolean): void {
    this.life++;
    this.syncing = false;
    this.hungUntilUs = 0;
    this.noticedUs = 0;
    const kept = keepAll ? this.queue.length : this.prng.below(this.queue.length + 1);
    const lost = this.queue.length - kept;
    if (lost > 0) {
      this.sim.tally.fault("unsynced write lost", lost);
      if (kept > 0) this.sim.tally.situation("crash kept a part of the unsynced writes");
    }
    for (let i = 0; i < kept; i++) this.perform((this.queue[i] as Queued).write);
    if (lost > 0) this.tear((this.queue[kept] as Queued).write, this.faults.tornWriteRate);
    if (diskMutant.appliedApart) this.keepAppliedIndex(this.queue.slice(kept).map(({ write }) => write));
    this.queue = [];
  }

  /** The operator takes everything off the disk but the term and the vote, which no member may ever forget. */
  empty(state: RegisterState): void {
    this.crash(false);
    this.wipe(state);
  }
}

function donesOf(group: readonly Queued[]): ((ok: boolean) => void)[] {
  const dones: ((ok: boolean) => void)[] = [];
  for (const { done } of group) if (done !== null) dones.push(done);
  return dones;
}
