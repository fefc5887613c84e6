import { OUTAGE } from "../wire/stored-texts.js";
import type { Decoded } from "../wire/decoded.js";
import { v1 } from "../wire/index.js";
import type { LockName } from "../wire/named-locks.js";
import type { NfsDelegation } from "../wire/lease-state.js";
import { limits } from "../wire/limits.js";
import { directoryOf } from "../wire/paths.js";
import { sameBytes } from "../wire/same-bytes.js";
import { previewOpen } from "./commands/delegations.js";
import { previewReclaim } from "./commands/reclaims.js";
import { type Id, idOf } from "./ids.js";
import type { KeyHead } from "./rules/key-items.js";
import type { HeldLock } from "./rules/lock-conflict.js";
import type { EntryRow } from "./tables/key-entries.js";
import { parentKeyOf } from "./steps/changes.js";
import { isListingCached } from "./steps/early.js";
import { type FileIo, lockAgainst, preparingOn } from "./steps/file-locks.js";
import { hasNoFiles } from "./steps/named-locks.js";
import { isNfsRecalling, nfsDelegationOf, nfsDelegationsOf } from "./steps/nfs-delegations.js";
import { handleOfClaim, sessionOfClaim } from "./steps/claim-records.js";
import { placeNumber, sessionCandidates } from "./steps/placement.js";
import { testLock } from "./steps/posix-locks.js";
import { posixResult } from "./steps/posix-opens.js";
import { obstructsReader } from "./steps/unlogged.js";
import type { Store } from "./store.js";
import type {
  ClusterRecord,
  EffectRecord,
  FailoverRecord,
  MemberRecord,
  NodeRecord,
  OperationRecord,
  PendingRecord,
  UserRecord,
} from "./tables/records.js";
import type { SessionRecord } from "./tables/sessions.js";
import type { HandleRecord } from "./tables/handle-row.js";
import type { LeaseRecord } from "./tables/leases.js";
import type { ClaimRecord } from "./tables/named-locks.js";
import { shareBits } from "./tables/small-fields.js";
import { type DirectoryUse, TouchedDirectories } from "./touched-directories.js";
import { TouchedFiles } from "./touched-files.js";
import { Tx } from "./tx.js";
import type { StateUsage } from "./usage.js";

/** How much a state holds. */
export type StateCounts = Readonly<Record<"sessions" | "handles" | "keys" | "locks", number>>;

/** The reading side. Small records are handed out as they are; handles, leases and keys are made from their rows. */
export class View {
  protected touched = new TouchedFiles();
  protected directories = new TouchedDirectories();

  constructor(protected store: Store) {}

  cluster(): ClusterRecord {
    return this.store.cluster.r;
  }

  /** As of the last time that the changed records were taken. */
  usage(): StateUsage {
    return this.store.journal.usage;
  }

  *members(): Iterable<MemberRecord> {
    for (const row of this.store.members.values()) yield row.r;
  }

  node(name: string): NodeRecord | undefined {
    return this.store.nodes.get(name)?.r;
  }

  *nodes(): Iterable<NodeRecord> {
    for (const row of this.store.nodes.values()) yield row.r;
  }

  /** With the hashes: for logins, never for a response. */
  user(key: string): UserRecord | undefined {
    const record = this.store.users.get(key)?.r;
    return record?.removed ? undefined : record;
  }

  /** What remains of a removed user, until the name has another. */
  removedUser(key: string): UserRecord | undefined {
    const record = this.store.users.get(key)?.r;
    return record?.removed ? record : undefined;
  }

  *users(): Iterable<UserRecord> {
    for (const row of this.store.users.values()) if (!row.r.removed) yield row.r;
  }

  session(id: number): SessionRecord | undefined {
    return this.store.sessions.byId.get(id)?.r;
  }

  /** Name of the node that a session goes to if its owner leaves now; undefined: none could take it. */
  nextOwner(id: number): string | undefined {
    const owner = this.store.sessions.byId.get(id)?.r.owner;
    return owner === undefined ? undefined : placeNumber(sessionCandidates(this.store, owner), id)?.r.name;
  }

  *sessions(): Iterable<SessionRecord> {
    for (const row of this.store.sessions.byId.values()) yield row.r;
  }

  *sessionsOf(node: string): Iterable<SessionRecord> {
    for (const row of this.store.sessions.ofOwner(node)) yield row.r;
  }

  /** How many `sessionsOf` gives, without looking at each. */
  sessionCountOf(node: string): number {
    return this.store.sessions.ofOwner(node).size;
  }

