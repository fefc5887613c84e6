import { decodeCommand, type Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { type Id, idOf } from "../ids.js";
import {
  blocksIo,
  type HeldLock,
  heldLock,
  lockRecord,
  type Range,
  rangesMeet,
} from "../rules/lock-conflict.js";
import { posixLock } from "../rules/posix-locks.js";
import type { Store } from "../store.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import type { PendingRow } from "../tables/records.js";
import { byId } from "../tables/pending.js";
import type { Tx } from "../tx.js";

export function isMandatoryFor(other: HandleTraits, locker: HandleRow): boolean {
  return other !== locker && other.holds && !other.locksOnly && !(other.isPosix && locker.isPosix);
}

/** Other nodes that serve open handles for which a lock of this one is mandatory. */
export function otherNodesOn(tx: Tx, handle: HandleRow): string[] {
  const nodes = nodesServing(tx, handle, (other) => isMandatoryFor(other, handle));
  return nodes.filter((node) => node !== handle.ownerNode);
}

/** The nodes that serve such handles of a file, each once, in the order of their names. */
export function nodesServing(
  tx: Tx,
  file: Pick<HandleRow, "share" | "fileId">,
  test: (handle: HandleTraits) => boolean,
): string[] {
  const handles = tx.store.handles.among(file.share, file.fileId);
  const nodes: string[] = [];
  for (;;) {
    const next = handles.find((each) => test(each) && !nodes.includes(each.ownerNode));
    if (next === undefined) return nodes.sort();
    nodes.push(next.ownerNode);
  }
}

/** Those of the nodes that are up, as they are now: one that is down runs nothing and is not asked. */
export function upNodes(tx: Tx, names: readonly string[]): v1.INodeIncarnation[] {
  const nodes: v1.INodeIncarnation[] = [];
  for (const name of names) {
    const node = tx.store.nodes.get(name);
    if (node?.up) nodes.push({ node: name, incarnation: node.r.incarnation });
  }
  return nodes;
}

/** Locks that were announced to nodes and are not granted yet. */
export function preparingOn(
  store: Store,
  share: string,
  fileId: string,
  except: HandleRow | null,
): v1.IFileLock[] {
  const locks: v1.IFileLock[] = [];
  for (const pending of store.pending.ofFile(share, fileId).toSorted(byId)) {
    if (!pending.r.prepared || idOf(pending.r.handleId) === (except?.id ?? "")) continue;
    locks.push(...announcedLocks(pending));
  }
  return locks;
}

/** The ranges that a command names; none if it is no lock. */
export function rangesOf(command: Decoded<v1.ILock> | null | undefined): HeldLock[] {
  if (!command) return [];
  const owner = idOf(command.owner);
  return command.elements.map((element) => (owner === "" ? heldLock(element) : posixLock(element, owner)));
}

/** The ranges of a parked lock. */
export function announcedLocks(pending: PendingRow): v1.IFileLock[] {
  return rangesOf(decodeCommand(pending.r.command).lock).map(({ offset, length, exclusive }) => ({
    handleId: pending.r.handleId,
    ...lockRecord({ offset, length, exclusive }),
  }));
}

/** A read or a write, of at least one byte. */
export interface FileIo extends Range {
  readonly share: string;
  readonly fileId: string;
  readonly handleId: Id;
  readonly write: boolean;
}

/** A lock that forbids this I/O: one that is held, or one of another handle that is announced. Between POSIX handles none does. */
export function lockAgainst(store: Store, io: FileIo): HeldLock | undefined {
  const { share, handleId, offset, length, write } = io;
  // A handle follows a file that is replaced by its copy, and so do the locks of all handles.
  const handle = store.handles.byId.get(handleId);
  const fileId = handle?.fileId || io.fileId;
  const binds = (lock: HeldLock) => !(lock.owner && handle?.isPosix);
  const held = store.handles.fileLocks
    .of({ share, fileId })
    .against(
      { offset, length, exclusive: write },
      (lock) => binds(lock) && blocksIo(lock, lock.handleId === handleId, write),
    );
  if (held !== undefined || store.pending.byId.size === 0) return held;
  return store.pending
    .ofFile(share, fileId)
    .filter(({ r }) => r.prepared && idOf(r.handleId) !== handleId)
    .flatMap((pending) => rangesOf(decodeCommand(pending.r.command).lock))
    .find((lock) => binds(lock) && rangesMeet(lock, io) && blocksIo(lock, false, write));
}
