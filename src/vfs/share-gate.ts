/** What every call passes on its way into a share. `ShareGate.run` has the steps in their order. */
import type { NodeLease } from "../runtime/api.js";
import { SharedRuns } from "../runtime/shared-runs.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { OpenDirectory, Vfs, VfsFile, VfsStat } from "./api.js";
import { testWrite } from "./canary.js";
import { openDirectory } from "./directory.js";
import { interceptFile, type VfsCall } from "./intercept.js";
import { mayBeOfMount } from "./posix-errors.js";
import { forwardingVfs } from "./routed-vfs.js";
import type { ThreadBudget } from "./thread-budget.js";

/** An opened root. It is closed once it has been replaced, and its last call and open directory have ended. */
class Mounted {
  /** Being the current root counts as one. */
  private users = 1;

  constructor(readonly vfs: Vfs & { close?(): Promise<void> }) {}

  retain(): this {
    this.users += 1;
    return this;
  }

  release(): void {
    if (--this.users === 0) void this.vfs.close?.();
  }
}

/** The root of a share, which may be mounted late or remounted. A call ends under the root at which it began. */
export class ShareRoot {
  current: Mounted;

  constructor(
    readonly share: string,
    /** True where a file is identified by its inode number alone. */
    readonly numbersAlone: () => boolean = () => false,
  ) {
    const advice = { next: "go to another node", retryAfterMs: 500 };
    const absent = () =>
      new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, `share ${share} is not there yet`, advice);
    this.current = new Mounted(forwardingVfs(() => Promise.reject(absent())));
  }

  replace(vfs: Mounted["vfs"]): this {
    this.current.release();
    this.current = new Mounted(vfs);
    return this;
  }
}

/** Whose threads the calls take: those of `group`, which may change. */
export interface GateThreads {
  readonly budget: ThreadBudget;
  group(): string;
}

/** The node, where the calls are those of its clients. */
export interface GateNode {
  readonly name: string;
  readonly lease: Pick<NodeLease, "leftMs" | "incarnation">;
  /** For fencing: calls that may still change a file, from before their wait for a thread until they have ended. */
  readonly changes?: { inFlight: number } | undefined;
  /** Told of each call but a close. The call waits for the promise, if there is one, and fails with it. */
  readonly admit?: () => Promise<void> | null;
}

/** Without `threads` the caller holds a thread already. Without `node` the calls are on the node's own files, and need no lease. */
export function shareGate(root: ShareRoot, threads?: GateThreads, node?: GateNode): Vfs {
  return new ShareGate(root, threads, node).view({ open: null });
}

/** Where calls by name start: at a directory while that is open, otherwise at the current root. */
interface Start {
  open: { readonly vfs: Vfs; readonly root: Mounted } | null;
}

type Use<T> = (vfs: Vfs, root: Mounted) => Promise<T>;

class ShareGate {
  private readonly syncs = new SharedRuns();
  private readonly testWrites = new SharedRuns();
  /** Stats from the root that wait for a thread. Later ones of the same path share them, so retries do not pile up. */
  private readonly waitingStats = new Map<string, Promise<VfsStat | null>>();

  constructor(
    private readonly root: ShareRoot,
    private readonly threads?: GateThreads,
    private readonly node?: GateNode,
  ) {}

  view(start: Start): Vfs {
    const byName = <T>(kind: VfsCall["kind"], path: string, use: Use<T>) =>
      this.run({ kind, path, isOpen: false }, start, use);
    const view = forwardingVfs(
      (path, kind, use) => byName(kind, path, (vfs) => use(vfs, path)),
      undefined,
      (path, file) => this.file(path, file),
    );
    view.stat = (path, options) => {
      const isShared = start.open === null && !options?.bare && !options?.withDescriptor && !options?.posix;
      const waiting = isShared ? this.waitingStats.get(path) : undefined;
      if (waiting !== undefined) return waiting;
      let hasBegun = false;
      const stat = byName("lookup", path, (vfs) => {
        hasBegun = true;
        if (isShared) this.waitingStats.delete(path);
        return vfs.stat(path, options);
      }).then((found) => found && this.withAgreedId(found));
      if (isShared && !hasBegun) {
        this.waitingStats.set(path, stat);
        // One that is not admitted never begins.
        stat.catch(() => hasBegun || this.waitingStats.delete(path));
      }
      return stat;
    };
    view.statAll = (path, names, options) =>
      byName("read", path, async (vfs) => {
        const stats = await vfs.statAll(path, names, options);
        // A listing omits entries whose stat fails. On a failed mount that would be an empty directory.
        if (stats.includes(null)) await this.checkMount();
        return this.root.numbersAlone() ? stats.map((stat) => stat && this.withAgreedId(stat)) : stats;
      });
    view.syncDirectory = (path) =>
      this.syncs.run(path, () => byName("sync", path, (vfs) => vfs.syncDirectory(path)));
    view.openDirectory = (path) =>
      byName("lookup", path, (vfs, root) =>
        openDirectory(vfs, path).then((open) => this.directory(open, root)),
      );
    return view;
  }

