import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { pieceOf } from "../wire/piece.js";
import { readSome, statFd } from "./posix-calls.js";

/** Reads at an offset until `length` bytes or the end of the file. `sizeAtOpen` may save the first read an fstat. */
export type Read = (offset: number, length: number, sizeAtOpen?: number) => Promise<Uint8Array>;

/** The system calls on one descriptor. */
export interface ReadCalls {
  size(): Promise<number>;
  read(into: Buffer, offset: number): Promise<number>;
}

const TRIES_MAX = 4;

export function readCallsOf(fd: number): ReadCalls {
  return {
    size: async () => Number((await statFd(fd)).size),
    read: (into, offset) => readSome(fd, into, 0, into.length, offset),
  };
}

/**
 * Reads that take the end of the file from fstat and do not cross it. On FUSE a short read tells nothing. When the file grows
 * during it, ceph-fuse 16 may return the new bytes alone, in the place of the old ones. And the kernel ends a read at the size
 * that it has cached, which such a reply can shrink.
 */
export function readsWithinSize(calls: ReadCalls): Read {
  // Reads within it need no fstat.
  let sizeSeen: number | undefined;
  return async (offset, length, sizeAtOpen = 0) => {
    sizeSeen ??= sizeAtOpen;
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      if (offset + length > sizeSeen) sizeSeen = await calls.size();
      const data = pieceOf(Math.max(0, Math.min(length, sizeSeen - offset)));
      if (data.length === 0 || (await calls.read(data, offset)) === data.length) return data;
      sizeSeen = 0;
    }
    // The kernel's size may lag until a write of this host has ended. Clients retry after a pause.
    throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, "the mount ends reads before the size of the file");
  };
}
