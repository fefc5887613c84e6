import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { NodeLease } from "../runtime/api.js";
import { SharedRuns } from "../runtime/shared-runs.js";
import type { Vfs, VfsStat } from "./api.js";
import { type Interceptor, interceptVfs, type VfsCall } from "./intercept.js";
import { parentOf } from "./paths.js";
import type { Claim, ThreadBudget } from "./thread-budget.js";

/** Calls on one file in the kernel at once. A file that hangs holds no more threads than this, however often clients retry. */
const BY_NAME_MAX = 2;
const ON_DESCRIPTORS_MAX = 4;

/**
 * Many files may hang at once, as those of a dead host do. From this load of a mount on, the calls by name in one directory count as
 * on one file: other directories still get threads.
 */
const BY_DIRECTORY_FROM = 1 / 3;
/** From this load on all calls by name do: the remaining threads are for files that are open. */
const AS_ONE_FROM = 0.85;

/** The dependencies of a bounded share. */
export interface Bounds {
  readonly share: string;
  readonly budget: ThreadBudget;
  /** The group whose threads it uses at present. */
  readonly group: () => string;
  /** Null: its changes need no lease, being of the node's own files. */
  readonly lease: Pick<NodeLease, "leftMs" | "incarnation"> | null;
}

/** A share whose calls wait in this process, not in the kernel, once too many of them hang. */
export function boundedVfs(vfs: Vfs, { share, budget, group, lease }: Bounds): Vfs {
  const claim = ({ path, isOpen }: Pick<VfsCall, "path" | "isOpen">): Claim => {
    const mount = group();
    if (isOpen) return { group: mount, lane: `open ${share}/${path}`, laneMax: ON_DESCRIPTORS_MAX };
    const load = budget.load(mount);
    const lane =
      load < BY_DIRECTORY_FROM
        ? `name ${share}/${path}`
        : load < AS_ONE_FROM
          ? `directory ${share}/${parentOf(path)}`
          : "names";
    return { group: mount, lane, laneMax: BY_NAME_MAX };
  };
  const around: Interceptor = (call, run) => {
    if (call.kind !== "change" || lease === null) return budget.run(claim(call), run);
    const { incarnation } = lease;
    return budget.run(claim(call), (waited) => {
      // The caller checked the lease before the wait. By now another node may own the file.
      if (waited && (lease.leftMs() <= 0 || lease.incarnation !== incarnation))
        throw new HoldfastError(
          ErrorCode.LEASE_LOST,
          `${call.path}: the node lease ended while the call waited`,
          {
            retryAfterMs: 100,
          },
        );
      return run();
    });
  };
  const syncs = new SharedRuns();
  const wrap = (inner: Vfs): Vfs => {
    const bounded = interceptVfs(inner, around, wrap);
    return { ...bounded, syncDirectory: (path) => syncs.run(path, () => bounded.syncDirectory(path)) };
  };
  /** Stats that have not begun yet: later ones of the same path share them, so retries do not pile up. Not so in open directories, which may differ. */
  const waiting = new Map<string, Promise<VfsStat | null>>();
  const root = wrap(vfs);
  return {
    ...root,
    stat(path, options) {
      if (options?.bare || options?.withDescriptor) return root.stat(path, options);
      const shared = waiting.get(path);
      if (shared !== undefined) return shared;
      let begun = false;
      const stat = budget.run(claim({ path, isOpen: false }), () => {
        begun = true;
        waiting.delete(path);
        return vfs.stat(path);
      });
      if (!begun) waiting.set(path, stat);
      return stat;
    },
  };
}
