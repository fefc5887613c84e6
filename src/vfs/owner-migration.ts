/**
 * Gives each special file that has only an inode record its owner record, while clients work. It never overwrites or removes a record,
 * so several nodes may run it at once, and it may be interrupted anywhere.
 */
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs, VfsStat } from "./api.js";
import { hasInodeRecords, MIGRATED, readInodeRecord } from "./inode-records.js";
import { ABSENT, unless } from "./names.js";
import { ownerRecordOf } from "./owner-records.js";
import { isSpecial } from "./special-files.js";

const POSIX = { posix: true } as const;

/** Resolves with the number of names that have got a record. A share without inode records is not walked. */
export async function migrateOwners(vfs: Vfs, isStopped: () => boolean): Promise<number> {
  if (!(await hasInodeRecords(vfs)) || (await vfs.stat(MIGRATED)) !== null) return 0;
  /** By file id: a record of each file that has several names. */
  const linked = new Map<string, string>();
  let migrated = 0;

  async function migrate(path: string, { fileId, linkCount }: VfsStat): Promise<void> {
    const record = ownerRecordOf(path);
    if ((await readInodeRecord(vfs, fileId)).uid === undefined) return;
    const isNew = (await vfs.stat(record)) === null;
    const first = linked.get(fileId);
    // Where the link fails, the name gets a record of its own.
    if (isNew && first !== undefined) await vfs.link(first, record).catch(() => undefined);
    await vfs.setAttributes(path, { labels: {} });
    if (linkCount > 1) linked.set(fileId, record);
    if (isNew && (await vfs.stat(record)) !== null) migrated += 1;
  }

  async function walk(directory: string): Promise<void> {
    const below: string[] = [];
    const before = migrated;
    for await (const names of vfs.names(directory, POSIX)) {
      if (isStopped()) return;
      for (const [i, stat] of (await vfs.statAll(directory, names, POSIX)).entries()) {
        const path = `${directory}${directory === "" ? "" : "/"}${names[i]}`;
        if (stat?.directory) below.push(path);
        else if (stat && isSpecial(stat)) await migrate(path, stat).catch(unlessUnreachable);
      }
    }
    if (migrated > before) await vfs.syncDirectory(directory);
    for (const path of below) if (!isStopped()) await walk(path).catch(unlessUnreachable);
  }

  // A client may move a directory to where the walk has been, so the last walk has to find nothing.
  for (let before = -1; migrated > before; ) {
    before = migrated;
    await walk("");
  }
  if (!isStopped())
    await unless(
      ErrorCode.OBJECT_NAME_COLLISION,
      vfs.create(MIGRATED).then((file) => file.close()),
    );
  return migrated;
}

/** Passes over what a client has removed meanwhile, and what is closed to the node. */
function unlessUnreachable(error: unknown): void {
  const { code } = HoldfastError.from(error);
  if (!ABSENT.has(code) && code !== ErrorCode.ACCESS_DENIED) throw error;
}
