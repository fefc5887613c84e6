import { type BigIntStats, constants, type Dirent } from "node:fs";
import { chmod, chown, link, lstat, mkdir, opendir, rename, rmdir, statfs, unlink } from "node:fs/promises";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { OpenOptions, Vfs, VfsAttributes, VfsFile, VfsSpace, VfsStat } from "../api.js";
import { EFFECTS_FOLDER, RESERVED_PREFIX } from "../paths.js";
import { copyContent } from "./direct-io.js";
import { exactTimes, type SetTimes } from "./exact-times.js";
import { changeMarks, createdAt, type FileMarks, fileMarks, marked } from "./file-marks.js";
import { page } from "./page.js";
import { closeFd, fullSync, openFd, statFd } from "./posix-calls.js";
import { errnoOf } from "../../wire/errno.js";
import { fileError, placeOf } from "./posix-errors.js";
import { PosixFile } from "./posix-file.js";
import { nsOf, toVfsStat } from "./posix-stat.js";
import { checkKind, linkRefused, O_PATH, PosixWalk } from "./posix-walk.js";
import { isFile, servedName, servedNames } from "./served-names.js";
import { StatThread } from "./stat-thread.js";
import { SyncGuard } from "./sync-guard.js";

const OPEN_FLAGS = constants.O_NOFOLLOW | constants.O_NONBLOCK | constants.O_NOCTTY;

/**
 * A share on a real directory (Linux: it needs /proc/self/fd). Every operation walks from the root's descriptor without
 * following links, so that no path and no race leads outside.
 */
export class PosixVfs implements Vfs {
  private readonly stats = new StatThread();

  private constructor(
    private readonly walk: PosixWalk,
    private readonly guard: SyncGuard,
    private readonly setTimes: SetTimes,
    private readonly extended: FileMarks | null,
  ) {}

  /** `onFailure` hears of the first failed sync, after which nothing is written any more. */
  static async open(root: string, onFailure: (error: HoldfastError) => void = () => {}): Promise<PosixVfs> {
    return new PosixVfs(
      await PosixWalk.open(root),
      new SyncGuard(onFailure),
      await exactTimes(),
      await fileMarks(),
    );
  }

  async stat(path: string): Promise<VfsStat | null> {
    const what = placeOf(path);
    try {
      return await this.at(path, what, async (name) => {
        const stats = await lstat(name, { bigint: true });
        checkKind(stats, this.walk.device, what);
        return await this.withMarks(name, toVfsStat(stats));
      });
    } catch (error) {
      if (error instanceof HoldfastError && error.code === ErrorCode.OBJECT_NAME_NOT_FOUND) return null;
      throw error;
    }
  }

