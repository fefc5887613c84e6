/**
 * Shows symbolic links that stay inside the share as what they lead to. Nothing here follows one on a caller's behalf: `resolve()`
 * replaces a link with its `target`, so that the table of open files sees one name for each file.
 */
import { lstat, readlink } from "node:fs/promises";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { parentOf } from "../wire/paths.js";
import type { Vfs, VfsStat } from "./api.js";
import { isClientName, rejectReservedAlias } from "./paths.js";
import { toVfsStat } from "./posix-stat.js";
import type { PosixVfs } from "./posix-vfs.js";
import { routedVfs } from "./routed-vfs.js";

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
export function withSymlinks(posix: PosixVfs, root: string, vfs: Vfs = posix): Vfs {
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

  const plain = routedVfs(
    vfs,
    () => false,
    (path, _, use) => use(vfs, path),
    (directory) => withSymlinks(posix, root, directory),
  );
  /** `instead` if the call has failed because the path is a link. */
  const orLink = <T>(path: string, call: Promise<T>, instead: () => T | Promise<T>) =>
    call.catch(async (error: unknown) => ((await linkAt(path)) === null ? Promise.reject(error) : instead()));
  return {
    ...plain,
    stat: (path, options) =>
      options?.posix
        ? plain.stat(path, options)
        : orLink(path, plain.stat(path, options), () => statLink(path, "link")),
    async statAll(path, names, options) {
      if (options?.posix) return plain.statAll(path, names, options);
      const stats = [...(await plain.statAll(path, names))];
      for (const [i, name] of names.entries()) {
        if (stats[i] !== null) continue;
        const stat = await statLink(path === "" ? name : `${path}/${name}`, "target");
        stats[i] = stat?.link ? stat : null;
      }
      return stats;
    },
    // A link to a directory is deleted like an empty directory; what it leads to stays.
    list: (path, after, limit, options) =>
      orLink(path, plain.list(path, after, limit, options), () => ({ names: [], more: false })),
    async *names(path, options) {
      try {
        yield* plain.names(path, options);
      } catch (error) {
        if ((await linkAt(path)) === null) throw error;
      }
    },
    unlisted: (path) => orLink(path, plain.unlisted(path), () => []),
    removeDirectory: (path) => orLink(path, plain.removeDirectory(path), () => plain.unlink(path)),
  };
}
