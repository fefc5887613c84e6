import { v1 } from "../../wire/index.js";
import { bytesOf, EMPTY, type Id, idOf } from "../ids.js";
import { idKey, Kind } from "../keys.js";
import type { Full } from "../record.js";
import { heldLock } from "../rules/lock-conflict.js";
import { LockRow, LockSet, NO_LOCKS, type ReadonlyLockSet } from "./locks.js";
import type { SessionRow } from "./sessions.js";
import { ShareBit, shareBits, SmallFields } from "./small-fields.js";

/** What only few handles have: kept apart, so that the many stay small. */
export interface HandleExtras {
  appInstance: v1.IAppInstance | null;
  leaseRequest: v1.ILeaseRequest | null;
  deletes: v1.IPendingDelete | null;
  deleterGuid: Id;
  blob: Uint8Array;
  closeResult: Uint8Array;
  closeReason: string;
  closedMs: number;
  closedNumber: number;
  openOwner: Id;
  openSequence: number;
  uid: number | null;
}

/** Fields that only few handles have, and those that follow from the session. */
type Rare =
  | keyof HandleExtras
  | "putsOnly"
  | "locksOnly"
  | "forgotten"
  | "sole"
  | "recalled"
  | "connected"
  | "deadlineMs";

/** The record of a handle: what every handle has is always present. */
export type HandleRecord = Full<Omit<v1.IHandleRecord, Rare>> & Pick<v1.IHandleRecord, Rare>;

/** The locks of a handle. */
export class HandleLocks extends LockSet {
  /** Each is a record of its own. Otherwise they are stored in the handle's. */
  areRecords = false;
}

const NO_BUCKETS: readonly v1.ILockBucket[] = [];

/**
 * A handle. Small by design: ids are strings, rare fields sit in `extras`, empty lists are shared. Whether it is
 * connected follows from its session (`isConnected`), so that a takeover of a million handles writes none of them.
 */
export class HandleRow extends SmallFields {
  volatileId = 0;
  createGuid: Id = "";
  client: Id = "";
  principal = "";
  share = "";
  path = "";
  fileId = "";
  grantedAccess = 0;
  disposition: v1.Disposition = 0;
  timeoutMs = 0;
  leaseKey: Id = "";
  leaseVersion = 0;
  channelSequence = 0;
  openedMs = 0;
  effectId = 0;
  pendingId = 0;
  changedRevision = 0;
  createOptions = 0;
  fileAttributes = 0;
  connection = 0;
  /** Changed through `HandleTable`, which indexes them by file. */
  held: HandleLocks | null = null;
  buckets: readonly v1.ILockBucket[] = NO_BUCKETS;
  extras: HandleExtras | null = null;
  session: SessionRow;

  constructor(
    readonly id: Id,
    session: SessionRow,
  ) {
    super();
    this.session = session;
  }

  /** Its rare fields, made when they are needed first. */
  more(): HandleExtras {
    this.extras ??= {
      appInstance: null,
      leaseRequest: null,
      deletes: null,
      deleterGuid: "",
      blob: EMPTY,
      closeResult: EMPTY,
      closeReason: "",
      closedMs: 0,
      closedNumber: 0,
      openOwner: "",
      openSequence: 0,
      uid: null,
    };
    return this.extras;
  }

  /** Open for everybody else to reckon with: share modes, locks and leases count. */
  get isOpen(): boolean {
    return this.state === v1.HandleState.HANDLE_OPEN;
  }

  /** Open or about to be: findable by path and file. */
  get isInPlace(): boolean {
    return this.state === v1.HandleState.HANDLE_OPEN || this.state === v1.HandleState.HANDLE_PENDING;
  }

  /** Others have to reckon with it: open, or its create is being performed. A parked one has nothing yet. */
  get holds(): boolean {
    return this.isOpen || (this.state === v1.HandleState.HANDLE_PENDING && this.effectId !== 0);
  }

