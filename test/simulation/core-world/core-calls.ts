import type { Effects, Entry } from "../../../src/raft/index.js";
import type { Simulation } from "../../../src/testing/sim/index.js";
import type { RegisterState } from "./register-state.js";

/** Outcome of a write that this node proposed. */
export type WriteOutcome = { readonly index: number; readonly previous: number } | "lost";

interface PendingWrite {
  readonly term: number;
  readonly done: (outcome: WriteOutcome) => void;
}

/** Gets what was read; null means that the read failed. */
export type ReadDone = (response: { readonly index: number; readonly state: RegisterState } | null) => void;

interface PendingRead {
  readonly done: ReadDone;
  /** Zero until the core has named the index. */
  index: number;
  readonly sinceUs: number;
}

/** What clients wait for at one member: the outcome of their writes, and reads of its state. */
export class CoreCalls {
  private readonly writes = new Map<number, PendingWrite>();
  private readonly reads = new Map<number, PendingRead>();
  private nextRead = 1;

  constructor(private readonly sim: Simulation) {}

  /** Virtual time at which the oldest read that has no response yet was asked; Infinity for none. */
  get oldestReadUs(): number {
    let oldest = Infinity;
    for (const { sinceUs } of this.reads.values()) if (sinceUs < oldest) oldest = sinceUs;
    return oldest;
  }

  /** The member was killed: its callers get no response. */
  clear(): void {
    this.writes.clear();
    this.reads.clear();
  }

  awaitsWrite(index: number): boolean {
    return this.writes.has(index);
  }

  awaitWrite(index: number, term: number, done: PendingWrite["done"]): void {
    this.writes.set(index, { term, done });
  }

  /** Answers the number under which the core is asked for the index. */
  awaitRead(done: ReadDone): number {
    const request = this.nextRead++;
    this.reads.set(request, { done, index: 0, sinceUs: this.sim.nowUs });
    return request;
  }

  /** An entry was applied over these registers. */
  applied(entry: Entry, registersBefore: readonly number[]): void {
    const pending = this.writes.get(entry.index);
    if (pending === undefined) return;
    this.writes.delete(entry.index);
    if (pending.term !== entry.term) {
      this.sim.tally.situation("proposal replaced by another leader's entry");
      pending.done("lost");
      return;
    }
    pending.done({ index: entry.index, previous: registersBefore[entry.data[0] as number] as number });
  }

  /** The core has named the indices of reads, or given some up. */
  indicesKnown(effects: Effects, state: RegisterState): void {
    for (const { request, index } of effects.reads) {
      const pending = this.reads.get(request);
      if (pending !== undefined) pending.index = index;
    }
    for (const { request, reason } of effects.failedReads) {
      const pending = this.reads.get(request);
      this.reads.delete(request);
      this.sim.tally.situation(`read failed: ${reason}`);
      pending?.done(null);
    }
    if (effects.reads.length > 0) this.answerReads(state);
  }

  answerReads(state: RegisterState): void {
    for (const [request, pending] of this.reads) {
      if (pending.index === 0 || pending.index > state.index) continue;
      this.reads.delete(request);
      pending.done({ index: state.index, state });
    }
  }
}
