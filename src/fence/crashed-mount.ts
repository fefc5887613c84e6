import { constants } from "node:fs";
import { closeFd, O_PATH, openFd, statFd } from "../vfs/posix-calls.js";
import type { Runtime } from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import { errnoOf } from "../wire/errno.js";
import { isSameClient, type StorageFence } from "./storage-fence.js";

const LOOK_MS = 1_000;
const EVICT_TRIES = 5;

/** A mount that is watched, and whether the node still serves from it. */
export interface WatchedMount {
  readonly path: string;
  readonly identity: string;
  isCurrent(): boolean;
}

/**
 * Evicts this host's own CephFS client once its ceph-fuse has crashed. The host lives, so no leader fences it, and the MDS
 * would keep the client's files from the other hosts for a minute. A FUSE connection that has ended never comes back.
 */
export async function evictIfCrashed(
  storage: StorageFence,
  { scheduler, log }: Pick<Runtime, "scheduler" | "log">,
  mount: WatchedMount,
): Promise<void> {
  const fd = await openFd(mount.path, O_PATH | constants.O_DIRECTORY);
  try {
    // The path may lead to another mount by now.
    if (!isSameClient(await storage.identify(`/proc/self/fd/${fd}`, null), mount.identity)) return;
    for (let errno = ""; errno !== "ENOTCONN"; errno = await statFd(fd).then(() => "", errnoOf)) {
      if (!mount.isCurrent()) return;
      await sleep(scheduler, LOOK_MS, "routine");
    }
  } finally {
    await closeFd(fd);
  }
  for (let tries = 1; ; tries++)
    try {
      return log.warn({ evicted: await storage.evict([mount.identity]) }, "this host's mount has ended");
    } catch (error) {
      if (tries === EVICT_TRIES) throw error;
      await sleep(scheduler, LOOK_MS);
    }
}
