import { ErrorCode, HoldfastError } from "./errors.js";
import type { v1 } from "./index.js";
import { limits } from "./limits.js";

/** So often an observer asks again, which shows whether its node is alive and has a quorum. */
const LOOK_EVERY_MS = 1_000;

interface Time {
  readonly clock: { monotonicMs(): number };
  readonly scheduler: { after(ms: number, run: () => void): { cancel(): void } };
}

/** Puts what an observer hears of one lock in order, for the library and the Locks service alike. */
export class LockObservation {
  readonly #changes: v1.ILockView[] = [];
  #latest: v1.ILockView | null = null;
  /** Of the first view that had one. Nodes of earlier releases send none. */
  #lineage = "";
  #isOfFormerCluster = false;
  #lookAtMs = Number.NEGATIVE_INFINITY;
  #wake = () => {};
  isOver = false;

  constructor(private readonly runtime: Time) {}

  /** Takes a response or a notice, which may be late, or come from a node that is behind. */
  heard(view: v1.ILockView): void {
    this.#lineage ||= view.lineage ?? "";
    if (view.lineage && view.lineage !== this.#lineage) this.#isOfFormerCluster = true;
    if (this.#isOfFormerCluster) return this.#wake();
    const latest = this.#latest;
    if ((view.position ?? 0) < (latest?.position ?? 0)) return;
    this.#latest = view;
    if (latest !== null && latest.token === view.token && latest.value === view.value) return;
    if (this.#changes.push(view) > limits.observedChangesMax) this.#changes.shift();
    this.#wake();
  }

  /** Notices may have been lost. */
  lookAgain(): void {
    this.#lookAtMs = Number.NEGATIVE_INFINITY;
    this.#wake();
  }

  end(): void {
    this.isOver = true;
    this.#wake();
  }

  /** `look` asks the cluster, and resolves with null once the observation is over. */
  async *changes(look: () => Promise<v1.ILockView | null>): AsyncGenerator<v1.ILockView> {
    const { clock } = this.runtime;
    while (!this.isOver) {
      if (this.#isOfFormerCluster) throw anotherCluster();
      const change = this.#changes.shift();
      if (change !== undefined) yield change;
      else if (clock.monotonicMs() < this.#lookAtMs) await this.#pause();
      else {
        this.#lookAtMs = clock.monotonicMs() + LOOK_EVERY_MS;
        const view = await this.#unlessOver(look());
        if (view !== null) this.heard(view);
      }
    }
  }

  #pause(): Promise<void> {
    const { clock, scheduler } = this.runtime;
    return new Promise((resolve) => {
      const timer = scheduler.after(Math.ceil(this.#lookAtMs - clock.monotonicMs()), resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #unlessOver(view: Promise<v1.ILockView | null>): Promise<v1.ILockView | null> {
    return new Promise((resolve, reject) => {
      this.#wake = () => this.isOver && resolve(null);
      view.then(resolve, reject);
    });
  }
}

function anotherCluster(): HoldfastError {
  return new HoldfastError(
    ErrorCode.PRECONDITION_FAILED,
    "another cluster has taken the place of the one in which this lock was observed",
    { next: "count on no holder, connect again, and observe it again" },
  );
}
