import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs, VfsStat } from "./api.js";
import { EFFECTS_DIRECTORY, RESERVED_PREFIX } from "./paths.js";

/** Names that are removed at a time. */
const AT_ONCE = 16;

/** The temporary name of an effect: it tells which effect the file belongs to. `part` tells several of one effect apart. */
export function effectName(effectId: number, part = ""): string {
  return `${EFFECTS_DIRECTORY}/e${effectId}${part}`;
}

/** Content that a session has staged under 16 bytes of its choice. */
export function stagedName(sessionId: number, staged: Uint8Array): string {
  return `${EFFECTS_DIRECTORY}/put-${sessionId}-${Buffer.from(staged).toString("hex")}`;
}

/** The session that staged this name in the work directory, or null. */
export function sessionOfStaged(name: string): number | null {
  const match = /^put-(\d+)-/.exec(name);
  return match === null ? null : Number(match[1]);
}

/**
 * Staged content is created in its destination's directory, and moved away at once. It has no intent in the log, so nothing
 * removes it there if its session or its node ends in between.
 */
export function isStagedBeside(name: string): boolean {
  return name.startsWith(`${RESERVED_PREFIX}-put-`);
}

/** The effect that a name in the work directory belongs to, or null. */
export function effectOfName(name: string): number | null {
  const match = /^e(\d+)/.exec(name);
  return match === null ? null : Number(match[1]);
}

/** Makes the directory for temporary names, once; a second node may be doing the same. */
export async function ensureEffectsDirectory(vfs: Vfs): Promise<void> {
  const stat = await vfs.stat(EFFECTS_DIRECTORY);
  if (stat !== null) return;
  await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.makeDirectory(EFFECTS_DIRECTORY, 0o700));
  await vfs.syncDirectory("");
}

/** Resolves false when the operation fails with this code, true when it works; other errors go on. */
export async function unless(code: ErrorCode, operation: Promise<unknown>): Promise<boolean> {
  try {
    await operation;
    return true;
  } catch (error) {
    if (error instanceof HoldfastError && error.code === code) return false;
    throw error;
  }
}

/** Removes a name if it exists, also where the directory of temporary names was never created. */
export async function removeIfThere(vfs: Vfs, path: string): Promise<void> {
  try {
    await vfs.unlink(path);
  } catch (error) {
    if (error instanceof HoldfastError && ABSENT.has(error.code)) return;
    throw error;
  }
}

/** Null also where the directory for it is missing. */
export async function statIfThere(vfs: Vfs, path: string): Promise<VfsStat | null> {
  try {
    return await vfs.stat(path);
  } catch (error) {
    if (error instanceof HoldfastError && error.code === ErrorCode.OBJECT_PATH_NOT_FOUND) return null;
    throw error;
  }
}

/** The errors for a name that does not exist, or whose directory does not. */
export const ABSENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
]);

/** Removes a directory that no client sees, with all that is in it, if it is there. Several nodes may do it at once. */
export async function removeDirectoryTree(vfs: Vfs, path: string): Promise<void> {
  if ((await vfs.stat(path)) === null) return;
  const held: string[] = [];
  // With its symbolic links, whether the share follows them or not.
  for await (const names of vfs.names(path, { posix: true })) held.push(...names);
  for (let i = 0; i < held.length; i += AT_ONCE)
    await Promise.all(held.slice(i, i + AT_ONCE).map((name) => removeTemporary(vfs, `${path}/${name}`)));
  await removeEmptyDirectory(vfs, path);
}

/** Removes a directory in which clients see nothing. A workspace in it goes with it. */
export async function removeEmptyDirectory(vfs: Vfs, path: string): Promise<void> {
  try {
    await vfs.removeDirectory(path);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.DIRECTORY_NOT_EMPTY) throw error;
    const workspace = `${path}/${EFFECTS_DIRECTORY}`;
    if ((await vfs.stat(workspace)) === null || (await vfs.list(path, "", 1)).names.length > 0) throw error;
    await removeDirectoryTree(vfs, workspace);
    await vfs.removeDirectory(path);
  }
}

/** Removes a temporary name with its content, if it exists. */
export async function removeTemporary(vfs: Vfs, path: string): Promise<void> {
  if (!(await unless(ErrorCode.FILE_IS_A_DIRECTORY, removeIfThere(vfs, path))))
    await removeDirectoryTree(vfs, path);
}

/**
 * The response to a client that has a file open in whose place a program outside Holdfast has put another one, a rotation of
 * logs for instance. The file will not come back, so the client must not wait for it.
 */
export const OPEN_FILE_REPLACED = ErrorCode.OBJECT_NAME_NOT_FOUND;

/**
 * The stat of `path`, which must be the file that the intent named, if it named one. `replaced`: the code
 * that tells of another one.
 */
export async function expectIdentity(
  vfs: Vfs,
  path: string,
  fileId = "",
  replaced = ErrorCode.FILE_NOT_AVAILABLE,
): Promise<VfsStat> {
  const stat = await vfs.stat(path);
  if (stat === null) throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: it no longer exists`);
  if (fileId !== "" && stat.fileId !== fileId)
    throw new HoldfastError(
      replaced,
      `${path}: another file has this name now (${stat.fileId} instead of ${fileId})`,
    );
  return stat;
}

/** The rejection of a name that is taken. */
export function collision(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.OBJECT_NAME_COLLISION, `${path}: already exists`);
}
