import { join, relative } from "node:path";
import { isWithin } from "../../runtime/is-within.js";

/** A mount as /proc/self/mountinfo tells it. */
export interface Mount {
  readonly point: string;
  readonly type: string;
  readonly source: string;
  readonly options: readonly string[];
}

/** The mount with this number in the text of /proc/self/mountinfo; null where there is none. */
export function mountWith(mountinfo: string, id: string): Mount | null {
  for (const line of mountinfo.split("\n")) {
    const [before = "", after] = line.split(" - ", 2);
    const fields = before.split(" ");
    if (fields[0] !== id || after === undefined) continue;
    const [type = "", source = "", superOptions = ""] = after.split(" ");
    return {
      point: plain(fields[4] ?? ""),
      type,
      source: plain(source),
      options: [...(fields[5] ?? "").split(","), ...superOptions.split(",")],
    };
  }
  return null;
}

/**
 * A real path as `/\0FILE-SYSTEM/PATH`, which is the same through every bind mount; null where no mount has it. The source counts
 * beside the device: two exports of one NFS server may have the same device and root.
 */
export function pathInFileSystem(mountinfo: string, path: string): string | null {
  let found: { point: string; root: string } | null = null;
  for (const line of mountinfo.split("\n")) {
    const [before = "", after = ""] = line.split(" - ", 2);
    const [, , device, root = "", point = ""] = before.split(" ").map(plain);
    // Of mounts on top of each other, the last counts.
    if (point !== "" && isWithin(point, path) && point.length >= (found?.point.length ?? 0))
      found = { point, root: `/\0${device} ${encodeURIComponent(after.split(" ")[1] ?? "")}${root}` };
  }
  return found && join(found.root, relative(found.point, path));
}

/** The kernel writes blanks, tabs, line ends and backslashes as three octal digits. */
function plain(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 8)));
}

/** By file system: what has to be among the mount's options, so that a client keeps nothing that others may have changed. */
const UNCACHED: Readonly<Record<string, readonly string[]>> = {
  nfs: ["noac", "lookupcache=none"],
  nfs4: ["noac", "lookupcache=none"],
  cifs: ["cache=none", "actimeo=0", "serverino"],
  smb3: ["cache=none", "actimeo=0", "serverino"],
};

/** Whether a mount is of a kind that can keep attributes and names for a time. */
export function mayCache({ type }: Mount): boolean {
  return type in UNCACHED || type.startsWith("fuse") || type === "9p" || type === "virtiofs";
}

/** The options that a mount lacks by what the kernel says of it, in words for an operator; empty if none. */
export function mountProblem(mount: Mount): string {
  const missing = (UNCACHED[mount.type] ?? []).filter((option) => !mount.options.includes(option));
  if (missing.length === 0) return "";
  return `${named(mount)} caches what other nodes change: mount it with ${missing.join(",")}`;
}

/** The mount table does not show what a FUSE file system caches, and each has its own option names. */
const FUSE_ADVICE: Readonly<Record<string, string>> = {
  "fuse.glusterfs":
    "attribute-timeout=0,entry-timeout=0,negative-timeout=0, and set performance.stat-prefetch, performance.quick-read, " +
    "performance.open-behind and performance.write-behind off for the volume",
  "fuse.ceph-fuse": "ceph-fuse's default options",
};

/** What to do about a mount that was seen to cache. */
export function mountAdvice(mount: Mount | null): string {
  if (mount === null) return "mount the storage without caches for attributes and names";
  const options = UNCACHED[mount.type];
  if (options !== undefined) return `mount ${mount.point} with ${options.join(",")}`;
  if (!mount.type.startsWith("fuse")) return `see what ${named(mount)} caches`;
  const advice = FUSE_ADVICE[mount.type] ?? "attr_timeout=0,entry_timeout=0,negative_timeout=0";
  return `mount ${mount.point} (${mount.type}) with ${advice}`;
}

function named(mount: Mount): string {
  return `the mount ${mount.point} (${mount.type}, ${mount.source})`;
}
