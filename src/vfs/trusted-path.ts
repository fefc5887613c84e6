/**
 * The paths of the configuration may lead through shares: to snapshots, or to a share inside another. Clients make symbolic links
 * there, and none of those may decide what a node serves.
 */
import { lstat, readlink, realpath } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { EFFECTS_DIRECTORY } from "./paths.js";
import { LINKS_MAX } from "./symlinks.js";

/** True if no client of the share at `root` can make the name `link`. Both are absolute, and have no link above them. */
export type IsGuarded = (root: string, link: string) => boolean;

/** `path` without symbolic links; its end need not exist. Throws ACCESS_DENIED if a client may have made one of them. */
export async function trustedPath(path: string, isGuarded: IsGuarded = () => false): Promise<string> {
  const absolute = resolve(path);
  if ((await realpath(absolute).catch(() => null)) === absolute) return absolute;
  const rest = absolute.split("/");
  let at = "/";
  for (let links = 0; rest.length > 0; ) {
    const next = join(at, rest.shift() ?? "");
    const stats = await lstat(next).catch(() => null);
    if (stats === null) return [next, ...rest].join("/");
    if (!stats.isSymbolicLink()) {
      at = next;
      continue;
    }
    if (await mayBeClients(next, stats.uid, isGuarded))
      throw denied(
        `${next} is a symbolic link that a client may have made: configure the real path, or remove the link`,
      );
    if (++links > LINKS_MAX) throw denied(`${path} leads through more than ${LINKS_MAX} symbolic links`);
    const text = await readlink(next);
    if (text.startsWith("/")) at = "/";
    rest.unshift(...text.split("/"));
  }
  return at;
}

/** A share's root has a `.holdfast`, which has the same owner as all that clients make, whatever the storage maps users to. */
async function mayBeClients(link: string, owner: number, isGuarded: IsGuarded): Promise<boolean> {
  for (let root = dirname(link); ; root = dirname(root)) {
    const own = await lstat(join(root, EFFECTS_DIRECTORY)).catch(() => null);
    if (own?.isDirectory() && own.uid === owner && !isGuarded(root, link)) return true;
    if (root === "/") return false;
  }
}

function denied(text: string): HoldfastError {
  return new HoldfastError(ErrorCode.ACCESS_DENIED, text);
}
