/**
 * What ties a named stream to its file (MS-FSA 2.1.5.1.2, 2.1.5.5). In all else a stream is a file of its own, whose path lies
 * below its file's.
 */
import { fileOfStream, streamsDirectory } from "../../wire/paths.js";
import type { v1 } from "../../wire/index.js";
import type { Id } from "../ids.js";
import { Access, accessGroups } from "../rules/access.js";
import type { OpenMode } from "../rules/share-mode.js";
import type { HandleRow } from "../tables/handle-row.js";
import { ShareBit } from "../tables/small-fields.js";
import type { Tx } from "../tx.js";
import { noteDeleter } from "./changes.js";
import { byHandleId } from "./order.js";

/** The handles of a file's named streams, in a fixed order. */
export function openStreams(tx: Tx, share: string, path: string): HandleRow[] {
  return tx.store.handles.paths
    .below(share, streamsDirectory(path))
    .filter((handle) => handle.holds)
    .sort(byHandleId);
}

/** True if the file at `path`, or the one that has the stream at `path`, is delete pending by a handle of another of its streams. */
export function isPendingElsewhere(tx: Tx, share: string, path: string): boolean {
  const file = fileOfStream(path);
  if (file !== null && tx.store.handles.paths.at(share, file).some((other) => other.holds && other.deleteSet))
    return true;
  return openStreams(tx, share, file ?? path).some((stream) => stream.extras?.deletes);
}

/** The handles of a file's other streams that exclude an open. Only deleting and overwriting the file concern them all. */
export function conflictsElsewhere(
  tx: Tx,
  share: string,
  path: string,
  open: OpenMode & { readonly overwrites: boolean },
): HandleRow[] {
  const file = fileOfStream(path);
  if (file !== null) {
    if ((open.share & ShareBit.delete) !== 0 || accessGroups(open.access) === 0) return [];
    return tx.store.handles.paths
      .at(share, file)
      .filter((other) => other.holds && (other.grantedAccess & Access.delete) !== 0)
      .sort(byHandleId);
  }
  if (!open.overwrites && (open.access & Access.delete) === 0) return [];
  return openStreams(tx, share, path).filter(
    (stream) => open.overwrites || (stream.shareBits & ShareBit.delete) === 0,
  );
}

/** Leaves the deletion of a file to the close of its last stream. Returns the open streams; with none, nothing is deferred. */
export function deferDelete(
  tx: Tx,
  share: string,
  path: string,
  file: v1.IPendingDelete,
  deleter: Id,
): HandleRow[] {
  const streams = openStreams(tx, share, path);
  const [heir] = streams;
  if (heir !== undefined) {
    heir.more().deletes = { fileId: file.fileId ?? "", directory: file.directory ?? false };
    noteDeleter(tx, heir, deleter);
    tx.touchHandle(heir);
  }
  return streams;
}