  /** Protected against others while its client is away. */
  get isProtected(): boolean {
    if (this.forgotten) return false;
    return this.kind === v1.HandleKind.PERSISTENT || this.kind === v1.HandleKind.RESILIENT;
  }

  /** It is of a POSIX session (semantics.md P). */
  get isPosix(): boolean {
    return this.session.r.posix;
  }

  /** It is never reclaimed: it is connected whenever its session is, and lives as long (semantics.md P1). */
  get followsSession(): boolean {
    return this.isPosix && this.kind === v1.HandleKind.PERSISTENT;
  }

  /** Its client has it in hand: opened or resumed under its session's present connection. */
  get isConnected(): boolean {
    const session = this.session.r;
    const isCurrent = this.connection === session.connection || this.followsSession;
    return session.connected && isCurrent && session.replacedBy === 0;
  }

  /** Its session has noted an end that it may not outlive (steps/bulk-close.ts). */
  get mayHavePendingClose(): boolean {
    return this.session.r.ends.length > 0;
  }

  get locks(): ReadonlyLockSet {
    return this.held ?? NO_LOCKS;
  }

  get hasLocks(): boolean {
    return this.locks.size > 0;
  }

  /** Its locks in the order of their grants. */
  lockRecords(): v1.ILockRecord[] {
    return this.held === null ? [] : Array.from(this.held, (lock) => lock.toRecord());
  }

  /** Node that serves it: its session's owner. */
  get ownerNode(): string {
    return this.session.r.owner;
  }

  diskKey(): Uint8Array {
    return idKey(Kind.handle, this.id);
  }

  encode(): Uint8Array {
    return v1.HandleRecord.encode(this.toRecord(false)).finish();
  }

  /** The record for readers; `derived` adds what follows from the session and from other records. */
  toRecord(derived = true): HandleRecord {
    const extras = this.extras;
    const record: HandleRecord = {
      id: bytesOf(this.id),
      volatileId: this.volatileId,
      createGuid: bytesOf(this.createGuid),
      sessionId: this.session.r.id,
      clientGuid: bytesOf(this.client),
      principal: this.principal,
      share: this.share,
      path: this.path,
      fileId: this.fileId,
      directory: this.directory,
      grantedAccess: this.grantedAccess,
      shareMode: {
        read: (this.shareBits & ShareBit.read) !== 0,
        write: (this.shareBits & ShareBit.write) !== 0,
        delete: (this.shareBits & ShareBit.delete) !== 0,
      },
      disposition: this.disposition,
      createAction: this.createAction,
      state: this.state,
      kind: this.kind,
      replayEligible: this.replayEligible,
      deleteOnCloseInitial: this.deleteInitial,
      deleteOnCloseSet: this.deleteSet,
      timeoutMs: this.timeoutMs,
      locks: derived || !this.held?.areRecords ? this.lockRecords() : [],
      lockBuckets: this.buckets as v1.ILockBucket[],
      leaseKey: bytesOf(this.leaseKey),
      leaseVersion: this.leaseVersion,
      channelSequence: this.channelSequence,
      openedMs: this.openedMs,
      effectId: this.effectId,
      pendingId: this.pendingId,
      changedRevision: this.changedRevision,
      createOptions: this.createOptions,
      fileAttributes: this.fileAttributes,
      formatVersion: 1,
      connection: this.connection,
      ...(this.putsOnly ? { putsOnly: true } : {}),
      ...(this.locksOnly ? { locksOnly: true } : {}),
      ...(this.forgotten ? { forgotten: true } : {}),
      ...(this.sole ? { sole: true } : {}),
      ...(this.recalled ? { recalled: true } : {}),
    };
    if (extras !== null) {
      if (extras.appInstance !== null) record.appInstance = extras.appInstance;
      if (extras.leaseRequest !== null) record.leaseRequest = extras.leaseRequest;
      if (extras.deletes !== null) record.deletes = extras.deletes;
      if (extras.deleterGuid !== "") record.deleterGuid = bytesOf(extras.deleterGuid);
      if (extras.uid !== null) record.uid = extras.uid;
      record.blob = extras.blob;
      record.closeResult = extras.closeResult;
      record.closeReason = extras.closeReason;
      record.closedMs = extras.closedMs;
      record.closedNumber = extras.closedNumber;
      if (extras.openSequence !== 0) {
        record.openOwner = bytesOf(extras.openOwner);
        record.openSequence = extras.openSequence;
      }
    }
    if (derived) {
      record.connected = this.isConnected;
      record.deadlineMs = this.deadlineMs();
    }
    return record;
  }

