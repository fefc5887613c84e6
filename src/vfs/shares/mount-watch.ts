import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs } from "../api.js";
import { testWrite } from "../canary.js";
import { type Interceptor, interceptVfs } from "../intercept.js";
import { mayBeOfMount } from "../posix-errors.js";

/**
 * Tells errors of a file from those of its mount. No list of errnos can: an evicted CephFS mount says ESHUTDOWN or EACCES, a
 * GlusterFS volume without quorum ENOTCONN or EROFS. So a test write decides. If that fails too, the caller gets LEASE_LOST,
 * which is final for no client: the canary is about to move its session to a node that can serve it.
 */
export class MountWatch {
  /** The share, with that translation. */
  readonly vfs: Vfs;
  private running: Promise<unknown> = Promise.resolve();
  /** For errors that came while a test write ran: it may have begun before their cause. */
  private next: Promise<HoldfastError | null> | null = null;

  constructor(
    private readonly node: string,
    private readonly share: string,
    private readonly plain: Vfs,
  ) {
    this.vfs = this.watched(plain);
  }

  private watched(vfs: Vfs): Vfs {
    const around: Interceptor = async (_, run) => {
      try {
        return await run();
      } catch (error) {
        if (error instanceof HoldfastError && mayBeOfMount(error)) await this.check();
        throw error;
      }
    };
    const watched = interceptVfs(vfs, around, (directory) => this.watched(directory));
    return {
      ...watched,
      statAll: async (path, names) => {
        const stats = await watched.statAll(path, names);
        // A listing omits entries whose stat fails. On a failed mount that would be an empty directory.
        if (stats.includes(null)) await this.check();
        return stats;
      },
    };
  }

  private async check(): Promise<void> {
    this.next ??= this.running.then(() => {
      this.next = null;
      const test = testWrite(this.plain, this.node, 0).then(
        () => null,
        (error: unknown) => HoldfastError.from(error),
      );
      this.running = test;
      return test;
    });
    const failure = await this.next;
    if (failure === null) return;
    throw new HoldfastError(
      ErrorCode.LEASE_LOST,
      `the mount of share ${this.share} has failed on ${this.node}: ${failure.message}`,
      { next: "go to another node", node: this.node, retryAfterMs: 100, cause: failure },
    );
  }
}
