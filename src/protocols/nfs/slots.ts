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
  isBusy = false;
  /** In Latin-1: a buffer of its own costs several times as much as a string. */
  private reply: string | null = null;
  private readonly waiting: (() => void)[] = [];

  /** `sequenceId` null: the session was used at another node, so any may come first. */
  constructor(private sequenceId: number | null) {}

  /** A retry waits for the first attempt: NFS4ERR_DELAY would cost Linux 15 s. Another request may have entered by then. */
  untilLeft(): Promise<void> {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** The response to a retry, or else the slot, until `leave`. The slot must not be busy. */
  enter(sequenceId: number): Attempt | Buffer {
    const last = this.sequenceId;
    if (sequenceId === last && this.reply !== null) return Buffer.from(this.reply, "latin1");
    const isInOrder = last === null || sequenceId === last + 1 || (sequenceId === last && last > 0);
    if (!isInOrder) throw new NfsError("SEQ_MISORDERED");
    if (sequenceId === LAST_SEQUENCE_ID) throw new NfsError("BADSESSION");
    this.sequenceId = sequenceId;
    this.isBusy = true;
    return last === null ? "unknown" : sequenceId === last ? "retry" : "new";
  }

  leave(reply: string | null): void {
    this.reply = reply;
    this.isBusy = false;
    while (this.waiting.length > 0) this.waiting.shift()?.();
  }
}