  handle(id: Uint8Array): HandleRecord | undefined {
    return this.store.handles.byId.get(idOf(id))?.toRecord();
  }

  *handles(): Iterable<HandleRecord> {
    for (const row of this.store.handles.byId.values()) yield row.toRecord();
  }

  *handlesOfSession(id: number): Iterable<HandleRecord> {
    for (const row of this.store.sessions.byId.get(id)?.handles ?? []) yield row.toRecord();
  }

  /** How many of them are not persistent, so that a move closes them. */
  fragileHandleCountOf(session: number): number {
    return this.store.sessions.byId.get(session)?.fragile ?? 0;
  }

  /** Their ids alone, a character for each byte: for looking for a few among many. */
  *handleIdsOfSession(id: number): Iterable<Id> {
    for (const row of this.store.sessions.byId.get(id)?.handles ?? []) yield row.id;
  }

  /** True if it has a file of the share open; the first one found is enough. */
  usesShare(session: number, share: string): boolean {
    for (const handle of this.store.sessions.byId.get(session)?.handles ?? [])
      if (handle.share === share && handle.state === v1.HandleState.HANDLE_OPEN) return true;
    return false;
  }

  /** How many of them are not closed, without looking at each. */
  openHandleCountOf(session: number): number {
    return this.store.sessions.byId.get(session)?.liveHandles ?? 0;
  }

  /** What a node has, without looking at each handle or key. */
  loadOf(node: string): { readonly sessions: number; readonly handles: number; readonly keys: number } {
    const { sessions, keys } = this.store;
    const owned = sessions.ofOwner(node);
    let handles = 0;
    for (const session of owned) handles += session.liveHandles;
    return { sessions: owned.size, handles, keys: keys.ofOwner(node).size };
  }

  *handlesOfFile(share: string, fileIdOrPath: string): Iterable<HandleRecord> {
    const { handles } = this.store;
    const rows = new Set([...handles.ofFile(share, fileIdOrPath), ...handles.paths.at(share, fileIdOrPath)]);
    for (const row of rows) yield row.toRecord();
  }

  /** Of everything in a directory, at any depth. */
  *handlesBelow(share: string, path: string): Iterable<HandleRecord> {
    for (const row of this.store.handles.paths.below(share, path)) yield row.toRecord();
  }

  /** The protected handles that wait for a client, in any of its sessions (semantics.md A9). */
  *handlesAwaiting(clientGuid: Uint8Array): Iterable<HandleRecord> {
    for (const session of this.store.sessions.ofClient(idOf(clientGuid)))
      for (const row of session.handles)
        if (row.isInPlace && (row.isProtected || row.forgotten) && !row.isConnected && !row.isPosix)
          yield row.toRecord();
  }

  /** The names that a client was the last to change, as long as it may replay that (semantics.md B7). */
  *nameChangesBy(clientGuid: Uint8Array): Iterable<v1.INameChangeRecord> {
    const { names, cluster } = this.store;
    const sinceMs = cluster.r.clusterTimeMs - limits.handleTimeoutMsMax;
    for (const { r } of names.byNumber.values()) {
      if (r.atMs < sinceMs || !sameBytes(r.clientGuid, clientGuid)) continue;
      if (names.latestAt(r.share, r.path) === r.revision) yield { ...r };
    }
  }

  /**
   * Byte-range locks on the file that are announced to other nodes and not granted yet. A node that starts to serve the file
   * has to enforce them like held ones: the grant does not wait for it.
   */
  preparingLocks(share: string, fileId: string): Iterable<v1.IFileLock> {
    return preparingOn(this.store, share, fileId, null);
  }

  /** A byte-range lock, held or announced, that forbids this read or write (semantics.md F2). */
  lockAgainst(io: FileIo): HeldLock | undefined {
    return lockAgainst(this.store, io);
  }

  /** A lock that would keep this POSIX lock out. */
  testLock(query: v1.ILockQuery): v1.ILockRecord | null {
    return testLock(this.store, query);
  }

  /** What a node needs to serve a handle that has come with its session; null: there is no such handle. */
  posixHandle(id: Uint8Array): v1.ICommandResult | null {
    const handle = this.store.handles.byId.get(idOf(id));
    if (!handle?.followsSession || !handle.holds) return null;
    return posixResult(new Tx(this.store, 0, this.cluster().clusterTimeMs), handle);
  }

