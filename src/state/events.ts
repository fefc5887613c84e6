/**
 * Kinds of event. `node` is the addressee: a name below means "the node in brackets", otherwise all watchers.
 * Operators, witnesses and file nodes rely on these strings; they are never changed in meaning.
 */
export const EventKind = {
  /** A cluster was initialised, or a share or member defined. */
  cluster: "cluster",
  share: "share",
  member: "member",
  /** A user was made, changed or removed. It has a text alone. */
  user: "user",
  /** A virtual IP is planned for another node. It has a text alone. */
  virtualIp: "virtual-ip",
  /** A file node registered (`node_record`). */
  nodeUp: "node-up",
  /** An incarnation of a file node was declared down; its sessions have moved (`node_record`). */
  nodeDown: "node-down",
  /** Cordoned, draining or neither, as the record says. */
  nodeCordoned: "node-cordoned",
  /** The log has revoked or reinstated the lease of a file node (`node_record`). */
  nodeLease: "node-lease",
  nodeLeft: "node-left",
  sessionOpened: "session-opened",
  sessionConnected: "session-connected",
  sessionDisconnected: "session-disconnected",
  /** A session has a new owner and epoch: for the new one to load it, for the old one to let go, for witnesses to tell. */
  sessionMoved: "session-moved",
  /** Its new owner has resolved what it inherited. */
  sessionReady: "session-ready",
  sessionClosed: "session-closed",
  sessionExpired: "session-expired",
  /** Another session of the same client will take its place as soon as nothing of it runs any more: [owner], who says so. */
  sessionEnding: "session-ending",
  /** Another session of the same client took its place. */
  sessionReplaced: "session-replaced",
  /** Frozen for a transfer, or thawed: [owner]. */
  sessionFrozen: "session-frozen",
  handleOpened: "handle-opened",
  handleResumed: "handle-resumed",
  /** An operator wants it closed: [owner], who ends what runs on it first and gives the event's text as the reason. */
  handleClosing: "handle-closing",
  /** A call depends on a sole handle: [owner], who commits what it has deferred and releases it. */
  handleRecalled: "handle-recalled",
  /** Closed by its client. */
  handleClosed: "handle-closed",
  /** Closed by an operator, an application takeover, a broken promise of a durable handle: [owner], who tells the client. */
  handleForcedClosed: "handle-forced-closed",
  handleExpired: "handle-expired",
  /** Its file was renamed: [owner], which reaches the file by its path. */
  handleRenamed: "handle-renamed",
  /** A POSIX handle has another access or share mode. */
  handleChanged: "handle-changed",
  /** A directory goes with its last handle: for those who have it open only to watch it. */
  folderGoes: "folder-goes",
  /** A handle left its session to move alone: [the session's owner]; the record names the session that it is in now. */
  handleMoved: "handle-moved",
  /** A parked call has its response: [owner of the session]. */
  pendingDone: "pending-done",
  /** A lease holder must be told: [owner of its session]. */
  leaseBreak: "lease-break",
  /** An effect must be performed or resolved: [its owner]. */
  effectNeeded: "effect-needed",
  effectFinished: "effect-finished",
  /** A file's times were set without an effect (`effect`, which has no id). */
  fileModified: "file-modified",
  /** A call depends on a delegated directory: [owner], who commits what it has deferred and returns it. */
  delegationRecalled: "delegation-recalled",
  /** A file was created or modified under a delegation (`effect`, which has no id). */
  delegationUsed: "delegation-used",
  /** A delegation has ended with its owner, which may have changed files that no event tells of. */
  delegationLost: "delegation-lost",
  /** Byte-range locks of a file changed: [each other node that has it open]. See legacy/lock-lists.ts. */
  fileLocks: "file-locks",
  /** A lock is about to be granted elsewhere: [each other node that has the file open]. */
  lockPrepare: "lock-prepare",
  /** A waiter has got a named lock, or lost its place (`handle_id`): [the node where it has asked]. */
  lockWaitEnded: "lock-wait-ended",
  /** An operator has asked the holder of a named lock to release it, or has ended its renewals (`handle`). */
  lockRecalled: "lock-recalled",
  /** A named lock has ended at its timeout, or with its holder's process (`handle`). */
  lockExpired: "lock-expired",
  /** An operator, or the next run of its program, has ended a claim to a named lock (`handle`). */
  lockClosed: "lock-closed",
  keyClaimed: "key-claimed",
  /** A resume key has a new owner: [new owner], and [former owner] if that is still up. */
  keyMoved: "key-moved",
  /** A transfer or a peer's claim asks for a resume key: [owner], who finishes what it does under the key and hands it over. */
  keyRecalled: "key-recalled",
  keyReleased: "key-released",
  /** An operator has deleted a resume key. Its owner ends what it does under the key. */
  keyRemoved: "key-removed",
  keyExpired: "key-expired",
  /** An operator has given up an unfinished effect of a resume key. */
  keyIntentDropped: "key-intent-dropped",
  failover: "failover",
  operationBegun: "operation-begun",
  operationMoved: "operation-moved",
  operationEnded: "operation-ended",
} as const;

/** One of the kinds. */
export type EventKind = (typeof EventKind)[keyof typeof EventKind];