  open(path: string, options: OpenOptions): Promise<VfsFile> {
    const what = placeOf(path);
    const flags = (options.write ? constants.O_RDWR : constants.O_RDONLY) | OPEN_FLAGS;
    return this.at(path, what, async (name) => {
      // Looked at before it is opened: opening a device or a pipe already does something.
      const before = await lstat(name, { bigint: true });
      checkKind(before, this.walk.device, what);
      if (before.isDirectory())
        throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `${what}: it is a folder`);
      const fd = await (options.write ? openWritable(name, flags, before) : openFd(name, flags));
      try {
        const stats = await statFd(fd);
        checkKind(stats, this.walk.device, what);
        return new PosixFile(
          fd,
          path,
          this.guard,
          this.setTimes,
          this.walk.isLocal,
          options.onStale,
          this.walk.direct,
        );
      } catch (error) {
        await closeFd(fd);
        throw error;
      }
    });
  }

  create(path: string): Promise<VfsFile> {
    this.guard.check();
    const flags = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | OPEN_FLAGS;
    return this.at(path, `create ${path}`, async (name) => {
      return new PosixFile(
        await openFd(name, flags, 0o666),
        path,
        this.guard,
        this.setTimes,
        this.walk.isLocal,
        undefined,
        this.walk.direct,
      );
    });
  }

  link(from: string, to: string): Promise<void> {
    return this.between(from, to, `link ${from} to ${to}`, link);
  }

  rename(from: string, to: string): Promise<void> {
    return this.between(from, to, `rename ${from} to ${to}`, rename);
  }

  unlink(path: string): Promise<void> {
    this.guard.check();
    return this.at(path, `delete ${path}`, unlink);
  }

  async makeDirectory(path: string, mode = 0o777): Promise<void> {
    this.guard.check();
    await this.at(path, `make folder ${path}`, (name) => mkdir(name, path === EFFECTS_FOLDER ? 0o700 : mode));
  }

  removeDirectory(path: string): Promise<void> {
    this.guard.check();
    return this.at(path, `remove folder ${path}`, rmdir);
  }

  setAttributes(path: string, attributes: VfsAttributes): Promise<void> {
    this.guard.check();
    const what = `set attributes of ${path}`;
    return this.pinned(path, what, async (name, stats) => {
      const { marks, createdMs, createdTicks } = attributes;
      if (this.extended !== null && (marks !== undefined || createdMs !== undefined))
        await changeMarks(this.extended, name, {
          ...(marks === undefined ? {} : { marks }),
          ...(createdMs === undefined ? {} : { created: createdAt(createdMs, createdTicks) }),
        });
      if (attributes.readOnly !== undefined) await setReadOnly(name, stats, attributes.readOnly);
      if (attributes.mode !== undefined) await chmod(name, attributes.mode);
      const { accessedMs, accessedTicks, modifiedMs, modifiedTicks } = attributes;
      if (accessedMs !== undefined || modifiedMs !== undefined)
        await this.setTimes(
          name,
          accessedMs === undefined ? stats.atimeNs : nsOf(accessedMs, accessedTicks),
          modifiedMs === undefined ? stats.mtimeNs : nsOf(modifiedMs, modifiedTicks),
        );
      await this.syncNamed(name, what);
    });
  }

  adopt(path: string, from: string): Promise<boolean> {
    this.guard.check();
    const what = `give ${path} the rights of ${from}`;
    return this.pinned(from, what, (named, wanted) =>
      this.pinned(path, what, async (name, stats) => {
        if (stats.uid !== wanted.uid || stats.gid !== wanted.gid)
          try {
            await chown(name, Number(wanted.uid), Number(wanted.gid));
          } catch (error) {
            // The latter: the storage does not know that owner.
            if (errnoOf(error) === "EPERM" || errnoOf(error) === "EINVAL") return false;
            throw error;
          }
        // With an ACL the group's bits of the mode are its mask: alone they would give the group all that anybody may.
        if ((await this.extended?.copyAcl(named, name)) === false) return false;
        await chmod(name, Number(wanted.mode & 0o7777n));
        if (this.extended !== null)
          await changeMarks(this.extended, name, await this.extended.readPinned(named));
        await this.syncNamed(name, what);
        return true;
      }),
    );
  }

  copy(from: string, to: string): Promise<void> {
    this.guard.check();
    const what = `copy ${from} to ${to}`;
    return this.pinned(from, what, (source) =>
      this.at(to, what, (target) => copyContent(source, target, this.walk.direct)),
    );
  }

  list(
    path: string,
    after: string,
    limit: number,
  ): Promise<{ readonly names: readonly string[]; readonly more: boolean }> {
    return page(this.names(path), after, limit);
  }

  async *names(path: string): AsyncGenerator<readonly string[]> {
    const entries = await this.entries(path);
    try {
      yield* servedNames(entries);
    } catch (error) {
      throw fileError(error, placeOf(path));
    }
  }

  async unlisted(path: string): Promise<readonly string[]> {
    const found: string[] = [];
    for await (const entry of await this.entries(path)) {
      if (servedName(entry) !== null || String(entry.name).startsWith(RESERVED_PREFIX)) continue;
      const kind = entry.isSymbolicLink()
        ? "the link"
        : isFile(entry)
          ? "a name that is not UTF-8,"
          : "the device, pipe or socket";
      found.push(`${kind} ${JSON.stringify(String(entry.name))}`);
      if (found.length === UNLISTED_SHOWN) break;
    }
    return found;
  }

  private entries(path: string): Promise<AsyncIterable<Dirent<Buffer>>> {
    const what = placeOf(path);
    return this.walk.inDirectory(path, what, async (directory) => {
      try {
        const options = { encoding: "buffer", bufferSize: ENTRIES_AT_ONCE } as object;
        return (await opendir(directory, options)) as unknown as AsyncIterable<Dirent<Buffer>>;
      } catch (error) {
        throw fileError(error, what);
      }
    });
  }

  statAll(path: string, names: readonly string[]): Promise<readonly (VfsStat | null)[]> {
    return this.walk.inDirectory(path, placeOf(path), async (directory) => {
      if (names.length > FEW) return this.stats.ask(directory, names, this.walk.device);
      // One after the other: a call into a share counts as one thread of the pool.
      const stats: (VfsStat | null)[] = [];
      for (const name of names) {
        const stat = await servedStat(`${directory}/${name}`, this.walk.device);
        stats.push(stat && (await this.withMarks(`${directory}/${name}`, stat)));
      }
      return stats;
    });
  }

  syncDirectory(path: string): Promise<void> {
    this.guard.check();
    const what = `sync folder ${path}`;
    return this.walk.inDirectory(path, what, (directory) => this.syncNamed(directory, what));
  }

  space(): Promise<VfsSpace> {
    return this.walk.inDirectory("", "measure the free space", async (directory) => {
      try {
        const { bsize, blocks, bfree, bavail } = await statfs(directory, { bigint: true });
        const bytes = (count: bigint) => Math.min(Number(count * bsize), Number.MAX_SAFE_INTEGER);
        return { totalBytes: bytes(blocks), freeBytes: bytes(bfree), availableBytes: bytes(bavail) };
      } catch (error) {
        throw fileError(error, "measure the free space");
      }
    });
  }

  pin(path: string): Promise<() => void> {
    return this.walk.pin(path, placeOf(path));
  }

  /** Which directory this is, and on which mount; the latter is empty where the system does not tell. */
  place(): Promise<{ readonly directory: string; readonly mountId: string }> {
    return this.walk.place();
  }

  /** Gives the root's descriptor back. Files that are still open stay usable. */
  async close(): Promise<void> {
    await this.stats.close();
    await this.walk.close();
  }

  private async withMarks(name: string, stat: VfsStat): Promise<VfsStat> {
    return this.extended === null ? stat : marked(stat, await this.extended.readLater(name));
  }

  private at<T>(path: string, what: string, use: (name: string) => Promise<T>): Promise<T> {
    return this.walk.inParent(path, what, async (name) => {
      try {
        return await use(name);
      } catch (error) {
        if (errnoOf(error) === "ELOOP") throw linkRefused(what, path);
        throw fileError(error, what);
      }
    });
  }

  private async syncNamed(name: string, what: string): Promise<void> {
    const fd = await openFd(name, constants.O_RDONLY);
    try {
      await fullSync(fd);
    } catch (error) {
      throw this.guard.failed(errnoOf(error), fileError(error, what));
    } finally {
      await closeFd(fd);
    }
  }

  // For calls that would follow a link at the end of a path: they get the very inode that was looked at.
  private pinned<T>(
    path: string,
    what: string,
    use: (name: string, stats: BigIntStats) => Promise<T>,
  ): Promise<T> {
    return this.at(path, what, async (name) => {
      const fd = await openFd(name, O_PATH | constants.O_NOFOLLOW);
      try {
        const stats = await statFd(fd);
        checkKind(stats, this.walk.device, what);
        return await use(`/proc/self/fd/${fd}`, stats);
      } finally {
        await closeFd(fd);
      }
    });
  }

  private between(
    from: string,
    to: string,
    what: string,
    use: (from: string, to: string) => Promise<void>,
  ): Promise<void> {
    this.guard.check();
    return this.at(from, what, (source) =>
      this.at(to, what, (target) =>
        use(source, target).catch((error: unknown) => {
          if (errnoOf(error) !== "EXDEV") throw error;
          throw new HoldfastError(
            ErrorCode.NOT_SAME_DEVICE,
            `${what}: the directories have different quotas or file systems (EXDEV)`,
            { next: "copy it, then delete the source", cause: error },
          );
        }),
      ),
    );
  }
}

