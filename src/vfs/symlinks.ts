/**
 * Shows symbolic links that stay inside the share as what they lead to. Nothing here follows one on a caller's behalf: `resolve()`
 * replaces a link with its `target`, so that the table of open files sees one name for each file.
 */
import { lstat, readlink } from "node:fs/promises";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { parentOf } from "../wire/paths.js";
import type { ListOptions, OpenDirectory, StatOptions, Vfs, VfsStat } from "./api.js";
import { openDirectory } from "./directory.js";
import { type CallKind, ForwardingVfs, type Use } from "./forwarding.js";
import { isClientName, rejectReservedAlias } from "./paths.js";
import { toVfsStat } from "./posix-stat.js";
import type { PosixVfs } from "./posix-vfs.js";

/** As Linux's MAXSYMLINKS. */
export const LINKS_MAX = 40;
/** Of all links on one way. Each costs a trip to the storage, and a client chooses them. */
export const LINK_COMPONENTS_MAX = 512;

const UNREACHABLE: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.ACCESS_DENIED,
  ErrorCode.OBJECT_NAME_INVALID,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
]);

function orNull(error: unknown): null {
  if (error instanceof HoldfastError && UNREACHABLE.has(error.code)) return null;
  throw error;
}

/** `root`: the share's absolute path, with which an absolute link has to begin. */
export function withSymlinks(posix: PosixVfs, root: string): Vfs {
  const linkAt = (path: string) =>
    posix
      .at(path, path, async (name) => {
        const stats = await lstat(name, { bigint: true });
        return stats.isSymbolicLink()
          ? { own: toVfsStat(stats), changedNs: stats.ctimeNs, text: await readlink(name) }
          : null;
      })
      .catch(orNull);

  /** The path without links that a link leads to; null if the way leaves the share, is a loop, or is too long. It adds to `owners`. */
  async function targetOf(link: string, owners: number[]): Promise<string | null> {
    let at = parentOf(link);
    const rest = [link.slice(at === "" ? 0 : at.length + 1)];
    for (let links = 0, components = 0; rest.length > 0; components++) {
      if (components > LINK_COMPONENTS_MAX) return null;
      const name = rest.shift() ?? "";
      if (name === "" || name === ".") continue;
      if (name === ".." ? at === "" : !isClientName(name)) return null;
      const next = name === ".." ? parentOf(at) : at === "" ? name : `${at}/${name}`;
      const found = name === ".." ? null : await linkAt(next);
      if (found !== null) {
        const now = await posix.stat(next, { posix: true }).catch(orNull);
        const after = await linkAt(next);
        // Neither the text nor the owner record may be that of another link, which had the name for a moment.
        if (after?.own.fileId !== found.own.fileId || after.changedNs !== found.changedNs) return null;
        if (now?.fileId !== found.own.fileId || now.posix?.changedNs !== found.changedNs) return null;
        owners.push(now.posix.uid);
      }
      const text = found?.text;
      if (text === undefined) at = next;
      else if (++links > LINKS_MAX) return null;
      else if (!text.startsWith("/")) rest.unshift(...text.split("/"));
      else if (!`${text}/`.startsWith(`${root}/`)) return null;
      else {
        at = "";
        rest.unshift(...text.slice(root.length).split("/"));
      }
    }
    return at;
  }

  /** A listing shows the target's size and times. The link itself has its own: it is opened without any right to the target. */
  async function statLink(path: string, shows: "link" | "target"): Promise<VfsStat | null> {
    const link = await linkAt(path);
    if (link === null) return null;
    const owners: number[] = [];
    const target = await targetOf(path, owners);
    const statOf = (path: string) => rejectReservedAlias(posix, path).then(() => posix.stat(path));
    const stat = target === null ? null : await statOf(target).catch(orNull);
    if (target === null || stat === null) return { ...link.own, link: null };
    const shown = shows === "target" ? stat : { ...link.own, directory: stat.directory };
    return { ...shown, readOnly: false, link: { target, fileId: stat.fileId, owners } };
  }

  return new LinksVfs(posix, { isLink: async (path) => (await linkAt(path)) !== null, stat: statLink });
}

interface Links {
  isLink(path: string): Promise<boolean>;
  stat(path: string, shows: "link" | "target"): Promise<VfsStat | null>;
}

class LinksVfs extends ForwardingVfs {
  constructor(
    private readonly inner: Vfs,
    private readonly links: Links,
  ) {
    super();
  }

  protected at<T>(path: string, _: CallKind, use: Use<T>): Promise<T> {
    return use(this.inner, path);
  }

  openDirectory(path: string): Promise<OpenDirectory> {
    const opening = openDirectory(this.inner, path);
    return opening.then(({ vfs, close }) => ({ vfs: new LinksVfs(vfs, this.links), close }));
  }

  override stat(path: string, options?: StatOptions): Promise<VfsStat | null> {
    const stat = this.inner.stat(path, options);
    return options?.posix ? stat : this.orLink(path, stat, () => this.links.stat(path, "link"));
  }

  override async statAll(path: string, names: readonly string[], options?: ListOptions) {
    if (options?.posix) return this.inner.statAll(path, names, options);
    const stats = [...(await this.inner.statAll(path, names))];
    for (const [i, name] of names.entries()) {
      if (stats[i] !== null) continue;
      const stat = await this.links.stat(path === "" ? name : `${path}/${name}`, "target");
      stats[i] = stat?.link ? stat : null;
    }
    return stats;
  }

  /** A link to a directory is deleted like an empty directory; what it leads to stays. */
  override list(path: string, after: string, limit: number, options?: ListOptions) {
    return this.orLink(path, this.inner.list(path, after, limit, options), () => ({
      names: [],
      more: false,
    }));
  }

  override async *names(path: string, options?: ListOptions): AsyncIterable<readonly string[]> {
    try {
      yield* this.inner.names(path, options);
    } catch (error) {
      if (!(await this.links.isLink(path))) throw error;
    }
  }

  override unlisted(path: string): Promise<readonly string[]> {
    return this.orLink(path, this.inner.unlisted(path), () => []);
  }

  override removeDirectory(path: string): Promise<void> {
    return this.orLink(path, this.inner.removeDirectory(path), () => this.inner.unlink(path));
  }

  /** `instead` if the call has failed because the path is a link. */
  private orLink<T>(path: string, call: Promise<T>, instead: () => T | Promise<T>): Promise<T> {
    return call.catch(async (error: unknown) =>
      (await this.links.isLink(path)) ? instead() : Promise.reject(error),
    );
  }
}
