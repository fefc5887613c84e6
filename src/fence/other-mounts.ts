import { isWithin } from "../runtime/is-within.js";
import { mountWith } from "../vfs/shares/mounts.js";

/**
 * A warning for each mount that a fence of this host would end, and that the remount unit would not make again. The unit acts on
 * `point` alone. Only the names count, so a mount that hangs does no harm here.
 */
export function otherMountWarnings(
  mountinfo: string,
  point: string,
  sharePaths: readonly string[],
): string[] {
  // By mount point: of mounts on top of each other, the last counts.
  const devices = new Map<string, string>();
  for (const line of mountinfo.split("\n")) {
    const [id = "", , device = ""] = line.split(" ");
    const mount = mountWith(line, id);
    if (mount !== null && mount.type !== "autofs") devices.set(mount.point, device);
  }
  const deepestFirst = [...devices.keys()].filter((each) => each !== "/").sort((a, b) => b.length - a.length);
  const fenced = [
    point,
    ...sharePaths.flatMap((path) => deepestFirst.find((each) => isWithin(each, path)) ?? []),
  ];
  return [...devices].flatMap(([other, device]) => {
    if (other === point) return [];
    if (fenced.includes(other))
      return `after a fence only ${point} returns by itself, and ${other} has a share too. Next: keep all shares on one mount, or mount ${other} again after each fence`;
    // Mounts with one device number are one client of the storage.
    const twin = fenced.find((each) => devices.get(each) === device);
    if (twin !== undefined)
      return `a fence would also end ${other}, which is the same client of the storage as ${twin}. Next: mount it by itself, on CephFS with noshare or a key of its own`;
    return isWithin(point, other)
      ? `the unmount of ${point} after a fence would also detach ${other}. Next: mount it elsewhere`
      : [];
  });
}
