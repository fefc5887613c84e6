import type { v1 } from "../../wire/index.js";
import { factsOf } from "./facts.js";
import type { Open } from "./opens.js";
import type { Request } from "./request.js";
import { fileTime } from "./times.js";

/** Writes through an open, or sets the end of its file. */
export function changeData<T>(request: Request, open: Open, change: () => Promise<T>): Promise<T> {
  return open.keptTime === null ? change() : open.keptTime.across(request, open, change);
}

/**
 * Of an open that has set or frozen the write time: its changes leave that time alone. The storage stamps every write, so the time
 * is put back. That goes through the log, so changes that overlap do it once, with the last of them.
 */
export class KeptTime {
  /** The time to put back. It is read anew each time: other opens may move it. */
  private before: v1.IFileTime | null = null;
  private changing = 0;
  private turn: Promise<unknown> = Promise.resolve();
  private readonly unanswered = new Set<Promise<unknown>>();

  across<T>(request: Request, open: Open, change: () => Promise<T>): Promise<T> {
    const done = this.run(request, open, change).finally(() => this.unanswered.delete(done));
    this.unanswered.add(done);
    return done;
  }

  /** Sets another time, which changes under way must not undo. */
  replace(time: v1.IFileTime, set: () => Promise<unknown>): Promise<void> {
    return this.inTurn(async () => {
      await set();
      if (this.before !== null) this.before = time;
    });
  }

  /** Resolves when the changes under way have ended. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.unanswered);
  }

  private async run<T>(request: Request, open: Open, change: () => Promise<T>): Promise<T> {
    this.changing += 1;
    try {
      await this.inTurn(() => this.note(request, open));
      return await change();
    } finally {
      this.changing -= 1;
      await this.inTurn(() => this.putBack(request, open));
    }
  }

  private async note(request: Request, { handle }: Open): Promise<void> {
    if (this.before !== null) return;
    const { stat } = await request.ask({ stat: { handle } });
    this.before = fileTime(factsOf(stat?.info).written);
  }

  private async putBack(request: Request, { handle }: Open): Promise<void> {
    if (this.changing > 0 || this.before === null) return;
    try {
      await request.ask({ setInfo: { handle, basic: { modified: this.before } } }, { once: true });
      this.before = null;
    } catch (error) {
      // The client must hear what became of its data. Its next change tries again.
      request.connection.server.runtime.log.debug({ error: String(error) }, "SMB write time not kept");
    }
  }

  private inTurn(step: () => Promise<void>): Promise<void> {
    const done = this.turn.then(step);
    this.turn = done.catch(() => undefined);
    return done;
  }
}
