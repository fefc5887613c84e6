/** A system call of a program in the guest. Times are the guest's. */
export interface Call {
  readonly name: string;
  /** Null: it has succeeded. */
  readonly errno: string | null;
  readonly fromMs: number;
  readonly toMs: number;
  readonly line: string;
}

/** The calls that can reach an SMB server. */
const CALLS = [
  ...["openat", "close", "read", "write", "pread64", "pwrite64", "copy_file_range", "fsync", "fdatasync"],
  ...["ftruncate", "fallocate", "flock", "fcntl", "getdents64", "newfstatat", "statx", "access", "chdir"],
  ...["mkdir", "mkdirat", "rmdir", "unlink", "unlinkat", "rename", "renameat", "renameat2", "link", "linkat"],
  ...["chmod", "fchmod", "fchmodat", "utimensat", "dup2", "lseek"],
];

/** Those that reach only an NFS server. */
export const NFS_CALLS = ["symlink", "symlinkat", "readlinkat", "fchown", "fchownat", "lchown", "mknodat"];

/** Programs hide or reword errors, and say nothing of waits. Before a command, these words record both in `file`. */
export function strace(file: string, more: readonly string[] = []): string[] {
  const format = ["-qq", "-ttt", "-T", "-y", "-s0", "--signal=none", "--status=successful,failed"];
  return ["strace", "-f", ...format, `--trace=${[...CALLS, ...more].join(",")}`, "-o", file];
}

const LINE = /^\d+ +([\d.]+) (\w+)\(.*\) += (?:(?:-1|\?) (E\w+))?.* <([\d.]+)>$/;
const NO_FILE = /^[^(]*\((-1|\d+[,)]|\d+<(pipe|socket|anon_inode):)/;

/** The calls on files in a record of `strace`. */
export function callsOf(trace: string): Call[] {
  return trace.split("\n").flatMap((line) => {
    const [, at, name, errno = null, seconds] = LINE.exec(line) ?? [];
    if (name === undefined || NO_FILE.test(line)) return [];
    const fromMs = 1000 * Number(at);
    return [{ name, errno, fromMs, toMs: fromMs + 1000 * Number(seconds), line }];
  });
}
