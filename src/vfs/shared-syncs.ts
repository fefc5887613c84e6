interface Sync {
  readonly running: Promise<void>;
  /** For callers that asked while it ran: it may not cover what they have done. */
  next: Promise<void> | null;
}

/** Directory fsyncs: callers that ask while one runs, or waits for its turn, share the next. */
export class SharedSyncs {
  private readonly syncs = new Map<string, Sync>();

  run(path: string, sync: () => Promise<void>): Promise<void> {
    const present = this.syncs.get(path);
    if (present === undefined) return this.begin(path, sync);
    present.next ??= present.running.then(
      () => this.begin(path, sync),
      () => this.begin(path, sync),
    );
    return present.next;
  }

  private begin(path: string, sync: () => Promise<void>): Promise<void> {
    const present: Sync = { running: sync(), next: null };
    this.syncs.set(path, present);
    const ended = () => {
      if (present.next === null) this.syncs.delete(path);
    };
    present.running.then(ended, ended);
    return present.running;
  }
}
