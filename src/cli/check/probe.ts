import { setTimeout as sleep } from "node:timers/promises";
import { ErrorCode, type Handle, HoldfastError, type Session } from "../../client/index.js";
import { openSession } from "../connect.js";
import type { CliContext } from "../context.js";

const CONTENT = new TextEncoder().encode("holdfast check\n");
const RANGE = { offset: 0n, length: 1n };
const BLOCK = new Uint8Array(512);

/** What one harm cost. */
export interface Measured {
  /** Longest time between two answers in a row, from the harm on until it was over and answered again. */
  readonly pauseMs: number;
  /** The pause went past the budget: probing was given up there. */
  readonly exceeded: boolean;
  /** It did so before the harm, which was not done then. */
  readonly undisturbed: boolean;
}

/** For a round before the harm: what it took is compared with the budget, and not cut off there. */
const UNDISTURBED_WITHIN_MS = 10_000;

/**
 * A client that does what clients do, without a pause: lock, read, unlock on a file of its own. Locks need the leader and a
 * majority, reads need the owner, all need the session where it is: whatever stalls shows between two answers. Further
 * calls in flight are writes. Their responses do not count: they go on without a leader, and would hide its absence.
 */
export class Probe {
  private constructor(
    readonly session: Session,
    private readonly handle: Handle,
    private readonly inFlight: number,
  ) {}

  /** Makes the probe file in the share; it goes with the probe. */
  static async open(context: CliContext, share: string, inFlight: number): Promise<Probe> {
    const clientName = `holdfast-check/${process.pid}`;
    const session = await openSession(context, { clientName, deadlineMs: context.timeoutMs });
    try {
      const handle = await session.open(`${share}:/holdfast-check-${process.pid}-${session.id}`, {
        disposition: "create",
        deleteOnClose: true,
        access: "all",
      });
      await handle.write(0, CONTENT);
      return new Probe(session, handle, inFlight);
    } catch (error) {
      await session.close({ deadlineMs: 2_000 });
      throw error;
    }
  }

  /**
   * Probes for `leadMs`, while `harm` runs, and until one more round is answered that began after it. Where a round takes longer than the
   * budget already before, nothing is harmed: that is the response. Rejects with what `harm` rejects with, and with a response
   * that is wrong.
   */
  async during(harm: () => Promise<void>, budgetMs: number, leadMs: number): Promise<Measured> {
    const stop = new AbortController();
    const deadlineMs = Math.max(budgetMs, UNDISTURBED_WITHIN_MS);
    const writers = Promise.allSettled(
      Array.from({ length: this.inFlight - 1 }, async (_, i) => {
        while (!stop.signal.aborted) await this.handle.write((i + 1) * BLOCK.length, BLOCK, { deadlineMs });
      }),
    );
    const measured = await this.measure(harm, budgetMs, leadMs).finally(() => stop.abort());
    if (measured.exceeded) return measured;
    for (const writer of await writers) if (writer.status === "rejected") throw writer.reason;
    return measured;
  }

  private async measure(harm: () => Promise<void>, budgetMs: number, leadMs: number): Promise<Measured> {
    let last = performance.now();
    let pauseMs = 0;
    let over = false;
    let failed: unknown = null;
    const responded = () => {
      const now = performance.now();
      pauseMs = Math.max(pauseMs, now - last);
      last = now;
    };
    const harmAtMs = last + leadMs;
    do {
      await this.round(Math.max(budgetMs, UNDISTURBED_WITHIN_MS), responded);
      if (pauseMs > budgetMs) return { pauseMs, exceeded: true, undisturbed: true };
    } while (last < harmAtMs);
    pauseMs = 0;
    const harming = harm().then(
      () => {
        over = true;
      },
      (error: unknown) => {
        failed = error;
        over = true;
      },
    );
    const exceeded = await this.rounds(budgetMs, responded, () => over);
    if (exceeded) pauseMs = Math.max(pauseMs, performance.now() - last);
    await harming;
    if (failed !== null && !exceeded) throw failed;
    return { pauseMs, exceeded: exceeded || pauseMs > budgetMs, undisturbed: false };
  }

  /** Rounds until one has begun after `over`; true when one was not answered within the budget. */
  private async rounds(budgetMs: number, responded: () => void, over: () => boolean): Promise<boolean> {
    for (let ended = false; ; ) {
      ended = over();
      try {
        await this.round(budgetMs, responded);
      } catch (thrown) {
        const error = HoldfastError.from(thrown);
        // A call that was rejected until its deadline has the code of the rejection, and the deadline as its cause.
        const { code } = HoldfastError.from(error.cause ?? error);
        if (code === ErrorCode.DEADLINE_EXCEEDED || code === ErrorCode.OUTCOME_UNKNOWN) return true;
        throw error;
      }
      if (ended) return false;
      // Gives the timers of this process their turn; far below what is measured.
      await sleep(1);
    }
  }

  private async round(budgetMs: number, responded: () => void): Promise<void> {
    const options = { deadlineMs: budgetMs };
    await this.handle.lock(RANGE, options);
    responded();
    const bytes = await this.handle.read(0, CONTENT.length, options);
    responded();
    if (!Buffer.from(bytes).equals(CONTENT))
      throw new HoldfastError(ErrorCode.INTERNAL, "the probe file's content differs from what was written", {
        next: "keep the logs of all nodes",
      });
    await this.handle.unlock(RANGE, options);
    responded();
  }

  /** Removes the probe file and ends the session; without a cluster both are left to the session's timeout. */
  async close(): Promise<void> {
    await this.handle.close({ deadlineMs: 5_000 }).catch(() => undefined);
    await this.session.close({ deadlineMs: 2_000 });
  }
}
