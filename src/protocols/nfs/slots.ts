import { NfsError } from "./wire/status.js";

/** The sequence id would wrap after it, and request ids must grow. The client makes a new session. */
const LAST_SEQUENCE_ID = 2 ** 32 - 1;

/**
 * - new: it has not run anywhere.
 * - unknown: it may have run at another node.
 * - retry: it has run here, and its response was too large to keep.
 */
export type Attempt = "new" | "unknown" | "retry";

/** A slot of a session (RFC 8881, 2.10.6). It runs one compound at a time. */
export class Slot {
  private reply: Buffer | null = null;
  private isBusy = false;
  private readonly waiting: (() => void)[] = [];

  /** `sequenceId` null: the session was used at another node, so any may come first. */
  constructor(private sequenceId: number | null) {}

  /**
   * The response to a retry, or else the slot, until `leave`. A retry waits for the first attempt: NFS4ERR_DELAY would cost Linux
   * 15 s.
   */
  async enter(sequenceId: number): Promise<Attempt | Buffer> {
    while (this.isBusy) await new Promise<void>((resolve) => this.waiting.push(resolve));
    const last = this.sequenceId;
    if (sequenceId === last && this.reply !== null) return this.reply;
    const isInOrder = last === null || sequenceId === last + 1 || (sequenceId === last && last > 0);
    if (!isInOrder) throw new NfsError("SEQ_MISORDERED");
    if (sequenceId === LAST_SEQUENCE_ID) throw new NfsError("BADSESSION");
    this.sequenceId = sequenceId;
    this.isBusy = true;
    return last === null ? "unknown" : sequenceId === last ? "retry" : "new";
  }

  leave(reply: Buffer | null): void {
    this.reply = reply;
    this.isBusy = false;
    for (const wake of this.waiting.splice(0)) wake();
  }
}
