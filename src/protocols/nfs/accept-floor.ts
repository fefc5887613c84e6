import type { Scheduler } from "../../runtime/api.js";

/**
 * A revision of the log that was committed before any connection was established that is accepted from now on. The revision at the
 * accept would not do: a connection waits in the backlog for as long as its node is suspended.
 */
export class AcceptFloor {
  private floor = 0;
  private accepts = 0;

  constructor(
    private readonly scheduler: Pick<Scheduler, "soon">,
    private readonly revision: () => number,
  ) {}

  accept(): number {
    this.accepts += 1;
    return this.floor;
  }

  /** A whole turn of the event loop without an accept shows that the backlog was empty. */
  raise(): void {
    const { accepts, scheduler } = this;
    const revision = this.revision();
    if (revision === this.floor) return;
    scheduler.soon(() =>
      scheduler.soon(() => {
        if (this.accepts === accepts) this.floor = revision;
      }),
    );
  }
}