  /** Cluster time before which a disconnected handle must not expire; zero: it does not expire by itself now. */
  deadlineMs(): number {
    if (this.state === v1.HandleState.HANDLE_CLOSED || this.isConnected || this.followsSession) return 0;
    const since = this.session.disconnectedMs(this.connection);
    return since === 0 ? 0 : since + this.timeoutMs;
  }

  /** Fills a row from its record on disk. */
  static fromRecord(record: v1.IHandleRecord, session: SessionRow): HandleRow {
    const row = new HandleRow(idOf(record.id), session);
    row.volatileId = record.volatileId ?? 0;
    row.createGuid = idOf(record.createGuid);
    row.client = idOf(record.clientGuid);
    row.principal = record.principal ?? "";
    row.share = record.share ?? "";
    row.path = record.path ?? "";
    row.fileId = record.fileId ?? "";
    row.directory = record.directory ?? false;
    row.grantedAccess = record.grantedAccess ?? 0;
    row.shareBits = shareBits(record.shareMode);
    row.disposition = record.disposition ?? 0;
    row.createAction = record.createAction ?? 0;
    row.state = record.state ?? 0;
    row.kind = record.kind ?? 0;
    row.replayEligible = record.replayEligible ?? false;
    row.deleteInitial = record.deleteOnCloseInitial ?? false;
    row.deleteSet = record.deleteOnCloseSet ?? false;
    row.locksOnly = record.locksOnly ?? false;
    row.putsOnly = record.putsOnly ?? false;
    row.forgotten = record.forgotten ?? false;
    row.sole = record.sole ?? false;
    row.recalled = record.recalled ?? false;
    row.timeoutMs = record.timeoutMs ?? 0;
    row.leaseKey = idOf(record.leaseKey);
    row.leaseVersion = record.leaseVersion ?? 0;
    row.channelSequence = record.channelSequence ?? 0;
    row.openedMs = record.openedMs ?? 0;
    row.effectId = record.effectId ?? 0;
    row.pendingId = record.pendingId ?? 0;
    row.changedRevision = record.changedRevision ?? 0;
    row.createOptions = record.createOptions ?? 0;
    row.fileAttributes = record.fileAttributes ?? 0;
    row.connection = record.connection ?? 0;
    for (const lock of record.locks ?? []) {
      row.held ??= new HandleLocks();
      row.held.add(new LockRow(row.id, row.held.size + 1, heldLock(lock)));
    }
    if (record.lockBuckets?.length) row.buckets = record.lockBuckets;
    fillExtras(row, record);
    return row;
  }
}

function fillExtras(row: HandleRow, record: v1.IHandleRecord): void {
  if (record.appInstance) row.more().appInstance = record.appInstance;
  if (record.leaseRequest) row.more().leaseRequest = record.leaseRequest;
  if (record.deletes) row.more().deletes = record.deletes;
  if (record.deleterGuid?.length) row.more().deleterGuid = idOf(record.deleterGuid);
  if (typeof record.uid === "number") row.more().uid = record.uid;
  if (record.blob?.length) row.more().blob = new Uint8Array(record.blob);
  if (record.closeResult?.length) row.more().closeResult = new Uint8Array(record.closeResult);
  if (record.closeReason) row.more().closeReason = record.closeReason;
  if (record.openSequence) {
    row.more().openOwner = idOf(record.openOwner);
    row.more().openSequence = record.openSequence;
  }
  if (record.closedNumber) {
    row.more().closedMs = record.closedMs ?? 0;
    row.more().closedNumber = record.closedNumber;
  }
}
