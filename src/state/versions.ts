/**
 * The cluster version that each feature needs. Whatever makes a log entry do something that older programs do not know (a new
 * command, a new field, another effect) is a feature, and waits until every member can apply it. Version 1 is all that has no
 * line here. A release adds one version; docs/operating/upgrades.md says what each brings to users.
 *
 * Only the state asks for the features up to `OLDEST_LEVEL`, because older logs replay.
 */
const FEATURES = {
  puts: 2,
  oplocks: 2,
  /** Commands carry the path as the client spelled it. */
  askedPaths: 2,
  reconnectById: 2,
  /** A client reclaims a handle that is still connected at another node. */
  reconnectElsewhere: 2,
  chosenSessionIds: 2,
  previousSessionOfPrincipal: 2,
  unarySessions: 2,
  /** A parked call whose caller has gone may be sent again. */
  abandonedCalls: 2,
  /** An open for attributes alone breaks no lease, and an upgrade comes whole or not at all. */
  exactLeaseGrants: 2,
  nonDurableLockSequences: 2,
  /** Nothing is renamed into a directory that is open with delete access. */
  targetDirectoryCheck: 2,
  deletePendingEvents: 2,
  measuredPauses: 2,
  pausedTakeovers: 2,
  replicatedShareSettings: 2,
  stateComparison: 2,
  eventDates: 2,

  directoryHolds: 3,

  users: 4,
  /** A session ends when its password or token is revoked. */
  sessionLogins: 4,
  /** A cordoned node takes the sessions of clients that know one address. */
  oneAddressSessions: 4,
  orphanedHandles: 4,
  /** Name changes keep their client, which tells a replay without a request id. */
  replaysByName: 4,
  /** A size that was seen before a lease holder flushed is out of date. */
  flushedSizes: 4,
  /** An effect waits for the delete that closing a handle in its way has caused. */
  removalFirst: 4,
  /** A delete on close asks other clients to close the handles that they cache. */
  deleteBreaksHandles: 4,
  batchedCloses: 4,
  lockLimits: 4,
  persistentPutHandles: 4,
  inheritedPauses: 4,
  fileIdsByNumber: 4,
  recordedFences: 4,

  /** Also sole handles. */
  earlyResponses: 5,
  /** A create or mkdir works at its final name. */
  createsInPlace: 5,
  /** Directory leases follow MS-FSA. */
  fsaDirectoryLeases: 5,
  acls: 5,
  /** Also snapshots. */
  streams: 5,
  sparseFiles: 5,
  userSids: 5,
  shareDefinitions: 5,

  delegations: 6,

  /** Each byte-range lock is a record of its own, and results and events list none. */
  lockRecords: 7,

  unloggedWriteTimes: 8,

  furtherHandles: 9,

  /** A node keeps its temporary names in a directory of its own, where the next owner of an effect finds them. */
  nodeDirectories: 10,
  /** A share definition may have `networks`, `encrypt`, `hidden`, `acceptOverlap`, `offlineFiles` and `nfs`. */
  shareExposure: 10,
  /** A name that a client found absent, ignoring case, is out of date once a case variant of it changes. */
  caseVariants: 10,
  /** A file that other handles have open stays the same file when it is superseded. */
  supersedeInPlace: 10,
  /** A handle records its mode. An open one can get another, and become resilient. */
  handleChanges: 10,
  /** A handle with append access alone may write at an offset, so its node takes part in write barriers. */
  appendWriters: 10,
  /** Handles with ACCESS_SYSTEM_SECURITY, and changes of a SACL. */
  auditLists: 10,
  delegatedReclaims: 10,
  /** Sessions with advisory locks, and with names that go while their files are open. */
  posix: 10,

  /** No name is added to a directory that is delete pending. */
  deletePendingParents: 11,
  /** The outcome of a file system operation that failed keeps its errno. */
  errnoOutcomes: 11,
  /** A session records the address from which it was opened. */
  clientAddresses: 11,
  /** An NFS export in a share definition may have `readOnly`. */
  readOnlyExports: 11,
  /** A share may have `modes`. Its NFS exports may lack `as`, and have `squash`, `anonUid`, `anonGid` and `secure`. */
  modes: 11,
  /** A user may have a uid and a gid, and a group a gid. */
  userIds: 11,
  /** A share's definition can be dropped, and says which of its fields operators have set. */
  shareResets: 11,
  /** A directory is not renamed if an open file below it would get a path beyond the limits. */
  openPathLimits: 11,
  /** A member that replaces a voter awaits its vote. */
  memberReplacement: 11,
  /** The cluster records where each of several virtual IPs belongs. */
  virtualIpPlan: 11,
  /** A POSIX session keeps a record for its protocol, and has slots for several sessions of NFS. */
  clientRecords: 11,
  /** A POSIX session makes FIFOs and sockets, and its symbolic links get an owner. */
  specialFiles: 11,
  /** A POSIX session may set a creation time. */
  posixCreationTimes: 11,
  /** The outcome of a POSIX session's mkdir or symlink describes what it has made. */
  describedOutcomes: 11,
  /** A lock that was parked is granted only after its own node has drained conflicting I/O too. */
  parkedLockDrains: 11,

  /** A share definition may have `newFileMode`. */
  newFileModes: 12,
  /** Entries revoke a node lease, and clear the revocations that no majority shares. */
  leaseEpochs: 12,
  /** NFS delegations, and client records that have room for a back channel. */
  nfsDelegations: 12,
  /** Members report their links and disks to each other. */
  peerReports: 12,
  /** A client reclaims a persistent handle that its former session at the same node still has. */
  reconnectAtSameNode: 12,
  /** Nodes mark a tree that has modes or ACLs, and keep the owner of a link, FIFO or socket beside it. */
  portableTrees: 12,
  /** A POSIX session reads the storage's snapshots. */
  posixSnapshots: 12,
  /** A handle records the uid for which an NFS client has opened it. */
  handleUids: 12,
  /** Any handle that shares deletion follows its file through a POSIX session's rename or removal. */
  sharedDeletion: 12,
  /** A parked append, truncation or overwrite raises its write barrier at its own node too. */
  parkedBarrierDrains: 12,
  /** The state checks an append against locks, and a lock waits for an effect in its range. */
  locksOrderEffects: 12,
  /** A lease is granted behind a write barrier. */
  leaseBarriers: 12,
  /** The open of a POSIX session closes none that its client has connected to since it asked. */
  lateSessionOpens: 12,

  /**
   * Commands on resume keys have sequence numbers, and a name's epoch never repeats. Keys change hands in slices, also by an
   * operator's transfer. A foreign file server chooses its lease, and members forward its heartbeats.
   */
  orderedKeys: 13,
  /** Handles for locks alone, the record of where named locks live, and the sessions of the Locks service. */
  namedLocks: 13,
  /** A disconnect is dated from the last request of a client that holds a lock. */
  silentClients: 13,
  /** A file remembers its greatest fencing token. */
  fileTokens: 13,
  /** NFS delegations are for reading, and belong to a file. Their holder's open for writing recalls them, and a recall is timed. */
  nfsRecalls: 13,
  /** A resume that its client has given up is rejected, and a late open has an error code of its own. */
  lateAttaches: 13,
  /** A put gives a restored file its owner, mode and times. */
  restoringPuts: 13,
  /** A forced operation revokes no lease of an owner that has released meanwhile, and records those that it does revoke. */
  revokedOwners: 13,
  /** A pending delete keeps its client when it is handed to another handle. */
  deleters: 13,
  /** A cancel uses up the request id of a call that was set back. */
  usedUpIds: 13,
  /** An append looks at the end of its file again after a truncation, an overwrite or a put. */
  resizedFiles: 13,

  /** A named lock is a record of the state, and has no file. */
  locksByName: 14,
  /** An operation counts the handles that it closes, and the record of a drain that moves nothing names its node. */
  operationDetails: 14,
  /** The log stores the rejection of a call as its response. */
  storedRejections: 14,
  /** Times and the read-only attribute change in one step, also by path. */
  attributesByPath: 14,
  /** A rename by path of a file that is delete pending gets the error of an open. */
  renamesAsOpens: 14,
  /** An open for a rename or a delete recalls an NFS delegation, and only the rename or the delete waits for its return. */
  jointRecalls: 14,
  /** A resume key stays in its group and with its living owner, and can expire. */
  keyLifetimes: 14,
  /** The record of a foreign file server names its certificate, which several servers may share. */
  sharedCertificates: 14,
  /** A member's node registers with its lease, which every coordinator then promises, whatever its own setting. */
  registeredLeases: 14,

  /** A resume key may stand for one request, or expire unless something is stored under it. A draining server can insist on a claim. */
  passingKeys: 15,
  /** The owner of a resume key hands it over unasked: to balance the load, or because it leaves. */
  offeredKeys: 15,
  /** A resume key has entries and an alarm. A program that only calls the keys' objects inherits no keys. */
  keyEntries: 15,
  /** An operator's removal of a key, or close of a named lock, waits for the holder unless it says `now`. */
  groundsToPassOn: 15,
  /** A cluster that has lost history ends all holdings, and grants nothing until they have run out. */
  grantWaits: 15,
  /** The fencing tokens of a new cluster begin at the date. */
  datedTokens: 15,
  /** The state records the groups that it has seen, and each owns the names below its own. */
  groupNames: 15,
  /** The share in which named locks were files at cluster version 13 has no locks of its own: they are the plain ones. */
  formerLockShare: 15,
  /** The removal of a user also changes the shares that name the user, and leaves a record of the name. */
  removedUsers: 15,
  /** A loss of the quorum has a record in the history, and a record keeps its date when a new leader sets the time. */
  outages: 15,
  /** The claim to a named lock keeps its session's client name. */
  claimNames: 15,
} as const;

export type Feature = keyof typeof FEATURES;

/** The newest cluster version that this program can apply. */
export const NEWEST_LEVEL: number = Math.max(...Object.values(FEATURES));

/** A cluster, or a member's program. */
interface Versioned {
  readonly level?: number | null;
}

/** One that names no version is from before there were any. */
export function clusterVersionOf({ level }: Versioned): number {
  return level || 1;
}

export function supports(cluster: Versioned, feature: Feature): boolean {
  return clusterVersionOf(cluster) >= FEATURES[feature];
}
