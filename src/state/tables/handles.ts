import { v1 } from "../../wire/index.js";
import type { Id } from "../ids.js";
import { TraitIndexes, type Grouping, type Searchable } from "./trait-indexes.js";
import { HandleLocks, type HandleRow } from "./handle-row.js";
import { LargeMap } from "./large-map.js";
import { FileLockIndex, type LockRow } from "./locks.js";
import { PathIndex } from "./path-index.js";
import { addTo, listOf, removeFrom } from "./row-index.js";

/** What a search among the handles of a file may test. */
export type HandleTraits = Pick<
  HandleRow,
  | "holds"
  | "isConnected"
  | "mayHavePendingClose"
  | "ownerNode"
  | "grantedAccess"
  | "shareBits"
  | "deleteSet"
  | "hasLocks"
  | "isOpen"
  | "isPosix"
  | "sole"
  | "locksOnly"
>;

const GROUPING: Grouping<HandleRow, HandleTraits> = {
  traitsOf: ({
    holds,
    isConnected,
    mayHavePendingClose,
    ownerNode,
    grantedAccess,
    shareBits,
    deleteSet,
    hasLocks,
    isOpen,
    isPosix,
    sole,
    locksOnly,
  }) => ({
    holds,
    isConnected,
    mayHavePendingClose,
    ownerNode,
    grantedAccess,
    shareBits,
    deleteSet,
    hasLocks,
    isOpen,
    isPosix,
    sole,
    locksOnly,
  }),
  keyOf: (row) => {
    const flags =
      +row.holds |
      (+row.isConnected << 1) |
      (+row.mayHavePendingClose << 2) |
      (+row.deleteSet << 3) |
      (+row.hasLocks << 4) |
      (+row.isOpen << 5) |
      (+row.sole << 6) |
      (+row.locksOnly << 11) |
      (+row.isPosix << 7);
    return `${flags | (row.shareBits << 8)} ${row.grantedAccess} ${row.ownerNode}`;
  },
  joined: (row) => void (row.session.indexed ??= new Set()).add(row),
  left: (row) => void row.session.indexed?.delete(row),
};

/** All handles, findable by id, create guid, path and file. The file and path indexes hold no tombstones. */
export class HandleTable {
  readonly byId = new LargeMap<HandleRow>();
  readonly byGuid = new LargeMap<HandleRow | HandleRow[]>();
  readonly paths = new PathIndex<HandleRow>();
  readonly #files = new Map<string, LargeMap<HandleRow | HandleRow[]>>();
  /** Handles in place whose file id is not known yet, by path. */
  readonly #unfiled = new Map<string, HandleRow | HandleRow[]>();
  readonly traitIndexes = new TraitIndexes(GROUPING);
  readonly fileLocks = new FileLockIndex();
  lockCount = 0;
  /** Tombstones among them. */
  closedCount = 0;
  /** One copy of each share's name: every decoded record and command brings its own. */
  readonly #shareNames = new Map<string, string>();

  /** Puts a new or loaded row into every index that it belongs to. */
  add(row: HandleRow): void {
    row.share = this.#sharedName(row.share);
    this.byId.set(row.id, row);
    if (row.createGuid !== "") addTo(this.byGuid, row.createGuid, row);
    row.session.handles.add(row);
    this.lockCount += row.locks.size;
    if (row.isInPlace) this.place(row);
  }

