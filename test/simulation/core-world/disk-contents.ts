import {
  type DurableState,
  Entry,
  type HardState,
  type PersistBatch,
  type SnapshotMeta,
} from "../../../src/raft/index.js";
import type { DiskView } from "../../../src/testing/checkers/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { Simulation } from "../../../src/testing/sim/simulation.js";
import { diskMutant } from "./mutants.js";
import type { RegisterState } from "./register-state.js";

/** What a member writes in one piece. */
export type Write =
  | { readonly kind: "batch"; readonly batch: PersistBatch; readonly installed: RegisterState | null }
  | { readonly kind: "state"; readonly state: RegisterState }
  | { readonly kind: "compact"; readonly index: number };

/** What is durable on a member's disk, and what has become of it since: rot, and a torn last write. */
export class DiskContents implements DiskView {
  hardState: HardState = { term: 0, vote: 0, commit: 0 };
  snapshotIndex: number;
  snapshotTerm: number;
  /** The terms of all entries that were durable behind the snapshot, by index. */
  private readonly held = new Map<number, number[]>();
  logWrittenInTerm = 0;
  private entries: Entry[] = [];
  /** Blocks that no longer are what was written. Their checksums tell. */
  private rottenEntry: Entry | null = null;
  private rottenState: RegisterState | null = null;
  private torn = false;
  /** For a mutant: entries that were replaced. */
  private ghosts: Entry[] = [];

  constructor(
    protected readonly sim: Simulation,
    protected readonly prng: Prng,
    /** The state on disk. */
    public state: RegisterState,
  ) {
    this.snapshotIndex = state.index;
    this.snapshotTerm = state.term;
  }

  get term(): number {
    return this.hardState.term;
  }

  get vote(): number {
    return this.hardState.vote;
  }

  get lastIndex(): number {
    return this.snapshotIndex + this.entries.length;
  }

  everHeld(index: number, term: number): boolean {
    return index <= this.snapshotIndex || (this.held.get(index)?.includes(term) ?? false);
  }

  termAt(index: number): number {
    if (index === this.snapshotIndex) return this.snapshotTerm;
    return this.entries[index - this.snapshotIndex - 1]?.term ?? -1;
  }

  /** What a checksum would object to if everything was read now; null when all is as it was written. */
  get rot(): string | null {
    if (this.rottenEntry !== null && this.entries.includes(this.rottenEntry)) return "log entry";
    if (this.rottenState !== null && this.state === this.rottenState) return "state";
    return null;
  }

  /**
   * A bit of what is stored changes. Never in the last record of the log: that could not be told from a torn write, so no
   * storage can promise to notice it.
   */
  decay(): void {
    if (this.entries.length >= 2 && this.prng.chance(0.7)) {
      const at = this.prng.below(this.entries.length - 1);
      const { term, index, kind, data } = this.entries[at] as Entry;
      this.rottenEntry = new Entry(term, index, kind, flipped(data, this.prng));
      this.entries[at] = this.rottenEntry;
      this.sim.tally.fault("bit rot in a log entry");
    } else {
      const registers = this.state.registers.slice();
      registers[this.prng.below(registers.length)] = this.prng.below(1 << 30);
      this.rottenState = { ...this.state, registers, digest: this.state.digest ^ 1 };
      this.state = this.rottenState;
      this.sim.tally.fault("bit rot in the state");
    }
  }

  /**
   * Recovery: cuts a torn last record, which was never acknowledged. Answers what is damaged otherwise: it is not known
   * what a rotten record in the middle held, so cutting there could take back an acknowledgement (lesson L22).
   */
  recover(): string | null {
    if (this.torn) {
      this.torn = false;
      this.sim.tally.situation("torn tail cut at start");
    }
    const { rot } = this;
    if (rot === "log entry" && diskMutant.rotCutAsTorn) {
      this.entries.length = this.entries.indexOf(this.rottenEntry as Entry);
      return null;
    }
    if (diskMutant.truncationForgotten) {
      for (const ghost of this.ghosts) if (ghost.index === this.lastIndex + 1) this.entries.push(ghost);
    }
    return diskMutant.rotServed ? null : rot;
  }

  /** What a member that starts now reads. */
  durable(): DurableState {
    return {
      hardState: this.hardState,
      confState: this.state.confState,
      confIndex: this.state.confIndex,
      snapshotIndex: this.snapshotIndex,
      snapshotTerm: this.snapshotTerm,
      entries: this.entries.slice(),
      appliedIndex: this.state.index,
    };
  }

