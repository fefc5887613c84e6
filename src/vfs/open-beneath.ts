import { constants } from "node:fs";
import { closeFd, O_PATH, openFd } from "./posix-calls.js";
import { callLater } from "./system-call.js";

/** Opens a directory below another one with O_PATH, through no symbolic link. Negative: it failed, for whatever reason. */
export type OpenBeneath = (directoryFd: number, path: string) => Promise<number>;

/** The same number on every architecture that Node supports. */
const SYS_OPENAT2 = 437;
const O_CLOEXEC = 0o2000000;
const RESOLVE_NO_SYMLINKS = 0x04;
const RESOLVE_BENEATH = 0x08;

/** `struct open_how`: flags, mode, resolve. */
const HOW = new BigUint64Array(
  [O_PATH | constants.O_DIRECTORY | O_CLOEXEC, 0, RESOLVE_NO_SYMLINKS | RESOLVE_BENEATH].map(BigInt),
);

let loaded: Promise<OpenBeneath | null> | undefined;

/** openat2(2), which walks a whole path in one system call. Null before Linux 5.6, under seccomp filters that block it, or without `koffi`. */
export function openBeneath(): Promise<OpenBeneath | null> {
  loaded ??= load().catch(() => null);
  return loaded;
}

async function load(): Promise<OpenBeneath | null> {
  const { default: koffi } = await import("koffi");
  const syscall = koffi
    .load(null)
    .func("syscall", "long", ["long", "long", "const char *", "void *", "size_t"]);
  const open: OpenBeneath = (fd, path) => callLater(syscall, SYS_OPENAT2, fd, path, HOW, HOW.byteLength);
  const root = await openFd("/", O_PATH | constants.O_DIRECTORY);
  const probe = await open(root, ".").catch(() => -1);
  await closeFd(root);
  if (probe < 0) return null;
  await closeFd(probe);
  return open;
}
