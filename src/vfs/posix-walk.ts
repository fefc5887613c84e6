import { type BigIntStats, closeSync, constants } from "node:fs";
import { lstat, readFile, statfs } from "node:fs/promises";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { EFFECTS_FOLDER } from "./paths.js";
import { type DirectIo, directIo } from "./direct-io.js";
import { isIncoherent, LOCAL_TYPES } from "./local-storage.js";
import { closeFd, openFd, statFd } from "./posix-calls.js";
import { errnoOf } from "../wire/errno.js";
import { fileError } from "./posix-errors.js";

/** Not in node:fs: a descriptor that only names a place, which needs no permission to read and opens no device. */
export const O_PATH = 0o10000000;
const DIRECTORY = O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW;

/**
 * Walks below a share's root, one component at a time, each opened relative to the descriptor of the one before it and
 * never through a symbolic link. A path string is never resolved as a whole: a program that swaps a directory for a link
 * between check and use finds us holding the directory. Such a descriptor only names a place: to close it asks nothing of the
 * storage, and is done at once.
 */
export class PosixWalk {
  /** The folder of our own, where effects work: it is not renamed by others, so it is walked to once. */
  private own: Promise<number> | null = null;
  /** Folders that keep their place for a while, by path. */
  private readonly pinned = new Map<string, Pinned>();

  private constructor(
    private readonly rootFd: number,
    /** Device of the root: what is mounted inside the share is another file system, where names cannot be linked to. */
    readonly device: bigint,
    /** No other host has this storage. */
    readonly isLocal: boolean,
    /** Null: the page cache of this storage can be trusted. */
    readonly direct: DirectIo | null,
  ) {}