  /** A write is on the disk from now on. */
  protected perform(write: Write): void {
    switch (write.kind) {
      case "state":
        if (write.state.index > this.state.index) this.state = write.state;
        return;
      case "compact":
        this.compact(write.index);
        return;
      case "batch": {
        const { batch } = write;
        if (batch.hardState !== null) this.hardState = batch.hardState;
        if (batch.snapshot !== null) this.install(batch.snapshot, write.installed);
        if (batch.entries.length > 0) this.append(batch.entries);
        if (batch.snapshot !== null || batch.entries.length > 0) this.logWrittenInTerm = this.term;
        return;
      }
      default:
        write satisfies never;
    }
  }

  private install(meta: SnapshotMeta, state: RegisterState | null): void {
    if (state === null) throw new Error(`snapshot ${meta.index} is to be installed, but its data never came`);
    this.snapshotIndex = meta.index;
    this.snapshotTerm = meta.term;
    this.entries = [];
    this.forgetHeld();
    this.state = state;
  }

  private append(entries: readonly Entry[]): void {
    const first = (entries[0] as Entry).index;
    const keep = first - this.snapshotIndex - 1;
    if (keep < 0 || keep > this.entries.length) {
      throw new Error(
        `entries from ${first} do not join the log on disk, ${this.snapshotIndex + 1}..${this.lastIndex}`,
      );
    }
    if (keep < this.entries.length) {
      this.sim.tally.situation("log suffix replaced on disk");
      this.ghosts = this.entries.slice(keep);
    }
    const before = diskMutant.suffixMixed ? this.entries.slice(keep) : [];
    this.entries.length = keep;
    for (const entry of entries) this.hold(before[this.entries.length - keep] ?? entry);
  }

  private hold(entry: Entry): void {
    this.entries.push(entry);
    const terms = this.held.get(entry.index);
    if (terms === undefined) this.held.set(entry.index, [entry.term]);
    else if (!terms.includes(entry.term)) terms.push(entry.term);
  }

  private forgetHeld(): void {
    for (const index of this.held.keys()) if (index <= this.snapshotIndex) this.held.delete(index);
  }

  private compact(index: number): void {
    if (index <= this.snapshotIndex) return;
    const term = this.termAt(index);
    if (term < 0) throw new Error(`compaction to ${index}, but the log on disk ends at ${this.lastIndex}`);
    this.entries.splice(0, index - this.snapshotIndex);
    this.snapshotIndex = index;
    this.snapshotTerm = term;
    this.forgetHeld();
  }

  /** The first write that was lost may have reached the disk in part. */
  protected tear(write: Write, tornWriteRate: number): void {
    if (tornWriteRate === 0 || !this.prng.chance(tornWriteRate)) return;
    this.sim.tally.fault("torn write");
    this.torn = true;
    if (!diskMutant.tornTailServed || write.kind !== "batch" || write.batch.entries.length === 0) return;
    const entries = write.batch.entries.slice();
    const { term, index, kind, data } = entries.pop() as Entry;
    entries.push(new Entry(term, index, kind, flipped(data, this.prng)));
    this.perform({ ...write, batch: { ...write.batch, entries } });
  }

  /** For a mutant: of what was to be written after an apply, the index alone made it. */
  protected keepAppliedIndex(lost: readonly Write[]): void {
    for (const write of lost) {
      if (write.kind !== "state" || write.state.index <= this.state.index) continue;
      if (write.state.index > this.lastIndex) return;
      this.state = { ...this.state, index: write.state.index, term: write.state.term };
    }
  }

  protected wipe(state: RegisterState): void {
    const { term, vote } = this.hardState;
    this.hardState = { term, vote, commit: 0 };
    this.entries = [];
    this.ghosts = [];
    this.torn = false;
    this.state = state;
    this.snapshotIndex = state.index;
    this.snapshotTerm = state.term;
    this.held.clear();
    this.logWrittenInTerm = 0;
  }
}

/** The data with one bit changed; data where there was none. */
function flipped(data: Uint8Array, prng: Prng): Uint8Array {
  if (data.length === 0) return new Uint8Array(1);
  const copy = data.slice();
  const at = prng.below(copy.length);
  copy[at] = (copy[at] as number) ^ (1 << prng.below(8));
  return copy;
}
