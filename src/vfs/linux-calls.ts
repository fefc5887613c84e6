/** System calls that Node lacks, and that only save other calls. They tell no errno: after a failure the caller takes the long way. */
import { closeSync, constants } from "node:fs";
import { O_PATH, openFd } from "./posix-calls.js";
import { callLater } from "./system-call.js";

export interface LinuxCalls {
  /**
   * openat2(2): opens a directory below another one with O_PATH, through no symbolic link. Negative: it failed.
   * Null before Linux 5.6, and under seccomp filters that block it.
   */
  readonly openBeneath: ((directoryFd: number, path: string) => Promise<number>) | null;
  /**
   * The same with RESOLVE_CACHED, on the event loop. The kernel fails it rather than ask the storage or wait for a lock.
   * Null before Linux 5.12.
   */
  readonly openCached: ((directoryFd: number, path: string) => number) | null;
  /** renameat2(2) with RENAME_NOREPLACE. False: it failed. */
  readonly renameNew: ((from: string, to: string) => Promise<boolean>) | null;
}

/** The same number on every architecture that Node supports. */
const SYS_OPENAT2 = 437;
const O_CLOEXEC = 0o2000000;
const RESOLVE_NO_XDEV = 0x01;
const RESOLVE_NO_SYMLINKS = 0x04;
const RESOLVE_BENEATH = 0x08;
const RESOLVE_CACHED = 0x20;
const AT_FDCWD = -100;
const RENAME_NOREPLACE = 1;

/** `struct open_how`: flags, mode, resolve. */
function openHow(resolve: number): BigUint64Array {
  const flags = O_PATH | constants.O_DIRECTORY | O_CLOEXEC;
  return new BigUint64Array([flags, 0, RESOLVE_NO_SYMLINKS | RESOLVE_BENEATH | resolve].map(BigInt));
}

const HOW = openHow(0);
/** NFS revalidates the root of a mount that a walk has entered, cached or not. */
const HOW_CACHED = openHow(RESOLVE_CACHED | RESOLVE_NO_XDEV);

let loaded: Promise<LinuxCalls> | undefined;

/** Without `koffi` there are none. */
export function linuxCalls(): Promise<LinuxCalls> {
  loaded ??= load().catch(() => ({ openBeneath: null, openCached: null, renameNew: null }));
  return loaded;
}

async function load(): Promise<LinuxCalls> {
  const { default: koffi } = await import("koffi");
  const libc = koffi.load(null);
  const syscall = libc.func("syscall", "long", ["long", "long", "const char *", "void *", "size_t"]);
  const openBeneath = (fd: number, path: string) =>
    callLater(syscall, SYS_OPENAT2, fd, path, HOW, HOW.byteLength);
  const openCached = (fd: number, path: string) =>
    Number(syscall(SYS_OPENAT2, fd, path, HOW_CACHED, HOW_CACHED.byteLength));
  const root = await openFd("/", O_PATH | constants.O_DIRECTORY);
  const probe = await openBeneath(root, ".").catch(() => -1);
  const cachedProbe = probe < 0 ? -1 : openCached(root, ".");
  for (const fd of [root, probe, cachedProbe]) if (fd >= 0) closeSync(fd);
  let renameNew: LinuxCalls["renameNew"] = null;
  try {
    const renameat2 = libc.func("renameat2", "int", ["int", "const char *", "int", "const char *", "uint"]);
    renameNew = (from, to) =>
      callLater(renameat2, AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE).then((result) => result === 0);
  } catch {
    // musl has no such function.
  }
  return {
    openBeneath: probe < 0 ? null : openBeneath,
    openCached: cachedProbe < 0 ? null : openCached,
    renameNew,
  };
}
