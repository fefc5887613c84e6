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
  const renameNew = vfs.renameNew?.bind(vfs);
  if (renameNew !== undefined)
    vfs.renameNew = async (from, to) => isSame(from, to, /^(quota|subvolume)/) && renameNew(from, to);
  vfs.link = async (from, to) => {
    checkSame(from, to, /^subvolume/);
    return link(from, to);
  };
  return vfs;
}

function isSame(from: string, to: string, isTop: RegExp): boolean {
  const realmOf = (path: string) => {
    const above = path.split("/").slice(0, -1);
    while (above.length > 0 && !isTop.test(above.at(-1) ?? "")) above.pop();
    return above.join("/");
  };
  return realmOf(from) === realmOf(to);
}

function checkSame(from: string, to: string, isTop: RegExp): void {
  if (!isSame(from, to, isTop)) throw new HoldfastError(ErrorCode.NOT_SAME_DEVICE, `${from} to ${to}: EXDEV`);
}
