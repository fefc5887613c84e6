import { existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { closing } from "../runtime/closing.js";
import type { StateCounts } from "../state/view.js";
import { chunkCrc } from "../storage/index.js";
import { realFiles, syncDirectory } from "../storage/journal/files.js";
import { fromSnapshotMeta } from "../wire/snapshot-meta.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { NodeConfig } from "../node/config.js";
import { prepareDataDirectory } from "../node/data-directory.js";
import { quoted } from "../wire/shell.js";
import { loadDirectory, membersOf, openDirectory, renew, uidOf } from "./begin.js";
import { ownedLike } from "../node/owner.js";
import { recordsOf, type SnapshotFile } from "./snapshot-file.js";

/** Changes written per batch. */
const SLICE = 10_000;

/** A summary of the restored state. */
export interface Restored {
  readonly clusterUid: string;
  readonly revision: number;
  readonly counts: StateCounts;
}

/** Throws, before anything is changed, if this node's data directory is not empty. */
export function mustBeFree(config: NodeConfig): void {
  const directory = join(config.data, "db");
  if (!existsSync(directory)) return;
  throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${config.name} already has data in ${directory}`, {
    next: `stop the node, and move its data aside: mv ${quoted(directory)} ${quoted(`${directory}.old`)}`,
  });
}

/**
 * Creates the data directory of a new cluster's member from a snapshot. Members restored from the same file and
 * configuration form one cluster; those that start with an empty directory get the state from them.
 */
export async function restoreSnapshot(
  snapshot: SnapshotFile,
  config: NodeConfig,
  beside: boolean,
): Promise<Restored> {
  mustBeFree(config);
  prepareDataDirectory(config.data);
  const making = join(config.data, "db.restoring");
  rmSync(making, { recursive: true, force: true });
  await fill(making, snapshot, config);
  const members = membersOf(config);
  const clusterId = config.cluster.id;
  const uid = uidOf(snapshot.digest, clusterId, JSON.stringify(members));
  const storage = await openDirectory(making, config);
  try {
    const whole = await loadDirectory(storage);
    const { changes, at } = renew(whole, { clusterId, uid, members, fromSnapshot: true, beside });
    const writeState = promisify(storage.writeState.bind(storage));
    // No node uses the directory yet, so the write need not be atomic.
    for (let from = 0; from < changes.length; from += SLICE)
      await writeState(changes.slice(from, from + SLICE), storage.applied);
    await storage.beginAnew([], at);
    const result = { clusterUid: uid, revision: whole.position.index, counts: whole.machine.counts() };
    await storage.close();
    ownedLike(making, config.data);
    renameSync(making, join(config.data, "db"));
    syncDirectory(realFiles, config.data);
    return result;
  } catch (error) {
    await storage.close();
    throw error;
  }
}

/** Installs the snapshot as a lagging follower does. */
async function fill(directory: string, snapshot: SnapshotFile, config: NodeConfig): Promise<void> {
  await closing(await openDirectory(directory, config), async (storage) => {
    await storage.loadDurable();
    const meta = fromSnapshotMeta(snapshot.head.position ?? {});
    const transferId = snapshot.digest;
    const receiver = await storage.receiveSnapshot(transferId, meta);
    let sequence = 0;
    for await (const { records, last, totalRecords } of recordsOf(snapshot))
      await receiver.chunk({
        transferId,
        sequence: sequence++,
        records,
        crc32: chunkCrc(records),
        last,
        totalRecords,
      });
    const hardState = { term: meta.term, vote: 0, commit: meta.index };
    const batch = { seq: 1, hardState, entries: [], snapshot: meta, mustSync: true, after: [] };
    await promisify(storage.persist.bind(storage))(batch);
  });
}
