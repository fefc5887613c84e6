import { isWithin } from "../runtime/is-within.js";
import { mountWith } from "../vfs/shares/mounts.js";
import { STORAGE_TYPE } from "./mount-point.js";

/**
 * A warning for each mount that a fence of this host would end, and that would not return. The host mounts only `points` again;
 * without any, another warning says that. Only the names count, so a mount that hangs does no harm here.
 */
export function otherMountWarnings(
  mountinfo: string,
  points: readonly string[],
  sharePaths: readonly string[],
): string[] {
  if (points.length === 0) return [];
  // By mount point: of mounts on top of each other, the last counts.
  const mounts = new Map<string, { device: string; type: string }>();
  for (const line of mountinfo.split("\n")) {
    const [id = "", , device = ""] = line.split(" ");
    const mount = mountWith(line, id);
    if (mount !== null && mount.type !== "autofs") mounts.set(mount.point, { device, type: mount.type });
  }
  const deepestFirst = [...mounts.keys()].sort((a, b) => b.length - a.length);
  const ofShares = sharePaths.flatMap((path) => deepestFirst.find((each) => isWithin(each, path)) ?? []);
  const fenced = [...points, ...ofShares.filter((each) => STORAGE_TYPE.test(mounts.get(each)?.type ?? ""))];
  return [...mounts].flatMap(([other, { device }]) => {
    if (points.includes(other)) return [];
    if (fenced.includes(other))
      return `${other} has a share, and would not return after a fence. Next: add it to /etc/fstab, and run holdfast install --remount-unit`;
    // Mounts with one device number are one client of the storage.
    const twin = fenced.find((each) => mounts.get(each)?.device === device);
    if (twin !== undefined)
      return `a fence would also end ${other}, which is the same client of the storage as ${twin}. Next: mount it by itself, on CephFS with noshare or a key of its own`;
    const above = points.find((point) => isWithin(point, other));
    return above === undefined
      ? []
      : `the unmount of ${above} after a fence would also detach ${other}. Next: mount it elsewhere`;
  });
}
