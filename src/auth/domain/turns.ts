/** Calls into a library that may wait without end: for a domain controller, or for a file system. */
import type { Scheduler } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

export const TURN_TIMEOUT_MS = 10_000;
const QUEUED_MAX = 1_024;

/** One call at a time, so that a library that hangs blocks one thread and no more. */
export class Turns {
  private last: Promise<unknown> = Promise.resolve();
  private queued = 0;
  /** A call has outlasted its timeout and still runs. */
  private isStuck = false;

  /** `name` says what the calls wait for. `late` makes the error of a timeout. */
  constructor(
    private readonly scheduler: Scheduler,
    private readonly name: string,
    private readonly late: (why: string) => HoldfastError,
  ) {}

  async take<T>(work: () => Promise<T>): Promise<T> {
    const late = () => this.late(`no response in ${TURN_TIMEOUT_MS / 1_000} s`);
    if (this.isStuck) throw late();
    if (this.queued >= QUEUED_MAX)
      throw new HoldfastError(ErrorCode.NOT_READY, `${QUEUED_MAX} calls wait for ${this.name}`);
    let state: "queued" | "running" | "abandoned" = "queued";
    this.queued += 1;
    const done = this.last.then(async () => {
      try {
        if (state === "abandoned") throw late();
        state = "running";
        return { value: await work() };
      } finally {
        this.queued -= 1;
        this.isStuck = false;
      }
    });
    this.last = done.catch(() => {});
    const result = await within(this.scheduler, TURN_TIMEOUT_MS, done);
    if (result !== "late") return result.value;
    if (state === "queued") state = "abandoned";
    else this.isStuck = true;
    throw late();
  }
}
