import { constants } from "node:fs";
import { copyFile } from "node:fs/promises";
import { type Read, readCallsOf, readsWithinSize } from "./fuse-reads.js";
import { chmodFd, openFd, readAt, statFd, withFd, writeAt } from "./posix-calls.js";
import { callLater } from "./system-call.js";

/** The calls that steer the page cache. Node has none of them. */
export interface DirectIo {
  /** Reads and writes of the descriptor go past the page cache from now on. Asks nothing of the storage. */
  bypass(fd: number): void;
  /** Drops the file's cached pages. */
  drop(fd: number): Promise<void>;
  /** How a descriptor that bypasses the page cache is read. */
  readsOf(fd: number): Read;
}

const F_SETFL = 4;
const POSIX_FADV_DONTNEED = 4;
const COPY_BYTES = 1024 * 1024;

type CacheCalls = Pick<DirectIo, "bypass" | "drop">;

let loaded: Promise<CacheCalls> | undefined;

/** Rejects where the package `koffi` does not work. */
export async function directIo(isFuse: boolean): Promise<DirectIo> {
  return {
    ...(await (loaded ??= systemCalls())),
    readsOf: (fd) =>
      isFuse ? readsWithinSize(readCallsOf(fd)) : (offset, length) => readAt(fd, offset, length),
  };
}

async function systemCalls(): Promise<CacheCalls> {
  const { default: koffi } = await import("koffi");
  const system = koffi.load(null);
  const fcntl = system.func("fcntl", "int", ["int", "int", "int"]);
  const fadvise = system.func("posix_fadvise", "int", ["int", "int64_t", "int64_t", "int"]);
  return {
    // O_DIRECT is set after the open, so only the kernel sees it. Given to the open, it would reach a FUSE server: ceph-fuse
    // then gives up its own cache, which is coherent, and GlusterFS demands aligned I/O.
    bypass(fd) {
      // Where the file system rejects it, the coherence probe finds the stale reads.
      fcntl(fd, F_SETFL, constants.O_NONBLOCK | constants.O_DIRECT);
    },
    async drop(fd) {
      const errno = await callLater(fadvise, fd, 0, 0, POSIX_FADV_DONTNEED);
      if (errno !== 0) throw new Error(`posix_fadvise failed with errno ${errno}`);
    },
  };
}

/** Copies a file to a new name, by a reflink where the storage has them. With `direct`, no byte comes from the page cache. */
export async function copyContent(source: string, target: string, direct: DirectIo | null): Promise<void> {
  const { COPYFILE_EXCL, COPYFILE_FICLONE, COPYFILE_FICLONE_FORCE, O_CREAT, O_EXCL, O_RDONLY, O_WRONLY } =
    constants;
  if (direct === null) return copyFile(source, target, COPYFILE_EXCL | COPYFILE_FICLONE);
  try {
    return await copyFile(source, target, COPYFILE_EXCL | COPYFILE_FICLONE_FORCE);
  } catch {
    // No reflinks. Any other cause shows again below.
  }
  await withFd(openFd(source, O_RDONLY), (from) =>
    withFd(openFd(target, O_WRONLY | O_CREAT | O_EXCL, 0o600), async (to) => {
      direct.bypass(from);
      direct.bypass(to);
      const read = direct.readsOf(from);
      for (let offset = 0; ; offset += COPY_BYTES) {
        const data = await read(offset, COPY_BYTES);
        await writeAt(to, offset, data);
        if (data.length < COPY_BYTES) break;
      }
      await chmodFd(to, Number((await statFd(from)).mode & 0o777n));
    }),
  );
}
