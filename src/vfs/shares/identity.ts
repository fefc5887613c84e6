import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs } from "../api.js";
import { ensureEffectsDirectory, removeIfThere, unless } from "../names.js";
import { EFFECTS_DIRECTORY } from "../paths.js";

/** The identity file in a share's own directory, for a cluster that it belongs to. */
export interface ShareIdentity {
  /** Random, of the cluster. */
  readonly cluster: string;
  /** Its name, for people. */
  readonly clusterName: string;
  /** Random, of the share. */
  readonly id: string;
  /** The share whose place it takes in the cluster's records; empty for the first one. */
  readonly replaces: string;
}

const PREFIX = "share-";
/** Read by a person before a program: a line is enough. */
const BYTES_MAX = 4096;

/** The owners of the directory: one cluster, unless another one has just taken it over. */
export async function readIdentities(vfs: Vfs): Promise<ShareIdentity[]> {
  if ((await vfs.stat(EFFECTS_DIRECTORY)) === null) return [];
  const found: ShareIdentity[] = [];
  const { names } = await vfs.list(EFFECTS_DIRECTORY, PREFIX, 100);
  for (const name of names) {
    if (!name.startsWith(PREFIX)) break;
    const identity = await readIdentity(vfs, name.slice(PREFIX.length));
    if (identity !== null) found.push(identity);
  }
  return found;
}

/** What the directory is for this cluster; null when nothing. */
export async function readIdentity(vfs: Vfs, cluster: string): Promise<ShareIdentity | null> {
  const file = await vfs.open(pathOf(cluster), { write: false }).catch((error: unknown) => {
    const { code } = HoldfastError.from(error);
    if (code === ErrorCode.OBJECT_NAME_NOT_FOUND || code === ErrorCode.OBJECT_PATH_NOT_FOUND) return null;
    throw error;
  });
  if (file === null) return null;
  const bytes = await closing(file, () => file.read(0, BYTES_MAX));
  return { ...fieldsOf(Buffer.from(bytes).toString()), cluster };
}

/** Claims the directory for this cluster, unless another node has; returns the identity that it has then. */
export async function writeIdentity(vfs: Vfs, node: string, identity: ShareIdentity): Promise<ShareIdentity> {
  const { cluster, ...fields } = identity;
  const own = `${EFFECTS_DIRECTORY}/new-share-${node}`;
  await ensureEffectsDirectory(vfs);
  await removeIfThere(vfs, own);
  await closing(await vfs.create(own), async (file) => {
    await file.write(0, Buffer.from(`${JSON.stringify(fields)}\n`));
    await file.sync();
  });
  await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, pathOf(cluster)));
  await vfs.unlink(own);
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  return (await readIdentity(vfs, cluster)) ?? identity;
}

/** The directory does not belong to this cluster any more. */
export async function removeIdentity(vfs: Vfs, cluster: string): Promise<void> {
  await removeIfThere(vfs, pathOf(cluster));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
}

function pathOf(cluster: string): string {
  return `${EFFECTS_DIRECTORY}/${PREFIX}${cluster}`;
}

// A corrupt file still counts as an identity: an unknown one.
function fieldsOf(text: string): Omit<ShareIdentity, "cluster"> {
  let fields: Partial<Record<string, unknown>> = {};
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === "object" && value !== null) fields = value as typeof fields;
  } catch {
    // As said.
  }
  const textOf = (name: string) => (typeof fields[name] === "string" ? fields[name] : "");
  return { clusterName: textOf("clusterName"), id: textOf("id") || "damaged", replaces: textOf("replaces") };
}