  /**
   * True if nothing but this handle can have changed the size, times or attributes of its file after that revision, as far as this
   * member has applied. False also where it cannot tell: for directories, streams, and after a long time.
   */
  isUntouched(handle: v1.IHandleRecord, sinceRevision: number): boolean {
    return this.touched.isUntouched(this.store, handle, sinceRevision);
  }

  /**
   * True if no other session can have changed the directory's entries after that revision, and none its attributes or its path, as
   * far as this member has applied. False also where it cannot tell.
   */
  isSoleWriter(use: DirectoryUse, sinceRevision: number): boolean {
    return this.directories.isSoleWriter(this.store, use, sinceRevision);
  }

  /** True if a handle, a lease or a lock of the file stands in the way of a read that bypasses the log. */
  obstructsReader(share: string, fileId: string, tolerates: v1.IShareMode): boolean {
    return obstructsReader(this.store, share, fileId, shareBits(tolerates));
  }

  /** What an open comes to under its session's delegation of the directory; null: it has to go through the log. */
  previewOpen(open: v1.IOpenHandle): v1.ICommandResult | null {
    const whole = v1.OpenHandle.decode(v1.OpenHandle.encode(open).finish()) as Decoded<v1.IOpenHandle>;
    return previewOpen(new Tx(this.store, 0, this.cluster().clusterTimeMs), whole);
  }

  /** The same for a reclaim under its session's delegation for reclaims. */
  previewReclaim(reclaim: v1.IReconnectHandle): v1.ICommandResult | null {
    const tx = new Tx(this.store, 0, this.cluster().clusterTimeMs);
    return previewReclaim(tx, new v1.ReconnectHandle(reclaim) as Decoded<v1.IReconnectHandle>);
  }

  /** True if any handle has set delete pending for the name that this one has open. */
  isDeletePending(handleId: Uint8Array): boolean {
    const { handles } = this.store;
    const handle = handles.byId.get(idOf(handleId));
    if (handle === undefined) return false;
    const { share, path, fileId } = handle;
    return handles
      .onFile(share, path, fileId, ({ deleteSet }) => deleteSet)
      .some((other) => other.path === path);
  }

  /** True if a change through this handle would break a lease of its file's directory. */
  isListingCached(handleId: Uint8Array): boolean {
    const handle = this.store.handles.byId.get(idOf(handleId));
    if (handle === undefined) return false;
    const tx = new Tx(this.store, 0, this.cluster().clusterTimeMs);
    // The outcome of its create may be deferred still.
    const parentKey = parentKeyOf(tx, handle) || idOf(handle.extras?.leaseRequest?.parentKey);
    return isListingCached(tx, handle.share, directoryOf(handle.path), handle.client, parentKey);
  }

  /** True if some session has a delegation of the directory that holds this file. */
  isDelegated(share: string, path: string): boolean {
    return this.store.sessions.delegated.at(share, directoryOf(path)).length > 0;
  }

  lockClaim(id: Uint8Array): ClaimRecord | undefined {
    return this.store.namedLocks.claims.get(idOf(id))?.r;
  }

  /** In the order of their numbers. */
  *lockClaims(): Iterable<ClaimRecord> {
    for (const row of this.store.namedLocks.claims.values()) yield row.r;
  }

  *lockHolders({ share, name }: LockName): Iterable<ClaimRecord> {
    for (const row of this.store.namedLocks.lockOf(share, name)?.holders ?? []) yield row.r;
  }

  /** In the order of their turns. */
  *lockWaiters({ share, name }: LockName): Iterable<ClaimRecord> {
    for (const row of this.store.namedLocks.lockOf(share, name)?.queue ?? []) yield row.r;
  }

  /** True if the cluster has seen a certificate or a server of this group. */
  hasGroup(name: string): boolean {
    return this.store.groups.has(name);
  }

  hasLockClaimsOf(processId: Uint8Array): boolean {
    return this.store.namedLocks.byProcess.has(idOf(processId));
  }

  /** The node's sessions that have claims to named locks, and nothing on the storage. */
  lockSessionsOf(node: string): number[] {
    const { namedLocks, sessions } = this.store;
    const ids = new Set<number>();
    for (const { r } of namedLocks.claims.values()) {
      const session = sessions.byId.get(r.sessionId);
      if (session?.r.owner === node && hasNoFiles(this.store, session)) ids.add(r.sessionId);
    }
    return [...ids];
  }

