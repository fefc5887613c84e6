import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** The acknowledged writes of one handle that no fsync has covered. They may be in this host's memory alone. */
export class UnsyncedWrites {
  /** Set once some of them may be lost. The kernel reports that once, so a later fsync proves nothing. */
  failure: HoldfastError | null = null;
  private written = 0;
  private synced = 0;

  get exist(): boolean {
    return this.synced < this.written;
  }

  /** All are on the storage. */
  get isClean(): boolean {
    return !this.exist && this.failure === null;
  }

  add(): void {
    this.written += 1;
  }

  /** Runs an fsync. It covers the writes that had ended before it began. */
  async cover(sync: () => Promise<unknown>): Promise<void> {
    const { written } = this;
    try {
      await sync();
      this.synced = Math.max(this.synced, written);
    } catch (error) {
      this.mayBeLost(error);
      throw error;
    }
  }

  /** An fsync has failed, or the descriptor has gone stale. The failure is final: no client retries it. */
  mayBeLost(cause: unknown): void {
    if (!this.exist) return;
    const { code, message, extras } = HoldfastError.from(cause);
    this.failure ??= new HoldfastError(
      code === ErrorCode.DISK_FULL ? code : ErrorCode.STORAGE_FAILED,
      `written data may not be on the storage: ${message}`,
      { next: "write the file again", cause, ...(extras.errno ? { errno: extras.errno } : {}) },
    );
  }
}
