/** CephFS keeps quotas in attributes of directories. Its statfs shows only the quota of the directory that was mounted. */
import { stat } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import type { VfsSpace } from "./api.js";
import { extendedAttributes } from "./extended-attributes.js";
import type { Mount } from "./shares/mounts.js";

const DIGITS_MAX = 32;

export function isCephFs(mount: Mount | null): boolean {
  return mount?.type === "ceph" || mount?.type === "fuse.ceph-fuse";
}

/** The size is that of the nearest quota at or above `directory`. What is free is the least that any of them, or the storage, leaves. */
export async function withinQuotas(directory: string, storage: VfsSpace): Promise<VfsSpace> {
  let space = storage;
  for (const each of (await upToMountPoint(directory)).reverse()) {
    const bytes = await quotaOf(each, "ceph.quota.max_bytes", "ceph.dir.rbytes");
    if (bytes !== null) {
      // Storage that reports no size is not full.
      const freeBytes = Math.min(bytes.left, space.totalBytes ? space.availableBytes : Infinity);
      space = { ...space, totalBytes: bytes.limit, freeBytes, availableBytes: freeBytes };
    }
    const files = await quotaOf(each, "ceph.quota.max_files", "ceph.dir.rentries");
    if (files !== null) {
      const freeInodes = Math.min(files.left, space.totalInodes ? (space.freeInodes ?? 0) : Infinity);
      space = { ...space, totalInodes: files.limit, freeInodes };
    }
  }
  return space;
}

/** The directory, and those above it on its file system that the node can reach. */
async function upToMountPoint(directory: string): Promise<string[]> {
  const paths = [directory];
  let below = await stat(directory, { bigint: true });
  for (let path = `${directory}/..`; ; path += "/..") {
    const above = await stat(path, { bigint: true }).catch(unlessUnreachable);
    if (above?.dev !== below.dev || above.ino === below.ino) return paths;
    paths.push(path);
    below = above;
  }
}

async function quotaOf(directory: string, limitName: string, usedName: string) {
  const system = await extendedAttributes();
  const read = async (name: string) => {
    const digits = await system?.get(directory, name, DIGITS_MAX).catch(unlessUnreachable);
    return Math.min(Number.parseInt(digits?.toString() ?? "", 10) || 0, Number.MAX_SAFE_INTEGER);
  };
  const limit = await read(limitName);
  return limit === 0 ? null : { limit, left: Math.max(0, limit - (await read(usedName))) };
}

function unlessUnreachable(error: unknown): null {
  if (errnoOf(error) === "EACCES" || errnoOf(error) === "ENAMETOOLONG") return null;
  throw error;
}
