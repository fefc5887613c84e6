import { ErrorCode } from "../../wire/errors.js";
import type { Vfs } from "../api.js";
import { unless } from "../names.js";
import { EFFECTS_DIRECTORY, NODE_DIRECTORY_PREFIX } from "../paths.js";
import type { Mount } from "./mounts.js";

/** A directory that a dead host has read or changed takes no change from other hosts, until the storage gives that host up. */
const LOCKS_DIRECTORIES: ReadonlySet<string> = new Set(["ceph", "fuse.ceph-fuse", "fuse.glusterfs"]);

/**
 * Makes sure of the directory for a node's temporary names, and returns its path; empty if the mount needs none. Other nodes
 * look into it at a takeover or a sweep. Changing it recalls what their hosts have cached, so that their death blocks nothing here.
 */
export async function renewNodeDirectory(
  vfs: Vfs,
  mount: Mount | null,
  node: string,
  nowMs: number,
): Promise<string> {
  if (mount === null || !LOCKS_DIRECTORIES.has(mount.type)) return "";
  const path = NODE_DIRECTORY_PREFIX + node;
  if (await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.setAttributes(path, { modifiedMs: nowMs })))
    return path;
  await vfs.makeDirectory(path, 0o700);
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  return path;
}
