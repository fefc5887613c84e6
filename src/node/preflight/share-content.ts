import { isUtf8 } from "node:buffer";
import { type BigIntStats, constants, type Dirent } from "node:fs";
import { access, lstat, opendir } from "node:fs/promises";
import { EFFECTS_DIRECTORY, RESERVED_PREFIX } from "../../vfs/paths.js";
import { isForeign } from "../../vfs/ownership.js";
import { errnoOf } from "../../wire/errno.js";
import type { Finding } from "./share.js";

/** The walk ends at whichever comes first. */
export interface WalkLimits {
  readonly entries: number;
  readonly ms: number;
}

const LIMITS: WalkLimits = { entries: 100_000, ms: 10_000 };

const KINDS = {
  link: "symbolic links are served only over NFS, or with followSymlinks",
  mount: "mounts and subvolumes inside the share are not served",
  special: "FIFOs and sockets are served only over NFS",
  device: "devices are not served",
  encoding: "names that are not UTF-8 are not served (convmv converts them)",
  reserved: `names that begin with ${RESERVED_PREFIX} are not served`,
  unreadable: "files that the node's user cannot read are denied to clients",
  foreign: "clients cannot set the times or the read-only attribute of files that other users own",
} as const;

type Kind = keyof typeof KINDS;

/** Holdfast's own: workspaces, WebDAV properties, and the temporary names of operations in flight. */
const OWN = new RegExp(`^\\${EFFECTS_DIRECTORY}($|-dav$|-e\\d|-put-)`);
const SLASH = Buffer.from("/");

/** Counts what a share holds and will not serve, or not fully, breadth first. To be run as the node's user. */
export async function checkContent(check: string, root: string, limits = LIMITS): Promise<Finding[]> {
  const found = new Map<Kind, { count: number; readonly first: string }>();
  const { seen, isWhole } = await walk(root, limits, (kind, path) => {
    const entry = found.get(kind) ?? { count: 0, first: path };
    entry.count += 1;
    found.set(kind, entry);
  });
  const among = `${isWhole ? "its" : "the first"} ${seen} ${seen === 1 ? "entry" : "entries"}`;
  if (found.size === 0) return [{ check, result: "ok", text: `nothing among ${among} is left out` }];
  return [...found].map(([kind, { count, first }]) => ({
    check,
    result: "warn",
    text: `${KINDS[kind]}: ${count} of ${among}, such as ${JSON.stringify(first)}`,
  }));
}

async function walk(
  root: string,
  limits: WalkLimits,
  note: (kind: Kind, path: string) => void,
): Promise<{ readonly seen: number; readonly isWhole: boolean }> {
  const endMs = performance.now() + limits.ms;
  const top = Buffer.from(`${root}/.`);
  const { dev } = await lstat(top, { bigint: true });
  const directories = [top];
  let seen = 0;
  for (const directory of directories)
    for await (const { name } of await entriesOf(directory)) {
      if (OWN.test(name.toString())) continue;
      if (seen === limits.entries || performance.now() > endMs) return { seen, isWhole: false };
      const path = Buffer.concat([directory, SLASH, name]);
      const stats = await lstat(path, { bigint: true }).catch(errnoOf);
      if (stats === "ENOENT") continue;
      seen += 1;
      const kind = typeof stats === "string" ? "unreadable" : await kindOf(path, name, stats, dev);
      if (kind !== null) note(kind, path.subarray(top.length + 1).toString());
      const isServed = kind === null || kind === "foreign";
      if (isServed && typeof stats !== "string" && stats.isDirectory()) directories.push(path);
    }
  return { seen, isWhole: true };
}

async function entriesOf(directory: Buffer): Promise<AsyncIterable<Dirent<Buffer>> | readonly never[]> {
  try {
    const entries = await opendir(directory, { encoding: "buffer" } as object);
    return entries as unknown as AsyncIterable<Dirent<Buffer>>;
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return [];
    throw error;
  }
}

async function kindOf(path: Buffer, name: Buffer, stats: BigIntStats, device: bigint): Promise<Kind | null> {
  if (stats.isSymbolicLink()) return "link";
  if (stats.isFIFO() || stats.isSocket()) return "special";
  if (!stats.isFile() && !stats.isDirectory()) return "device";
  if (stats.dev !== device) return "mount";
  if (!isUtf8(name)) return "encoding";
  if (name.toString().startsWith(RESERVED_PREFIX)) return "reserved";
  try {
    await access(path, constants.R_OK | (stats.isDirectory() ? constants.X_OK : 0));
  } catch {
    return "unreadable";
  }
  return isForeign(stats) ? "foreign" : null;
}
