import type { Runtime, Timer } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs, VfsFile } from "./api.js";
import { ABSENT, ensureEffectsDirectory } from "./names.js";
import { EFFECTS_DIRECTORY } from "./paths.js";

/** How often the share is written to. */
const EVERY_MS = 500;
/** The same while the node has no sessions. */
const UNUSED_EVERY_MS = 3000;
/** When a write has been due for so long, the other nodes are asked how the share does there. */
const STALLED_MS = 500;
/** When a write has been due for so long, the share is unresponsive. */
const LATE_MS_MAX = 1000;
/**
 * Timely writes in a row after which another node is told that the share responds here. After a stall that
 * all nodes shared, the others have the time between the first and the last to recover too.
 */
const PROOF_WRITES = 3;
/** A node whose share stalls asks with each heartbeat. After a pause this long, a question is about a new stall. */
const ASKED_MS = 2000;

/** Writes and fsyncs this node's own small file on a share. */
export async function testWrite(vfs: Vfs, node: string, count: number): Promise<void> {
  const path = `${EFFECTS_DIRECTORY}/canary-${node}`;
  const opening = vfs.open(path, { write: true }).catch(async (error: unknown) => {
    if (!(error instanceof HoldfastError && ABSENT.has(error.code))) throw error;
    await ensureEffectsDirectory(vfs);
    return vfs.create(path);
  });
  let file: VfsFile | undefined;
  try {
    file = await opening;
    await file.write(0, new TextEncoder().encode(`${count}`.padStart(12)));
    await file.sync();
  } catch (error) {
    // A full disk still responds. Writers get the error themselves.
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.DISK_FULL) throw error;
  } finally {
    await file?.close();
  }
}

/**
 * Makes a test write on a share again and again. A node whose mount hangs or fails must not renew its lease: it would keep
 * its sessions from a node that can serve them.
 */
export class Canary {
  /** Why the latest write failed; empty if it did not. */
  failure = "";
  private respondedMs = -Infinity;
  /** When the last round succeeded, plus the stalls of the event loop since. */
  private wellMs: number;
  /** The first and the latest question of another node whose share stalls, and the timely writes begun since the first. */
  private readonly asked = { firstMs: -Infinity, lastMs: -Infinity, timely: 0 };
  private timer: Timer | null = null;
  private stopped = false;
  private count = 0;
  /** The number of the first write that `retest` waits for, and of the latest that has succeeded. */
  private readonly writes = { awaited: 0, succeeded: 0 };

  constructor(
    private readonly runtime: Runtime,
    private readonly node: string,
    readonly share: string,
    private readonly vfs: Vfs,
    private readonly inUse: () => boolean = () => true,
    /** The share has no calls, and the canary of another one tests its mount. */
    private readonly isIdle: () => boolean = () => false,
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

  /** Earlier writes say nothing any more: a fence may have evicted the mount since. */
  retest(): void {
    if (this.isIdle()) return;
    this.writes.awaited = this.count + 1;
    if (this.timer === null || this.stopped) return;
    this.timer.cancel();
    void this.round();
  }

  /** No write that began after the latest `retest` has succeeded. */
  get isUntested(): boolean {
    return this.writes.succeeded < this.writes.awaited;
  }

  /** A test write takes several turns of the event loop. The time for which that was late is not the storage's. */
  loopStalled(forMs: number): void {
    this.wellMs = Math.min(this.wellMs + forMs, this.runtime.clock.monotonicMs());
  }

  /** False when the share has not responded for too long. */
  get healthy(): boolean {
    return this.overdueMs <= LATE_MS_MAX;
  }

  /** True from a while before it is unhealthy. */
  get stalled(): boolean {
    return this.overdueMs > STALLED_MS;
  }

  /** For a node whose own mount stalls: whether the share has been responding here since it began to ask. */
  proves(): boolean {
    const { asked } = this;
    const nowMs = this.runtime.clock.monotonicMs();
    if (nowMs - asked.lastMs > ASKED_MS) Object.assign(asked, { firstMs: nowMs, timely: 0 });
    asked.lastMs = nowMs;
    return asked.timely >= PROOF_WRITES && !this.stalled;
  }

  private get overdueMs(): number {
    return this.runtime.clock.monotonicMs() - this.wellMs - EVERY_MS;
  }

  private async round(): Promise<void> {
    const { clock } = this.runtime;
    const { asked } = this;
    const beganMs = clock.monotonicMs();
    this.timer = null;
    try {
      if (
        this.isUntested ||
        this.failure !== "" ||
        beganMs - asked.lastMs <= ASKED_MS ||
        (!this.isIdle() && (this.inUse() || beganMs - this.respondedMs >= UNUSED_EVERY_MS))
      ) {
        await testWrite(this.vfs, this.node, ++this.count);
        this.writes.succeeded = this.count;
        this.respondedMs = clock.monotonicMs();
        const isTimely = beganMs >= asked.firstMs && this.respondedMs - beganMs <= LATE_MS_MAX;
        asked.timely = isTimely ? asked.timely + 1 : 0;
      }
      this.wellMs = clock.monotonicMs();
      this.failure = "";
    } catch (thrown) {
      const { code, message } = HoldfastError.from(thrown);
      // The share's monitor reports why it is absent.
      const isNews = code !== ErrorCode.SHARE_UNAVAILABLE && message !== this.failure;
      this.runtime.log[isNews ? "warn" : "debug"](
        { share: this.share, error: message },
        "a test write to the share failed",
      );
      this.respondedMs = -Infinity;
      asked.timely = 0;
      this.failure = message;
    }
    if (!this.stopped)
      this.timer = this.runtime.scheduler.after(EVERY_MS, () => void this.round(), "routine");
  }
}