  /** A claim as operators see it: a handle with one lock, in a session. */
  claimAsHandle(claim: ClaimRecord): { handle: HandleRecord; session: SessionRecord } {
    const session = sessionOfClaim(this.store, claim);
    return { handle: handleOfClaim(claim, session), session };
  }

  /** The cluster time from which the first ended holder may be forgotten; Infinity if there is none. */
  firstHolderForgottenMs(): number {
    for (const { untilMs } of this.store.namedLocks.ended.values()) return untilMs;
    return Number.POSITIVE_INFINITY;
  }

  key(key: string): v1.IResumeKeyRecord | undefined {
    return this.store.keys.byName.get(key)?.toRecord();
  }

  /** Zero also if there is no such key. */
  keyStateBytes(key: string): number {
    return this.store.keys.byName.get(key)?.state.length ?? 0;
  }

  /** The entries of a key from this name on, in the order of their names. */
  *entriesOfKey(
    key: string,
    from = "",
  ): Iterable<Readonly<Pick<EntryRow, "name" | "value" | "json" | "expiresMs" | "bytes">>> {
    for (const [, row] of this.store.keys.byName.get(key)?.entries?.from(from) ?? []) yield row;
  }

  /** The size of one entry, as its key counts it. Zero: there is no such entry. */
  entryBytes(key: string, name: string): number {
    return this.store.keys.byName.get(key)?.entries?.get(name)?.bytes ?? 0;
  }

  /** All keys, or those of one owner, without a record made for each: for looking for a few among many. */
  keyHeads(node = ""): Iterable<KeyHead> {
    return node === "" ? this.store.keys.byName.values() : this.store.keys.ofOwner(node);
  }

  /** The keys of these owners from this name on, in the order of their names. To be used up before the next command. */
  keysInOrder(owners: readonly string[], from: string): Iterable<KeyHead> {
    return this.store.keys.inOrder(owners, from);
  }

  /** How many of a server's keys stand for one request. */
  requestKeysOf(node: string): number {
    return this.store.keys.requestsOf(node);
  }

  effectsOfKey(key: string): EffectRecord[] {
    return this.store.effects.ofKey(key).map(({ r }) => r);
  }

  *keysOf(node: string): Iterable<v1.IResumeKeyRecord> {
    for (const row of this.store.keys.ofOwner(node)) yield row.toRecord();
  }

  *leases(): Iterable<LeaseRecord> {
    for (const row of this.store.leases.byId.values()) yield row.toRecord();
  }

  lease(clientGuid: Uint8Array, key: Uint8Array): LeaseRecord | undefined {
    return this.store.leases.get(idOf(clientGuid), idOf(key))?.toRecord();
  }

  nfsDelegation(handleId: Uint8Array): NfsDelegation | undefined {
    return nfsDelegationOf(this.store, this.store.handles.byId.get(idOf(handleId)));
  }

  /** True while a session has a read delegation of the file that is recalled. */
  isNfsRecalling(sessionId: number, share: string, fileId: string): boolean {
    return isNfsRecalling(this.store, sessionId, share, fileId);
  }

  nfsDelegationsOf(sessionId: number): Iterable<NfsDelegation> {
    return nfsDelegationsOf(this.store, sessionId);
  }

  *effects(): Iterable<EffectRecord> {
    for (const row of this.store.effects.byId.values()) yield row.r;
  }

  effectsOfSession(id: number): EffectRecord[] {
    return this.store.effects.ofSession(id).map(({ r }) => r);
  }

  *pending(): Iterable<PendingRecord> {
    for (const row of this.store.pending.byId.values()) yield row.r;
  }

  *operations(): Iterable<OperationRecord> {
    for (const row of this.store.operations.values()) yield row.r;
  }

  *failovers(): Iterable<FailoverRecord> {
    for (const row of this.store.failovers.values()) if (row.r.kind !== OUTAGE) yield row.r;
  }

  /** The losses of the quorum. They share their ids and their limit with the failovers. */
  *outages(): Iterable<FailoverRecord> {
    for (const row of this.store.failovers.values()) if (row.r.kind === OUTAGE) yield row.r;
  }

  slot(sessionId: number, slot: number): v1.ISlotRecord | undefined {
    return this.store.sessions.byId.get(sessionId)?.slots?.get(slot)?.toRecord();
  }

  counts(): StateCounts {
    const { sessions, handles, keys } = this.store;
    return {
      sessions: sessions.byId.size,
      handles: handles.byId.size - handles.closedCount,
      keys: keys.byName.size,
      locks: handles.lockCount + this.store.namedLocks.heldCount,
    };
  }
}
