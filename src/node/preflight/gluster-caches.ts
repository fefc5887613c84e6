import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { type Mount, mountAdvice } from "../../vfs/shares/mounts.js";

/** The translators that keep what other hosts change, or acknowledge writes that no brick has. */
const CACHES = /^\s*type performance\/(md-cache|quick-read|open-behind|write-behind)\s*$/m;
/** FUSE keeps these for a second unless told otherwise. */
const TIMEOUTS = ["attribute-timeout", "entry-timeout"];

/** What a GlusterFS mount caches, by its own account in `.meta`, in words for an operator; empty if nothing, or unknown. */
export async function glusterCaches(mount: Mount | null): Promise<string> {
  if (mount?.type !== "fuse.glusterfs") return "";
  const meta = (name: string) => readFile(join(mount.point, ".meta", name), "utf8").catch(() => "");
  const [command, graph] = [await meta("cmdline"), await meta("graphs/active/volfile")];
  const isOff = (option: string) => new RegExp(`--${option}[= ]0(\\.0+)?[\\s"]`).test(command);
  if ((command === "" || TIMEOUTS.every(isOff)) && !CACHES.test(graph)) return "";
  return `the mount caches what other nodes change: ${mountAdvice(mount)}`;
}
