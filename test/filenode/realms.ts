import type { Vfs } from "../../src/vfs/api.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";

/**
 * Storage with realms. Nothing is renamed into or out of a directory whose name begins with `quota`, as on CephFS with a quota there.
 * For one that begins with `subvolume` that holds of links too.
 */
export function withRealms<T extends Vfs>(vfs: T): T {
  const [rename, link] = [vfs.rename.bind(vfs), vfs.link.bind(vfs)];
  vfs.rename = async (from, to) => {
    checkSame(from, to, /^(quota|subvolume)/);
    return rename(from, to);
  };
  vfs.link = async (from, to) => {
    checkSame(from, to, /^subvolume/);
    return link(from, to);
  };
  return vfs;
}

function checkSame(from: string, to: string, isTop: RegExp): void {
  const realmOf = (path: string) => {
    const above = path.split("/").slice(0, -1);
    while (above.length > 0 && !isTop.test(above.at(-1) ?? "")) above.pop();
    return above.join("/");
  };
  if (realmOf(from) !== realmOf(to))
    throw new HoldfastError(ErrorCode.NOT_SAME_DEVICE, `${from} to ${to}: EXDEV`);
}
