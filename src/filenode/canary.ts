import type { Runtime, Timer } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs } from "./api.js";
import { ABSENT, ensureEffectsFolder } from "./effects/names.js";
import { EFFECTS_FOLDER } from "./paths.js";

/** How often the share is written to. */
const EVERY_MS = 500;
/** The same while the node has no sessions. */
const UNUSED_EVERY_MS = 3000;
/** When a write has been due for so long, no lease is asked for any more. */
const LATE_MS_MAX = 1000;

/**
 * Writes and syncs a small file on a share again and again. A node whose storage hangs or fails must not renew its
 * lease: it would keep its sessions from a node that can serve them.
 */
export class Canary {
  private answeredMs = -Infinity;
  /** When the last round ended well. */
  private wellMs: number;
  private timer: Timer | null = null;
  private stopped = false;
  private count = 0;

  constructor(
    private readonly runtime: Runtime,
    private readonly node: string,
    private readonly share: string,
    private readonly vfs: Vfs,
    private readonly inUse: () => boolean = () => true,
  ) {
    this.wellMs = runtime.clock.monotonicMs();
  }

  start(): void {
    void this.round();
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
  }

  /** False when the share has not answered for too long. */
  get healthy(): boolean {
    return this.runtime.clock.monotonicMs() - this.wellMs <= EVERY_MS + LATE_MS_MAX;
  }

  private async round(): Promise<void> {
    const { clock } = this.runtime;
    try {
      if (clock.monotonicMs() - this.answeredMs >= UNUSED_EVERY_MS || this.inUse()) {
        await this.write();
        this.answeredMs = clock.monotonicMs();
      }
      this.wellMs = clock.monotonicMs();
    } catch (error) {
      this.answeredMs = -Infinity;
      const text = { share: this.share, error: String(error) };
      // The part that looks for the share says why it is absent.
      const absent = error instanceof HoldfastError && error.code === ErrorCode.SHARE_UNAVAILABLE;
      this.runtime.log[absent ? "debug" : "warn"](text, "the share refused a test write");
    }
    if (!this.stopped)
      this.timer = this.runtime.scheduler.after(EVERY_MS, () => void this.round(), "routine");
  }

  private async write(): Promise<void> {
    const path = `${EFFECTS_FOLDER}/canary-${this.node}`;
    const file = await this.vfs.open(path, { write: true }).catch(async (error: unknown) => {
      if (!(error instanceof HoldfastError && ABSENT.has(error.code))) throw error;
      await ensureEffectsFolder(this.vfs);
      return this.vfs.create(path);
    });
    try {
      this.count += 1;
      await file.write(0, new TextEncoder().encode(`${this.count}`.padStart(12)));
      await file.sync();
    } catch (error) {
      // A full disk still answers. Writers get the error themselves.
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.DISK_FULL) throw error;
    } finally {
      await file.close();
    }
  }
}
