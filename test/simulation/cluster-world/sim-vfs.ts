import type { Vfs, VfsFile } from "../../../src/vfs/api.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import type { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { SimProcess } from "../../../src/testing/sim/sim-process.js";
import type { Simulation } from "../../../src/testing/sim/simulation.js";

/** Times of the share's operations in microseconds; may be changed while running. */
export interface ShareTimes {
  meanUs: number;
  /** A hung share: what is asked before then waits. */
  hungUntilUs: number;
  /** What each call waits for after that: the mount of its host, which may fail it. */
  readonly mount?: () => Promise<void>;
  /** The storage punches holes and allocates ranges. */
  readonly isSparse?: boolean;
}

/** What one node's kernel does to one file: writes are kept back, while everything else goes through; syncs may fail. */
export interface HeldWrites {
  readonly path: string;
  readonly untilUs: number;
  /** So many syncs fail from now on. */
  failingSyncs?: number;
  /** So many were handed over. */
  count: number;
}

/** Changes that a process has handed to the kernel and that are not done: they outlive it. */
export interface InKernel {
  changes: number;
}

/** Told of each change right when it is handed to the kernel, and can no longer be recalled. */
export type Changing = (operation: string, path: string) => void;

/**
 * The share as one process sees it. An operation that was handed to the kernel goes on when the process is stopped or
 * killed; its response reaches the process that asked, if that still runs.
 */
export function processVfs(
  sim: Simulation,
  prng: Prng,
  share: MemoryShare,
  node: string,
  process: SimProcess,
  times: ShareTimes,
  changing: Changing,
  held: () => HeldWrites | null = () => null,
  inKernel: InKernel = { changes: 0 },
): Vfs {
  const pause = (atLeastUntilUs = 0): Promise<void> => {
    const hung = Math.max(0, times.hungUntilUs - sim.nowUs, atLeastUntilUs - sim.nowUs);
    const paused = new Promise<void>((go) => sim.after(hung + prng.exponential(times.meanUs), go));
    return times.mount === undefined ? paused : paused.then(times.mount);
  };
  const inner = new MemoryVfs(share, node);
  const through = <T>(act: () => Promise<T>, notBeforeUs = 0, refused = () => {}): Promise<T> =>
    new Promise((resolve, reject) => {
      if (!process.alive) return;
      pause(notBeforeUs)
        .then(act, (error: unknown) => {
          refused();
          throw error;
        })
        .then(process.bind(resolve), process.bind(reject))
        .catch(() => undefined);
    });
  const heldUntil = (path: string): number => {
    const writes = held();
    if (writes === null || writes.path !== path) return 0;
    writes.count++;
    return writes.untilUs;
  };
  const failsSync = (path: string): boolean => {
    const writes = held();
    if (writes === null || writes.path !== path || !writes.failingSyncs) return false;
    writes.failingSyncs--;
    return true;
  };
  const change = <T>(operation: string, path: string, act: () => Promise<T>): Promise<T> => {
    if (!process.alive) return through(act);
    changing(operation, path);
    inKernel.changes++;
    const counted = () => act().finally(() => inKernel.changes--);
    return through(counted, operation === "write" ? heldUntil(path) : 0, () => void inKernel.changes--);
  };
  const sparseOf = (path: string, sparse: NonNullable<VfsFile["sparse"]>): typeof sparse => ({
    punchHole: (range) => change("write", path, () => sparse.punchHole(range)),
    allocate: (range) => change("truncate", path, () => sparse.allocate?.(range) ?? Promise.resolve()),
    dataRanges: (range, limit) => through(() => sparse.dataRanges(range, limit)),
  });
  const file = (path: string, open: VfsFile): VfsFile => ({
    ...(times.isSparse && open.sparse && { sparse: sparseOf(path, open.sparse) }),
    read: (offset, length) => through(() => open.read(offset, length)),
    write: (offset, data) => change("write", path, () => open.write(offset, data)),
    truncate: (size) => change("truncate", path, () => open.truncate(size)),
    setAttributes: (attributes) => change("setAttributes", path, () => open.setAttributes(attributes)),
    sync: () => through(() => (failsSync(path) ? Promise.reject(syncFailed(path)) : open.sync())),
    stat: (options) => through(() => open.stat(options)),
    close: () => through(() => open.close()),
  });
  return {
    stat: (path, options) => through(() => inner.stat(path, options)),
    open: (path, options) => through(() => inner.open(path, options)).then((open) => file(path, open)),
    create: (path) => change("create", path, () => inner.create(path)).then((open) => file(path, open)),
    link: (from, to) => change("link", to, () => inner.link(from, to)),
    rename: (from, to) => change("rename", to, () => inner.rename(from, to)),
    unlink: (path) => change("unlink", path, () => inner.unlink(path)),
    symlink: (path, target) => change("symlink", path, () => inner.symlink(path, target)),
    mknod: (path, type) => change("mknod", path, () => inner.mknod(path, type)),
    // It takes no time, so that it draws no number in runs without POSIX clients.
    readLink: (path) => inner.readLink(path),
    makeDirectory: (path) => change("makeDirectory", path, () => inner.makeDirectory(path)),
    removeDirectory: (path) => change("removeDirectory", path, () => inner.removeDirectory(path)),
    list: (path, after, limit, options) => through(() => inner.list(path, after, limit, options)),
    names: async function* (path, options) {
      yield* await through(() => collected(inner.names(path, options)));
    },
    descriptor: (path) => through(() => inner.descriptor(path)),
    unlisted: (path) => through(() => inner.unlisted(path)),
    statAll: (path, names, options) => through(() => inner.statAll(path, names, options)),
    syncDirectory: (path) => through(() => inner.syncDirectory(path)),
    setAttributes: (path, attributes) =>
      change("setAttributes", path, () => inner.setAttributes(path, attributes)),
    adopt: (path, from) => change("adopt", path, () => inner.adopt(path, from)),
    copy: (from, to) => change("copy", to, () => inner.copy(from, to)),
    space: () => through(() => inner.space()),
  };
}

async function collected<T>(parts: AsyncIterable<T>): Promise<readonly T[]> {
  const all: T[] = [];
  for await (const part of parts) all.push(part);
  return all;
}

function syncFailed(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.STORAGE_FAILED, `${path}: the share failed to sync it`);
}