  private async run<T>(call: VfsCall, start: Start | null, use: Use<T>): Promise<T> {
    const { threads, node } = this;
    const admission = call.kind === "close" ? null : node?.admit?.();
    if (admission) {
      const incarnation = node?.lease.incarnation;
      await admission;
      if (call.kind === "change" || call.kind === "sync") this.checkLease(call.path, incarnation);
    }
    // A close counts: it flushes what non-durable handles have written.
    const mayChange =
      call.kind === "change" || (call.isOpen && (call.kind === "sync" || call.kind === "close"));
    const changes = mayChange ? node?.changes : undefined;
    if (changes) changes.inFlight += 1;
    const thread = threads?.budget.acquireFor(threads.group(), this.root.share, call);
    let retained: Mounted | undefined;
    try {
      if (thread?.turn) {
        const incarnation = node?.lease.incarnation;
        await thread.turn;
        // The caller checked the lease before the wait. By now another node may own the file.
        if (call.kind === "change") this.checkLease(call.path, incarnation);
      }
      const root = start?.open?.root ?? this.root.current;
      if (start !== null) retained = root.retain();
      return await use(start?.open?.vfs ?? root.vfs, root);
    } catch (error) {
      if (error instanceof HoldfastError && mayBeOfMount(error)) await this.checkMount();
      // A failed fsync ends the incarnation, and the client repeats its call at the next owner.
      if (error instanceof HoldfastError && error.code === ErrorCode.STORAGE_FAILED)
        this.checkLease(call.path, node?.lease.incarnation);
      throw error;
    } finally {
      retained?.release();
      thread?.release();
      if (changes) changes.inFlight -= 1;
    }
  }

  private checkLease(path: string, incarnation: number | undefined): void {
    const lease = this.node?.lease;
    if (lease === undefined || (lease.leftMs() > 0 && lease.incarnation === incarnation)) return;
    const message = `${path}: the node lease ended while the call waited`;
    throw new HoldfastError(ErrorCode.LEASE_LOST, message, { retryAfterMs: 100 });
  }

  /**
   * Tells errors of a file from those of its mount. No list of errnos can: an evicted CephFS mount says ESHUTDOWN or EACCES, a
   * GlusterFS volume without quorum ENOTCONN or EROFS. So a test write decides. If that fails too, the caller gets LEASE_LOST,
   * which is final for no client: the canary is about to move its session to a node that can serve it.
   */
  private async checkMount(): Promise<void> {
    const node = this.node?.name;
    if (node === undefined) return;
    try {
      await this.testWrites.run("", () => testWrite(shareGate(this.root), node, 0));
    } catch (thrown) {
      const cause = HoldfastError.from(thrown);
      throw new HoldfastError(
        ErrorCode.LEASE_LOST,
        `the mount of share ${this.root.share} has failed on ${node}: ${cause.message}`,
        { next: "go to another node", node, retryAfterMs: 100, cause },
      );
    }
  }

  private directory(opened: OpenDirectory, root: Mounted): OpenDirectory {
    const start: Start = { open: { vfs: opened.vfs, root: root.retain() } };
    const close = () => {
      if (start.open === null) return;
      start.open = null;
      opened.close();
      root.release();
    };
    return { vfs: this.view(start), close };
  }

  private file(path: string, opened: VfsFile): VfsFile {
    const file = interceptFile(opened, (kind, run) => this.run({ kind, path, isOpen: true }, null, run));
    if (!this.root.numbersAlone()) return file;
    const { label } = file;
    return {
      ...file,
      stat: async (options) => this.withAgreedId(await file.stat(options)),
      label: label && (async (attributes) => this.withAgreedId(await label(attributes))),
    };
  }

  private withAgreedId(stat: VfsStat): VfsStat {
    return this.root.numbersAlone() ? { ...stat, fileId: withoutBirth(stat.fileId) } : stat;
  }
}
