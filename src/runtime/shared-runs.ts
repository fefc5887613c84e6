interface Run {
  readonly running: Promise<void>;
  /** For callers that asked while it ran: it may not cover what they have done. */
  next: Promise<void> | null;
}

/** Work such as a directory's fsync, one run at a time for each key. Callers that ask while one runs, or waits for its turn, share the next. */
export class SharedRuns {
  private readonly runs = new Map<string, Run>();

  run(key: string, work: () => Promise<void>): Promise<void> {
    const present = this.runs.get(key);
    if (present === undefined) return this.begin(key, work);
    present.next ??= present.running.then(
      () => this.begin(key, work),
      () => this.begin(key, work),
    );
    return present.next;
  }

  private begin(key: string, work: () => Promise<void>): Promise<void> {
    const present: Run = { running: work(), next: null };
    this.runs.set(key, present);
    const ended = () => {
      if (present.next === null) this.runs.delete(key);
    };
    present.running.then(ended, ended);
    return present.running;
  }
}
