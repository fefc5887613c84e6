import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { withoutBirth } from "../../wire/file-ids.js";
import type { Vfs, VfsFile } from "../api.js";
import { ensureEffectsDirectory, removeIfThere, unless } from "../names.js";
import { EFFECTS_DIRECTORY } from "../paths.js";

/** What a storage was found to be. `full`: it has no free space, so nothing can be told yet. */
export type Fitness = { readonly fit: true } | { readonly fit: false; readonly why: string } | "full";

const CONTENT = new TextEncoder().encode("Holdfast tries what this storage can do.\n");

/**
 * Tries in the share's own directory all that effects and takeovers depend on: a name that is given once,
 * files that keep their identities and differ in them, bytes overwritten under an open descriptor, a rename
 * that replaces, an fsync. Leaves nothing behind. Throws where the storage fails altogether.
 */
export async function tryStorage(vfs: Vfs, node: string): Promise<Fitness> {
  const names = ["a", "b", "c"].map((part) => `${EFFECTS_DIRECTORY}/trial-${node}-${part}`);
  const clean = async () => {
    for (const name of names) await removeIfThere(vfs, name);
  };
  try {
    await ensureEffectsDirectory(vfs);
    await clean();
    const why = await firstProblem(vfs, names as [string, string, string]);
    return why === "" ? { fit: true } : { fit: false, why };
  } catch (thrown) {
    return fitnessAfter(thrown);
  } finally {
    await clean().catch(() => {});
  }
}

/** The part of the trial in which directories of one mount can differ. */
export async function tryWriting(vfs: Vfs, node: string): Promise<Fitness> {
  const name = `${EFFECTS_DIRECTORY}/trial-${node}-a`;
  try {
    await ensureEffectsDirectory(vfs);
    await unless(ErrorCode.OBJECT_NAME_COLLISION, closed(vfs.create(name)));
    await removeIfThere(vfs, name);
    return { fit: true };
  } catch (thrown) {
    return fitnessAfter(thrown);
  }
}

function fitnessAfter(thrown: unknown): Fitness {
  const error = HoldfastError.from(thrown);
  if (error.code === ErrorCode.DISK_FULL) return "full";
  if (error.code === ErrorCode.ACCESS_DENIED)
    return { fit: false, why: `the node's user may not write there (${error.message})` };
  throw error;
}

async function firstProblem(vfs: Vfs, [first, second, third]: [string, string, string]): Promise<string> {
  const id = await closing(await vfs.create(first), async (file) => {
    await file.write(0, CONTENT);
    await file.sync();
    return (await file.stat()).fileId;
  });
  if (await unless(ErrorCode.OBJECT_NAME_COLLISION, closed(vfs.create(first))))
    return "a file can be created twice under one name";
  const rejected = await vfs.link(first, second).then(
    () => null,
    (thrown: unknown) => HoldfastError.from(thrown),
  );
  if (rejected?.code === ErrorCode.DISK_FULL) throw rejected;
  if (rejected !== null)
    return `it has no hard links, which new files need (exFAT, FAT and some SMB servers have none; ${rejected.message})`;
  if (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(first, second)))
    return "a hard link replaces an existing name";
  const otherId = await closing(await vfs.create(third), async (file) => (await file.stat()).fileId);
  // By the number alone: that is all of the identity where some host is not told birth times.
  if (withoutBirth(otherId) === withoutBirth(id))
    return `two files have the same inode number (${id}, ${otherId}), so a rename or a lock would hit the wrong one`;
  await vfs.rename(second, third);
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  const [here, there, gone] = [await vfs.stat(first), await vfs.stat(third), await vfs.stat(second)];
  if (gone !== null || there === null) return "a rename does not replace an existing name";
  if (here?.fileId !== id || there.fileId !== id)
    return `files do not keep their inode number (${[id, here?.fileId, there.fileId].join(", ")})`;
  return closing(await vfs.open(third, { write: true }), async (file) => {
    const holds = async (content: Uint8Array) =>
      Buffer.from(await file.read(0, content.length + 1)).equals(content);
    if (!(await holds(CONTENT))) return "what was written is not what is read";
    const other = CONTENT.toReversed();
    return closing(await vfs.open(first, { write: true }), async (writer) => {
      await writer.write(0, other);
      return (await holds(other))
        ? ""
        : "an open file does not show bytes that another descriptor has overwritten";
    });
  });
}

async function closed(opening: Promise<VfsFile>): Promise<void> {
  await (await opening).close();
}