  #sharedName(share: string): string {
    const known = this.#shareNames.get(share);
    if (known !== undefined) return known;
    this.#shareNames.set(share, share);
    return share;
  }

  /** Enters an open or pending handle under its path and its file. */
  place(row: HandleRow): void {
    if (row.kind !== v1.HandleKind.PERSISTENT) row.session.fragile++;
    row.session.handleTimeoutMinMs = Math.min(row.session.handleTimeoutMinMs, row.timeoutMs);
    this.paths.add(row.share, row.path, row);
    if (row.fileId === "") addTo(this.#unfiled, row.path, row);
    else this.indexFile(row);
  }

  /** Enters a handle under its file, once that is known. */
  indexFile(row: HandleRow): void {
    let files = this.#files.get(row.share);
    if (files === undefined) this.#files.set(row.share, (files = new LargeMap()));
    addTo(files, row.fileId, row);
    removeFrom(this.#unfiled, row.path, row);
    this.traitIndexes.add(row.share, row.fileId, row);
    for (const lock of row.locks) this.fileLocks.add(row, lock);
  }

  addLock(row: HandleRow, lock: LockRow, isRecord: boolean): void {
    row.held ??= new HandleLocks();
    row.held.areRecords = isRecord;
    row.held.add(lock);
    this.fileLocks.add(row, lock);
    this.lockCount++;
  }

  deleteLock(row: HandleRow, lock: LockRow): void {
    row.held?.delete(lock);
    if (!row.hasLocks) row.held = null;
    this.fileLocks.delete(row, lock);
    this.lockCount--;
  }

  clearLocks(row: HandleRow): void {
    this.fileLocks.deleteAll(row, row.locks);
    this.lockCount -= row.locks.size;
    row.held = null;
  }

  /** Takes a closed handle out of the way of others; it may stay as a tombstone. */
  displace(row: HandleRow): void {
    this.paths.remove(row.share, row.path, row);
    const files = this.#files.get(row.share);
    if (files !== undefined && row.fileId !== "") {
      removeFrom(files, row.fileId, row);
      if (files.size === 0) this.#files.delete(row.share);
    }
    if (row.fileId === "") removeFrom(this.#unfiled, row.path, row);
    this.traitIndexes.remove(row);
    if (row.kind !== v1.HandleKind.PERSISTENT) row.session.fragile--;
  }

  /** Files a closed handle among its session's tombstones. */
  bury(row: HandleRow): void {
    const { tombstones } = row.session;
    const before = tombstones.size;
    this.closedCount += tombstones.add(row).size - before;
  }

  /** Forgets a row altogether. The caller has displaced it if it was in place. */
  remove(row: HandleRow): void {
    this.byId.delete(row.id);
    if (row.createGuid !== "") removeFrom(this.byGuid, row.createGuid, row);
    row.session.handles.delete(row);
    if (row.session.tombstones.delete(row)) this.closedCount--;
    this.lockCount -= row.locks.size;
  }

  /** A handle's file is known, or another one than before. */
  refile(row: HandleRow, fileId: string): void {
    const files = this.#files.get(row.share);
    if (files !== undefined && row.fileId !== "") removeFrom(files, row.fileId, row);
    this.traitIndexes.remove(row);
    this.fileLocks.deleteAll(row, row.locks);
    const wasFiled = row.fileId !== "";
    row.fileId = fileId;
    if (fileId !== "") this.indexFile(row);
    else if (wasFiled && row.isInPlace) addTo(this.#unfiled, row.path, row);
  }

  /** A handle follows its renamed file. */
  repath(row: HandleRow, path: string): void {
    this.paths.remove(row.share, row.path, row);
    if (removeFrom(this.#unfiled, row.path, row)) addTo(this.#unfiled, path, row);
    row.path = path;
    this.paths.add(row.share, row.path, row);
  }

  /** Handles in place with this file id. */
  ofFile(share: string, fileId: string): readonly HandleRow[] {
    return listOf(this.#files.get(share)?.get(fileId));
  }

  /** The same for searches, whose cost does not grow with the handles that they reject. */
  among(share: string, fileId: string): Searchable<HandleRow, HandleTraits> {
    return this.traitIndexes.of(share, fileId, this.ofFile(share, fileId));
  }

  /** Handles in place on the file, whether found by id (also under another link) or by path (id not known yet). */
  onFile(
    share: string,
    path: string,
    fileId: string,
    test: (row: HandleTraits) => boolean = () => true,
  ): HandleRow[] {
    if (fileId === "") return this.paths.at(share, path).filter(test);
    const found = this.among(share, fileId).filter(test);
    for (const row of listOf(this.#unfiled.get(path))) if (row.share === share && test(row)) found.push(row);
    return found;
  }

  withGuid(guid: Id): readonly HandleRow[] {
    return listOf(this.byGuid.get(guid));
  }
}
