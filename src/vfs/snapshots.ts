import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Mount } from "./shares/mounts.js";

/** The unlisted name under which each directory of this mount shows its snapshots; null on storage other than CephFS. */
export function snapshotName(mount: Mount | null): string | null {
  if (mount?.type !== "ceph" && mount?.type !== "fuse.ceph-fuse") return null;
  const option = "snapdirname=";
  return mount.options.find((each) => each.startsWith(option))?.slice(option.length) ?? ".snap";
}

/** Snapshots hold deleted files, and a mkdir or rmdir there takes or destroys one. */
export function rejectSnapshots(name: string | null, path: string, what: string): void {
  if (name === null || !path.includes(name) || !path.split("/").includes(name)) return;
  throw new HoldfastError(
    ErrorCode.ACCESS_DENIED,
    `${what}: "${name}" holds the snapshots of CephFS, which a share does not serve`,
  );
}
