/** Limits of one file node, each with its reason. */
export const filenodeLimits = {
  /**
   * Writes and fsyncs on one share that are in the kernel at once: what a lease cannot recall any more
   * (guarantees.md).
   */
  writesInKernelMax: 4,
  /** One that storage holds for so long no longer counts among them: files that hang must not stop writes to others. */
  writeOverdueMs: 1000,
  /**
   * Lookups for the handles that come from another node, on one share at once. They hang for as long as the storage keeps a dead
   * host's locks, and each holds a thread.
   */
  takeoverLookupsMax: 16,
  /** Contiguous small writes are coalesced up to this many bytes: a copy costs less than a thread. */
  joinedWriteBytesMax: 256 * 1024,
  /** Bytes of writes that wait at one node before further ones are rejected with OVERLOADED. */
  queuedWriteBytesMax: 64 * 1024 * 1024,
  /** Writes of one handle that one fsync may cover. */
  writesPerSyncMax: 32,
  /** Descriptors kept open between calls; a million idle handles need none. */
  openFilesMax: 4096,
  /** For so long a handle may go by the stat of its open, if no client has changed the file. Other programs go unnoticed meanwhile. */
  openStatKeptMs: 100,
  /** Handles of one session that show only attributes (`calls/attribute-handle.ts`); a further one closes the oldest. */
  attributeHandlesMax: 1024,
  /** Calls of one client connection in flight at once. */
  callsPerChannelMax: 1024,
  /** Channels of one session: what a client may hold of sockets here. */
  channelsPerSessionMax: 32,
  /** Retries when the state rejects an observation of the file system as stale. */
  observationTriesMax: 8,
  /** Commands that wait to be committed after their response. All of them may share one entry with another command. */
  deferredMax: 128,
  /** Those of one session are repeated in each of its entries until they are committed. */
  deferredPerSessionMax: 32,
  /** A session with this many handles gets no more sole ones: renaming a directory recalls all that are below it. */
  soleHandlesMax: 256,
  /** Directories that one session has delegated to it; a further one replaces the one that was used least recently. */
  delegationsPerSessionMax: 8,
  /** Creates and changes of one session that run under its delegations at once. */
  delegatedWorkMax: 32,
  /** A session that has opened nothing under its delegations for so long returns them. */
  delegationIdleMs: 1000,
  /** A directory that was recalled or rejected is not requested again for so long. */
  delegationBackoffMs: 5000,
  /** How long a new stream waits for the calls in flight on the session's older stream. */
  drainMs: 2000,
} as const;

/** How long a node lets a deferred command wait for another to share its entry. Other clients may wait as long for it. */
export const DEFER_MS = 10;

/** A session that opens this many entries of a directory requests its delegation. */
export const DELEGATE_AFTER = 3;
