import { chownSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";

/** What root has written into a node's folder belongs to the owner of that folder, or the node could not open it. */
export function ownedLike(path: string, folder: string): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(folder);
  chownSync(path, uid, gid);
  if (!statSync(path).isDirectory()) return;
  for (const name of readdirSync(path)) ownedLike(join(path, name), folder);
}
