/** Limits of one file node, each with its reason. */
export const filenodeLimits = {
  /** Writes and syncs on one share that are in the kernel at once: what a lease cannot recall any more (guarantees.md). */
  writesInKernelMax: 4,
  /** One that storage holds for so long no longer counts among them: files that hang must not stop writes to others. */
  writeOverdueMs: 1000,
  /** Small writes that follow each other in a file are one of these, up to so many bytes: a copy costs less than a thread. */
  joinedWriteBytesMax: 256 * 1024,
  /** Bytes of writes that wait at one node before further ones are refused with OVERLOADED. */
  queuedWriteBytesMax: 64 * 1024 * 1024,
  /** Writes of one handle that one sync may cover. */
  writesPerSyncMax: 32,
  /** Descriptors kept open between calls; a million idle handles need none. */
  openFilesMax: 4096,
  /** Calls of one client connection under way at once. */
  callsPerChannelMax: 1024,
  /** Channels of one session: what a client may hold of sockets here. */
  channelsPerSessionMax: 32,
  /** Looks at the file system again when the open table says that an observation was overtaken. */
  observationTriesMax: 8,
  /** Commands that wait to be committed after their response. All of them may share one entry with another command. */
  deferredMax: 128,
  /** Those of one session are repeated in each of its entries until they are committed. */
  deferredPerSessionMax: 16,
  /** A session with this many handles gets no more sole ones: renaming a directory recalls all that are below it. */
  soleHandlesMax: 256,
  /** How long a new stream waits for what the session's older stream still has under way. */
  drainMs: 2000,
} as const;

/** How long a node lets a deferred command wait for another to share its entry. Other clients may wait as long for it. */
export const DEFER_MS = 5;
