import { readdirSync, readlinkSync } from "node:fs";

/** What this process has open below a share's root, besides `.holdfast`. */
export function openBelow(root: string): string[] {
  return readdirSync("/proc/self/fd").flatMap((fd) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${fd}`);
      return target.startsWith(`${root}/`) && !target.endsWith("/.holdfast") ? [target] : [];
    } catch {
      return [];
    }
  });
}