  static async open(root: string): Promise<PosixWalk> {
    let rootFd = -1;
    try {
      // With the dot the kernel mounts what is mounted on demand; the path alone would name the empty place for it.
      rootFd = await openFd(`${root}/.`, O_PATH | constants.O_DIRECTORY);
      const stats = await lstat(`/proc/self/fd/${rootFd}/.`, { bigint: true });
      const { type } = await statfs(`/proc/self/fd/${rootFd}/.`);
      return new PosixWalk(
        rootFd,
        stats.dev,
        LOCAL_TYPES.has(type),
        isIncoherent(type) ? await directIo() : null,
      );
    } catch (error) {
      if (rootFd >= 0) await closeFd(rootFd);
      const why = errnoOf(error) || String(error);
      throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, `share folder ${root}: ${why}`, {
        next: "create the folder or mount the storage, then start the node again",
        cause: error,
      });
    }
  }

  /** Runs `use` with a name for `path` that the kernel resolves in one step from an open directory. */
  async inParent<T>(path: string, what: string, use: (name: string) => Promise<T>): Promise<T> {
    const cut = path.lastIndexOf("/");
    if (cut === EFFECTS_FOLDER.length && path.startsWith(EFFECTS_FOLDER))
      return this.inOwn(what, (folder) => use(`${folder}/${path.slice(cut + 1)}`));
    const pinned = this.pinned.get(path.slice(0, Math.max(0, cut)));
    if (pinned !== undefined) {
      pinned.users += 1;
      return use(`/proc/self/fd/${pinned.fd}/${path.slice(cut + 1)}`).finally(() => leave(pinned));
    }
    const fd = cut < 0 ? this.rootFd : await this.descend(path.slice(0, cut).split("/"), what);
    try {
      return await use(`/proc/self/fd/${fd}/${path.slice(cut + 1) || "."}`);
    } finally {
      if (fd !== this.rootFd) closeSync(fd);
    }
  }

  /** Keeps the way to a folder until the answered function is called: nobody renames it before. */
  async pin(path: string, what: string): Promise<() => void> {
    if (path === "") return () => undefined;
    const pinned = { fd: await this.descend(path.split("/"), what), users: 1 };
    this.pinned.set(path, pinned);
    return () => {
      if (this.pinned.get(path) === pinned) this.pinned.delete(path);
      leave(pinned);
    };
  }

  /** Runs `use` with the directory at `path` itself. */
  async inDirectory<T>(path: string, what: string, use: (name: string) => Promise<T>): Promise<T> {
    if (path === "") return use(`/proc/self/fd/${this.rootFd}/.`);
    if (path === EFFECTS_FOLDER) return this.inOwn(what, (folder) => use(`${folder}/.`));
    const fd = await this.descend(path.split("/"), what);
    try {
      return await use(`/proc/self/fd/${fd}/.`);
    } finally {
      closeSync(fd);
    }
  }

  /** Which directory this is, on which mount: two walks that answer the same stand on the same ground. */
  async place(): Promise<{ readonly directory: string; readonly mountId: string }> {
    const stats = await lstat(`/proc/self/fd/${this.rootFd}/.`, { bigint: true });
    const info = await readFile(`/proc/self/fdinfo/${this.rootFd}`, "utf8").catch(() => "");
    return {
      directory: `${stats.dev}:${BigInt.asUintN(64, stats.ino)}`,
      mountId: /^mnt_id:\s*(\d+)/m.exec(info)?.[1] ?? "",
    };
  }

  async close(): Promise<void> {
    await closeFd(this.rootFd);
    const own = await this.own?.catch(() => null);
    if (own !== null && own !== undefined) await closeFd(own);
  }

  private async inOwn<T>(what: string, use: (folder: string) => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries++) {
      const opened = (this.own ??= this.descend([EFFECTS_FOLDER], what));
      const forget = () => {
        if (this.own === opened) this.own = null;
      };
      opened.catch(forget);
      const fd = await opened;
      try {
        return await use(`/proc/self/fd/${fd}`);
      } catch (error) {
        // The folder was removed, or its storage mounted anew. The descriptor stays open: others may be about to use it.
        const stats = await statFd(fd).catch(() => null);
        if (tries > 1 || (stats !== null && stats.nlink > 0n)) throw error;
        forget();
      }
    }
  }

  private async descend(components: readonly string[], what: string): Promise<number> {
    let fd = this.rootFd;
    for (const component of components) {
      const name = `/proc/self/fd/${fd}/${component}`;
      let next: number;
      try {
        next = await openFd(name, DIRECTORY);
      } catch (error) {
        throw await this.pathError(error, name, component, what);
      } finally {
        if (fd !== this.rootFd) closeSync(fd);
      }
      fd = next;
    }
    return fd;
  }

  // The kernel says ENOTDIR for a link where a directory was wanted; people should read which of the two it was.
  private async pathError(
    error: unknown,
    name: string,
    component: string,
    what: string,
  ): Promise<HoldfastError> {
    const errno = errnoOf(error);
    if (errno === "ENOTDIR") {
      const stats = await lstat(name, { bigint: true }).catch(() => null);
      if (stats?.isSymbolicLink()) return linkRefused(what, component);
    }
    if (errno === "ENOENT" || errno === "ENOTDIR")
      return new HoldfastError(
        ErrorCode.OBJECT_PATH_NOT_FOUND,
        `${what}: ${errno === "ENOENT" ? `there is no folder "${component}"` : `"${component}" is a file and no folder`}`,
      );
    return fileError(error, what);
  }
}

interface Pinned {
  readonly fd: number;
  users: number;
}

function leave(pinned: Pinned): void {
  pinned.users -= 1;
  if (pinned.users === 0) closeSync(pinned.fd);
}

/** Symbolic links are refused, wherever they lead: an alias would also pass by the open table, which goes by path. */
export function linkRefused(what: string, component: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.ACCESS_DENIED,
    `${what}: "${component}" is a symbolic link, which is not followed inside a share`,
  );
}

/** Throws unless the thing is a regular file or a directory of the share's own file system. */
export function checkKind(stats: BigIntStats, device: bigint, what: string): void {
  if (stats.isSymbolicLink()) throw linkRefused(what, "it");
  if (!stats.isFile() && !stats.isDirectory())
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${what}: it is a device, pipe or socket, which a share does not serve`,
    );
  if (stats.dev !== device)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${what}: it lies on another file system that is mounted inside the share`,
    );
}
