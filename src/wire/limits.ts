/**
 * Limits of what may come over a wire or into the state, in one place, each with its reason. Checked before anything is
 * allocated for the value; tested at the edge.
 */
export const limits = {
  /** One gRPC message, either direction. Peers split below it; a larger one is rejected before it is decoded. */
  messageBytesMax: 4 * 1024 * 1024,
  /** Fields in a client's message, at all depths: a page of staged files has 7,000. */
  messageFieldsMax: 50_000,
  /** Calls or answers that one frame of a stream may carry; a frame with more ends the stream. */
  frameCallsMax: 256,
  /** A frame is closed before it would grow beyond this; what is larger alone has a frame for itself. */
  frameBytes: 64 * 1024,
  /** Responses of one call that its client has not read, before the node reads no more of its requests. */
  rpcUnreadBytesMax: 8 * 1024 * 1024,
  /** The same of all calls of a node. Beyond it, the call that has read nothing for longest is reset. */
  rpcNodeUnreadBytesMax: 256 * 1024 * 1024,
  /** One read or write of file data: large enough to stream, small enough to keep the event loop under a few ms. */
  chunkBytesMax: 256 * 1024,
  /** The same in a session of a client, where all members know it: each piece costs a call, whatever its length. */
  pieceBytesMax: 1024 * 1024,
  /** One command in the log. */
  commandBytesMax: 1024 * 1024,
  /** Commands of its clients that a node has on their way into the log. Every other command may have to wait behind them. */
  logWindowCommands: 256,
  /** The same in bytes. The last command may exceed it. */
  logWindowBytes: 128 * 1024,
  /** What a call counts for in a queue or in the library's window, besides its bytes. */
  callOverheadBytes: 1024,
  /** Calls that the library has in flight, of each kind. The last one may exceed it. */
  sendWindowBytes: 512 * 1024,
  /** Calls of one stream without a response, before the node reads no more. The library's windows fit, so its pings are read. */
  streamBytesMax: 4 * 1024 * 1024,
  /** Commands without a response, of one client and of all clients of a node. Beyond them, a client that has a queue gets OVERLOADED. */
  clientQueueBytesMax: 8 * 1024 * 1024,
  nodeQueueBytesMax: 32 * 1024 * 1024,
  /** Opaque state under a resume key. */
  keyStateBytesMax: 64 * 1024,
  /** The value of one entry of a resume key. Its name has the limit of a key. */
  entryBytesMax: 64 * 1024,
  /** All entries of a resume key, as `entryBytes` counts them. */
  keyEntriesBytesMax: 8 * 1024 * 1024,
  /** What one update puts and deletes, counted in the same way. It fits a command. */
  updateBytesMax: 1_000_000,
  /** A resume key, in UTF-8 bytes. */
  keyBytesMax: 512,
  /** Opaque blob of an access protocol on a handle. */
  blobBytesMax: 64 * 1024,
  /** A path relative to its share, in UTF-8 bytes; one component: 255 (the file system's own). */
  pathBytesMax: 4096,
  nameBytesMax: 255,
  /** Components of a path. Matching them in other letters costs the square of this; MAX_PATH has room for as many. */
  pathDepthMax: 128,
  /** One response lists them all. */
  streamsPerFileMax: 256,
  /** Names of clients, principals, nodes, reasons. */
  labelBytesMax: 256,
  /** A client's guid, a create guid, a lease key, a handle id: always exactly this many bytes. */
  guidBytes: 16,
  /** Calls of one session that may be in progress with a reply kept (semantics.md B6). */
  slotsPerSession: 64,
  /** The same for a POSIX session, whose client may have several sessions of NFS. From cluster version 11 on. */
  slotsPerPosixSession: 256,
  /** What a POSIX session keeps for its protocol. */
  clientRecordBytesMax: 256,
  /** The same from cluster version 12 on. */
  largeClientRecordBytesMax: 4_096,
  /** A stored reply. */
  replyBytesMax: 16 * 1024,
  /** Largest number of a member: it travels as an unsigned 32 bit number, and a larger one would arrive as another's. */
  raftIdMax: 2 ** 32 - 1,
  /** File nodes of one cluster, ours and others. */
  nodesMax: 1_000,
  /** The record of a foreign file server. It is outside the state's budget, so that a successor can always register. */
  serverRecordBytesMax: 8 * 1024,
  sessionsMax: 100_000,
  /** The cluster gives sessions numbers below this, front ends propose numbers above it: so the two never collide. */
  proposedSessionIdMin: 2 ** 48,
  handlesPerSessionMax: 200_000,
  /** Handles of one session that close in the entry that ends its connection, its server or itself; more close in batches. */
  closesPerEntryMax: 1_000,
  /** The same for their byte-range locks, from cluster version 7 on: each is a record to delete. */
  lockReleasesPerEntryMax: 25_000,
  handlesMax: 2_000_000,
  /** Open files in the outcome of an EFFECT_HOLD. */
  heldFilesMax: 64,
  /** Directories that are delegated to one session (deferred-commits.md C9). */
  delegationsPerSessionMax: 16,
  /** Volatile ids that a delegation reserves. Its owner returns it when they are used up. */
  delegationNumbers: 16_384,
  /** Handles in one UseDelegation. */
  reclaimsPerCommandMax: 128,
  /** Below cluster version 7. */
  locksPerHandleMax: 10_000,
  /** At cluster versions 4 to 6, where each change of a file's locks lists all of them. */
  locksPerFileMax: 10_000,
  /** From cluster version 7 on. A close releases all locks of its handle in one entry, and a reconnect lists them. */
  lockRecordsPerFileMax: 25_000,
  /** From cluster version 4 on. Each unlock tries them all again. */
  waitingLocksPerFileMax: 512,
  lockElementsMax: 64,
  /** Holders and waiters of all named locks, with the holders that have ended within `endedHolderMs`. */
  lockHoldersMax: 2_000_000,
  waitersPerNameMax: 10_000,
  /** Acquires that wait on one stream of Locks. */
  waitersPerStreamMax: 10_000,
  lockValueBytesMax: 1_024,
  observersPerSessionMax: 1_000,
  /** An observer that reads slower than its lock changes loses the oldest changes beyond these. */
  observedChangesMax: 1_000,
  /** Of a process that has ended. */
  claimsEndedPerEntry: 1_000,
  /** For so long after its release or loss, a holder of a named lock does not get it again. */
  endedHolderMs: 60_000,
  /** For so long after an operator has asked for it, the owner's hand-over of a resume key deletes the key. */
  keyRemovalMs: 3_000,
  holdersForgottenPerEntry: 2_000,
  /** For so long a waiter whose caller has gone keeps its place. */
  awayWaiterMs: 5_000,
  renewalsPerCallMax: 1_000,
  /** An open owner or a lock owner of a POSIX session. */
  ownerBytesMax: 1024,
  keysMax: 5_000_000,
  /** Files that remember a fencing token. Each is a record until the file is deleted. */
  fileTokensMax: 1_000_000,
  /** Commands in one Batch. */
  batchCommandsMax: 256,
  /** Session timeout bounds; what a client asks is clamped (semantics.md A7). */
  sessionTimeoutMsMin: 1_000,
  sessionTimeoutMsMax: 300_000,
  sessionTimeoutMsDefault: 60_000,
  handleTimeoutMsMax: 300_000,
  handleTimeoutMsDefault: 60_000,
  /** SMB: Linux asks for no timeout, and notices a silent host only with an echo: up to two of its intervals of 60 s later. */
  smbHandleTimeoutMsDefault: 150_000,
  /** A client that is back and reclaims no handle for so long has forgotten the rest (semantics.md A9). */
  reclaimPauseMsMax: 1_000,
  /**
   * Node leases, unless the configuration says otherwise: how long a promise lasts, how often it is asked for, and how much
   * earlier than that a node stops.
   */
  leaseMsDefault: 1_000,
  leaseHeartbeatMsDefault: 200,
  leaseMarginMsDefault: 100,
  /** The node lease that a foreign file server may choose. */
  serverLeaseMsDefault: 10_000,
  serverLeaseMsMin: 1_000,
  serverLeaseMsMax: 60_000,
  /** How far the clocks of two hosts may be apart. NFS clients cache no file that was changed within this and a tick. */
  clockOffsetMsMax: 200,
  /** An NFS client that keeps changing a directory drops its cache of it after this time, which is Linux's `acdirmin`. */
  nfsAtomicChangesMs: 30_000,
  /** How far the time that the storage gives a change may lag behind its clock. Linux's lags by up to 10 ms. */
  storageTickMsMax: 50,
  /** From the word that a session moves soon to its freeze: clients use it to connect to where it is going. */
  moveSoonMs: 40,
  /** A lease holder's time to acknowledge a break (semantics.md A7). */
  breakAckMs: 35_000,
  /** The same for a lease with persistent handles: its holder may be in the middle of a failover. */
  breakAckPersistentMs: 60_000,
  /** Recent name changes kept to reject outdated observations. */
  nameChangesKeptMax: 4_096,
  /** Tombstones kept per session before the oldest go. */
  tombstonesPerSessionMax: 1_024,
  /** Events kept for watches that resume. */
  eventsKeptMax: 10_000,
  /** Events kept besides at each node of the kinds that operators look for (`NOTABLE_KINDS`). */
  notableEventsKeptMax: 2_000,
  /**
   * Sessions of a dead node that may get their new owner in one log entry: what others do is applied in between. What an
   * entry that names no number moves, so it must never change.
   */
  takeoverSessionsPerEntry: 400,
  /** How many each entry of a takeover asks for: an entry and its records then hold a node for a millisecond or two. */
  takeoverSessionsWanted: 100,
  /** Resume keys that move, or are recalled, in one entry. It is part of what the log means. */
  keysPerEntryMax: 500,
  /** The same in bytes of their states and intents, which go to disk and into one message of each watch. */
  keyBytesPerEntry: 1024 * 1024,
  /** Work on the network that takes longer is announced again. */
  takeoverPauseMsMax: 24 * 3_600_000,
  /** Failover and operation records kept. */
  historyKeptMax: 1_000,
  /** SMB: connections of a node, sessions of a connection that are not authenticated yet, shares that a session has connected to. */
  smbConnectionsMax: 4_096,
  smbSessionsMax: 64,
  /** Connections of one session. */
  smbChannelsMax: 32,
  smbTreesMax: 1_024,
  /** SMB: a connection without a logon by then ends. */
  smbLogonWithinMs: 30_000,
  /** SMB: requests that a client may have in progress, in units of 64 KiB each. */
  smbCreditsMax: 8_192,
  /** SMB: bytes of a connection's requests in progress before its next ones wait, and the same of its responses. */
  smbBytesUnderWayMax: 16 * 1024 * 1024,
  /** SMB: requests that may wait for changes of one open directory. */
  smbNotifiesMax: 64,
  /** Of one FSCTL_FILE_LEVEL_TRIM. */
  smbTrimRangesMax: 4_096,
  /** SMB: what is kept of changes of an open directory until its client asks; beyond, it is told to look again. */
  smbNotifyBytesMax: 64 * 1024,
  /** NFS: connections and clients of a node. */
  nfsConnectionsMax: 4_096,
  nfsClientsMax: 4_096,
  /** NFS: of those, from one address. Many hosts may share one behind NAT. */
  nfsConnectionsPerAddressMax: 512,
  nfsClientsPerAddressMax: 512,
  nfsSessionsPerClientMax: 4,
  /** NFS: opens and lock stateids of a client that a node remembers, to tell old and invented ones. */
  nfsStateidsKeptMax: 100_000,
  /** NFS: operations and calls of the file node that a node begins in one turn of its event loop. */
  nfsStepsPerTurnMax: 128,
  /** NFS: of the connections, those from addresses without an export. */
  nfsStrangersMax: 32,
  /** NFS: a connection without a session by then ends. */
  nfsSessionWithinMs: 30_000,
  /** NFS: one RPC record, in either direction: a read or write with the operations around it. */
  nfsRecordBytesMax: 1024 * 1024 + 4096,
  nfsFragmentsMax: 256,
  /** NFS: entries in a share's `nfs`. */
  nfsExportsMax: 256,
  /** NFS: operations in one compound. */
  nfsOperationsMax: 16,
  /** NFS: a response up to this size is kept for a retry. */
  nfsCachedReplyBytesMax: 4096,
  /** NFS: bytes of a connection's requests in progress before its next ones wait. */
  nfsBytesInFlightMax: 16 * 1024 * 1024,
  /** NFS: bytes of a connection's responses to READ and READDIR that are being made, or unread, before its next ones wait. */
  nfsResponseBytesMax: 16 * 1024 * 1024,
  /** NFS: unread responses of all connections. From half of it on, each gets one at a time; beyond it, the stalest is reset. */
  nfsNodeUnreadBytesMax: 256 * 1024 * 1024,
  /** NFS: a connection whose client reads no response for this long is reset. */
  nfsUnreadMs: 60_000,
  /** NFS: the lease that clients are told. Linux probes a silent connection after a third of it, but not before 6 s. */
  nfsLeaseMs: 10_000,
  /** NFS: how long a silent client keeps its opens and locks, by default. */
  nfsStateMs: 90_000,
  /** NFS: how long a blocking lock waits in the queue. Linux polls after that, and holds up the first locks of its user meanwhile. */
  nfsLockWaitMs: 1_000,
  /** NFS: blocking locks of a client that have left the queue, and for which it is called back. */
  nfsLockWaitersMax: 256,
  /** NFS: delegations of a client, and of the cluster. Beyond them none is granted. */
  nfsDelegationsPerClientMax: 4_096,
  nfsDelegationsMax: 65_536,
  /** NFS: a file is delegated to a client that opens it again within this time. */
  nfsReopenMs: 20_000,
  /** NFS: a delegation is recalled at this age, so that a change made directly on the storage shows. */
  nfsDelegationMs: 45_000,
  /** NFS: a read delegation is revoked this long after its recall. */
  nfsRecallMs: 15_000,
  /** NFS: a node does not delegate a file for this long after a conflict. */
  nfsContendedMs: 30_000,
  /** NFS: how long a request waits for the return of a delegation, before it gets NFS4ERR_DELAY. */
  nfsRecallWaitMs: 300,
  /** NFS: a back channel that leaves a callback unanswered for this long is down. */
  nfsCallbackMs: 5_000,
  /** NFS: files whose path a node remembers. */
  nfsPathsMax: 200_000,
  /** NFS: entries of a directory that can be listed. */
  nfsListedNamesMax: 1_000_000,
  /** NFS: entries of all listings that a node keeps, and how long it keeps one that no client uses. */
  nfsKeptNamesMax: 2_000_000,
  nfsListingIdleMs: 30_000,
  /** NFS: directories of a share that a node reads at a time for one account. */
  nfsListingsReadMax: 8,
  /** Entries in one page of a listing. */
  pageMax: 1_000,
  /** The same with names alone: so many of the longest fit into a message. */
  namesPageMax: 15_000,
  /** Directories of one share that a node knows to be in its index. Beyond, it reads their entries again. */
  indexedDirectoriesKeptMax: 100_000,
  /** WebDAV: connections of a node. */
  davConnectionsMax: 4_096,
  /** WebDAV: a request's body of XML, its elements, and how deep they stand in each other. */
  xmlBytesMax: 256 * 1024,
  xmlElementsMax: 10_000,
  xmlDepthMax: 64,
  /** WebDAV: what clients may keep beside one file, and the owner of a lock in their words. */
  davPropertiesBytesMax: 64 * 1024,
  davOwnerBytesMax: 8 * 1024,
  /** The users file: some 30,000 people. */
  usersFileBytesMax: 8 * 1024 * 1024,
  /** Users in the cluster, and the tokens of each. */
  usersMax: 30_000,
  tokensPerUserMax: 100,
  /** Local groups of one user. */
  groupsPerUserMax: 128,
  /** Users in one call of an import: with all their tokens they fit one log entry. */
  usersPerImportMax: 64,
  /** What a session keeps of its login: a user's name and a MAC. */
  loginBytesMax: 512,
} as const;
