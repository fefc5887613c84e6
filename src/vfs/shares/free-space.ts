import type { VfsSpace } from "../api.js";

/** The part of the bytes or of the inodes that is free, whichever is less. What the storage does not count is not short. */
export function freePart(space: VfsSpace | null): number {
  const part = (free = 0, total = 0) => (total > 0 ? free / total : 1);
  return Math.min(
    part(space?.availableBytes, space?.totalBytes),
    part(space?.freeInodes, space?.totalInodes),
  );
}