/**
 * A client that made a file read-only may write to it through the handle that made it; others were refused by the state. The
 * kernel looks at the mode at each open, so for that moment the owner may write.
 */
async function openWritable(name: string, flags: number, before: BigIntStats): Promise<number> {
  try {
    return await openFd(name, flags);
  } catch (error) {
    const mode = Number(before.mode & 0o7777n);
    if (errnoOf(error) !== "EACCES" || (mode & 0o200) !== 0) throw error;
    const pinned = await openFd(name, O_PATH | constants.O_NOFOLLOW);
    const inode = `/proc/self/fd/${pinned}`;
    try {
      await chmod(inode, mode | 0o200);
      try {
        return await openFd(inode, flags & ~constants.O_NOFOLLOW);
      } finally {
        await chmod(inode, mode);
      }
    } catch {
      // Not the node's own file: then the first answer is the one to tell.
      throw error;
    } finally {
      await closeFd(pinned);
    }
  }
}

/** A folder goes on handing down its group, unless the service is forbidden to name that bit (RestrictSUIDSGID). */
async function setReadOnly(name: string, stats: BigIntStats, readOnly: boolean): Promise<void> {
  const before = Number(stats.mode & (stats.isDirectory() ? 0o3777n : 0o777n));
  const mode = readOnly ? before & ~0o222 : before | 0o200;
  await chmod(name, mode).catch((error: unknown) => {
    if (errnoOf(error) !== "EPERM") throw error;
    return chmod(name, mode & ~0o2000);
  });
}

/** Entries that are read in one go; the event loop is held while it takes them in. */
const ENTRIES_AT_ONCE = 128;
/** So many files are looked at without another thread. */
const FEW = 16;

/** Things that `unlisted` tells of. */
const UNLISTED_SHOWN = 3;

async function servedStat(name: string, device: bigint): Promise<VfsStat | null> {
  try {
    const stats = await lstat(name, { bigint: true });
    checkKind(stats, device, name);
    return toVfsStat(stats);
  } catch {
    return null;
  }
}
