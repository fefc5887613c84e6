import { v1 } from "../../wire/index.js";
import { bytesOf, type Id, idOf } from "../ids.js";
import { idKey, Kind } from "../keys.js";
import { type Full, maker } from "../record.js";
import { Row } from "../row.js";
import { addTo, listOf, removeFrom } from "./row-index.js";
import { TraitIndexes, fileKey, type Grouping, type Searchable } from "./trait-indexes.js";
import type { HandleRow } from "./handle-row.js";
import { LargeMap } from "./large-map.js";
import { PathIndex } from "./path-index.js";

/** A complete lease record. */
export type LeaseRecord = Full<v1.ILeaseRecord>;
const leaseRecord = maker<v1.ILeaseRecord>(v1.LeaseRecord);

/** A lease: caching rights that all handles of one client with one key share, tied to one file. */
export class LeaseRow extends Row {
  readonly client: Id;
  readonly key: Id;
  /** Handles in place that hold it. */
  readonly handles = new Set<HandleRow>();
  readonly r: LeaseRecord;
  scheduledMs = Number.POSITIVE_INFINITY;

  constructor(record: v1.ILeaseRecord) {
    super();
    this.r = leaseRecord(record);
    this.client = idOf(record.clientGuid);
    this.key = idOf(record.key);
  }

  /** Its name in the table: client and key. */
  get id(): Id {
    return this.client + this.key;
  }

  diskKey(): Uint8Array {
    return idKey(Kind.lease, this.id);
  }

  encode(): Uint8Array {
    return v1.LeaseRecord.encode(this.r).finish();
  }

  /** Handles by id: answers are stored, and after a load the set has another order. */
  toRecord(): LeaseRecord {
    const ids = [...this.handles].map((handle) => handle.id);
    return { ...this.r, handles: (ids.length < 2 ? ids : ids.sort()).map(bytesOf) };
  }

  /** The session that can be told of a break: of a connected handle, the lowest id, so that all members choose the same. */
  reachable(): HandleRow | null {
    let best: HandleRow | null = null;
    for (const handle of this.handles) {
      if (handle.isConnected && (best === null || handle.id < best.id)) best = handle;
    }
    return best;
  }
}

/** What a search among the leases of a file may test. */
export interface LeaseTraits {
  readonly r: Pick<LeaseRecord, "state" | "breaking" | "breakToRequired" | "oplock" | "nfsDelegation">;
}

const GROUPING: Grouping<LeaseRow, LeaseTraits> = {
  traitsOf: ({ r: { state, breaking, breakToRequired, oplock, nfsDelegation } }) => ({
    r: { state, breaking, breakToRequired, oplock, nfsDelegation },
  }),
  keyOf: ({ r }) => `${r.state} ${r.breaking} ${r.breakToRequired} ${r.oplock} ${r.nfsDelegation}`,
};

/** All leases, findable by client and key, by file and by path. */
export class LeaseTable {
  readonly byId = new LargeMap<LeaseRow>();
  readonly paths = new PathIndex<LeaseRow>();
  readonly #files = new LargeMap<LeaseRow | LeaseRow[]>();
  readonly traitIndexes = new TraitIndexes(GROUPING);
  readonly #nfsDelegations = new Map<Id, Set<LeaseRow>>();
  nfsDelegationCount = 0;

  add(row: LeaseRow): void {
    this.byId.set(row.id, row);
    addTo(this.#files, fileKey(row.r.share, row.r.fileId), row);
    this.traitIndexes.add(row.r.share, row.r.fileId, row);
    this.paths.add(row.r.share, row.r.path, row);
    if (!row.r.nfsDelegation) return;
    this.#nfsDelegations.set(
      row.client,
      (this.#nfsDelegations.get(row.client) ?? new Set<LeaseRow>()).add(row),
    );
    this.nfsDelegationCount += 1;
  }

  remove(row: LeaseRow): void {
    this.byId.delete(row.id);
    this.traitIndexes.remove(row);
    removeFrom(this.#files, fileKey(row.r.share, row.r.fileId), row);
    this.paths.remove(row.r.share, row.r.path, row);
    const ofClient = this.#nfsDelegations.get(row.client);
    if (ofClient?.delete(row)) this.nfsDelegationCount -= 1;
    if (ofClient?.size === 0) this.#nfsDelegations.delete(row.client);
  }

  nfsDelegationsOf(client: Id): ReadonlySet<LeaseRow> {
    return this.#nfsDelegations.get(client) ?? new Set();
  }

  repath(row: LeaseRow, path: string): void {
    this.paths.remove(row.r.share, row.r.path, row);
    row.r.path = path;
    this.paths.add(row.r.share, row.r.path, row);
  }

  /** A lease goes on with another file of the same name. */
  refile(row: LeaseRow, fileId: string): void {
    removeFrom(this.#files, fileKey(row.r.share, row.r.fileId), row);
    row.r.fileId = fileId;
    addTo(this.#files, fileKey(row.r.share, fileId), row);
    this.traitIndexes.remove(row);
    this.traitIndexes.add(row.r.share, fileId, row);
  }

  get(client: Id, key: Id): LeaseRow | undefined {
    return key === "" ? undefined : this.byId.get(client + key);
  }

  /** The lease that a handle holds. */
  of(handle: HandleRow): LeaseRow | undefined {
    return this.get(handle.client, handle.leaseKey);
  }

  /** The leases of a file, for searches whose cost does not grow with the leases that they reject. */
  among(share: string, fileId: string): Searchable<LeaseRow, LeaseTraits> {
    if (fileId === "") return [];
    return this.traitIndexes.of(share, fileId, listOf(this.#files.get(fileKey(share, fileId))));
  }

  /** In the order of client and key, on every member alike. */
  ofFile(
    share: string,
    fileId: string,
    test: (row: LeaseTraits) => boolean = () => true,
  ): readonly LeaseRow[] {
    return this.among(share, fileId)
      .filter(test)
      .sort((a, b) => (a.id < b.id ? -1 : 1));
  }
}
