/** Who may use what. The servers look each request up here, and reject what has no row. docs/reference/access.md explains the rows. */
import { access } from "../wire/access.js";
import { v1 } from "../wire/index.js";
import { LeaseBit } from "../wire/lease-state.js";

/**
 * - anybody: needs no login.
 * - client: has a certificate of the cluster's CA, or has logged in.
 * - reader, writer: of the share that the request is about.
 * - operator: named in `tls.operators`, or a member; at the console, named in `console.operators`.
 * - member: a node of the cluster.
 * - peer: a member, or named in `cluster.members`, since a node that joins has no state yet.
 * - nobody: the cluster does it by itself, or an RPC of Admin does.
 */
export type Who = "anybody" | "client" | "reader" | "writer" | "operator" | "member" | "peer" | "nobody";

type Rows<Name extends string = string> = Readonly<Record<Name, Who>>;
type BodyOf<Message extends { body?: string | undefined }> = NonNullable<Message["body"]>;

/** The row of a name that came from outside. */
export function whoMay(rows: Rows | undefined, name: string): Who {
  return rows !== undefined && Object.hasOwn(rows, name) ? (rows[name] as Who) : "nobody";
}

/** By service and method. What a client is shown is narrowed by `views.ts`. */
export const RPCS: Readonly<Record<string, Rows>> = {
  "holdfast.v1.Peer": { Link: "peer", InstallSnapshot: "peer" },
  // Then by COMMANDS and QUERIES, and only in the name of the caller's certificate.
  "holdfast.v1.Coordinator": {
    Stream: "client",
    Execute: "client",
    Query: "client",
    RegisterNode: "client",
    ClaimKey: "client",
    StoreKey: "client",
    ReleaseKey: "client",
    HandOverKey: "client",
    GetKey: "client",
    BeginEffect: "client",
    FinishEffect: "client",
    Heartbeat: "client",
    ReportEnd: "client",
    Watch: "client",
  },
  "holdfast.v1.Witness": { Register: "client" },
  // Then by FILE_REQUESTS.
  "holdfast.v1.FileService": {
    Session: "client",
    OpenSession: "client",
    ResumeSession: "client",
    CloseSession: "client",
    Call: "client",
    Open: "client",
    Reconnect: "client",
    Close: "client",
    Read: "client",
    Write: "client",
    Lock: "client",
    Stat: "client",
    List: "client",
    Rename: "client",
    Remove: "client",
    MakeDirectory: "client",
  },
  "holdfast.v1.Locks": {
    Acquire: "client",
    Renew: "client",
    Release: "client",
    Observe: "client",
    Stream: "client",
  },
  // Then as the commands of Coordinator that its requests stand for.
  "holdfast.v1.Keys": { Serve: "client" },
  "holdfast.v1.Admin": {
    GetStatus: "client",
    ListNodes: "client",
    ListSessions: "client",
    ListHandles: "client",
    ListLocks: "client",
    GetLock: "client",
    ListWaits: "client",
    ListKeys: "client",
    FindLocksAndKeys: "client",
    ListEvents: "client",
    ListFailovers: "client",
    ListOperations: "client",
    ListMembers: "client",
    PlanTransfer: "client",
    Explain: "client",
    ListSpace: "client",
    Transfer: "operator",
    RecallLock: "operator",
    ResumeGrants: "operator",
    CancelOperation: "operator",
    ScheduleNode: "operator",
    RemoveServer: "operator",
    RemoveKeys: "operator",
    DropIntents: "operator",
    MoveLeader: "operator",
    MoveAddresses: "operator",
    ChangeMembers: "operator",
    CloseHandle: "operator",
    PauseTakeovers: "operator",
    SaveSnapshot: "operator",
    ListUsers: "operator",
    LookUpIds: "operator",
    ChangeUser: "operator",
    ImportUsers: "operator",
    ListShares: "operator",
    ChangeShare: "operator",
    ReadAudit: "operator",
    ListDirectories: "operator",
    CreateDirectory: "operator",
    LookUpOwners: "operator",
  },
  "grpc.health.v1.Health": { Check: "client", Watch: "client", List: "client" },
  "grpc.reflection.v1.ServerReflection": { ServerReflectionInfo: "client" },
  "grpc.reflection.v1alpha.ServerReflection": { ServerReflectionInfo: "client" },
};

/** Log commands sent to the Coordinator service. A client's are those of a foreign file server. */
export const COMMANDS: Rows = {
  batch: "client",
  registerNode: "client",
  nodeDown: "client",
  claimKey: "client",
  storeKey: "client",
  updateKey: "client",
  releaseKey: "client",
  handOverKey: "client",
  reportUnresolved: "client",
  beginEffect: "client",
  finishEffect: "client",

  openSession: "member",
  connectSession: "member",
  disconnectSession: "member",
  closeSession: "member",
  takeoverDone: "member",
  noteConnection: "member",
  setClientRecord: "member",
  openHandle: "member",
  reconnectHandle: "member",
  closeHandle: "member",
  useHandle: "member",
  downgradeHandle: "member",
  setDisposition: "member",
  lock: "member",
  lockPrepared: "member",
  cancelPending: "member",
  rejectCall: "member",
  ackLease: "member",
  noteRecalls: "member",
  breakLeases: "member",
  setBlob: "member",
  requestDelegation: "member",
  useDelegation: "member",
  returnDelegation: "member",
  freezeSession: "member",
  moveSession: "member",
  notePauses: "member",

  initCluster: "nobody",
  scheduleNode: "nobody",
  removeNode: "nobody",
  advanceTime: "nobody",
  setMember: "nobody",
  defineShare: "nobody",
  continueTakeover: "nobody",
  raiseLevel: "nobody",
  beginAnew: "nobody",
  pauseTakeovers: "nobody",
  resumeGrants: "nobody",
  noteGroup: "nobody",
  moveVirtualIps: "nobody",
  revokeNodeLease: "nobody",
  reinstateNodeLease: "nobody",
  expireSession: "nobody",
  expireHandle: "nobody",
  expireBreak: "nobody",
  expireKey: "nobody",
  expireEntry: "nobody",
  recallKeys: "nobody",
  moveKeys: "nobody",
  dropIntents: "nobody",
  removeKeys: "nobody",
  forceClose: "nobody",
  beginOperation: "nobody",
  endOperation: "nobody",
  noteFailover: "nobody",
  setUser: "nobody",
  acquireLock: "nobody",
  releaseLock: "nobody",
  leaveLockQueue: "nobody",
  expireLockClaim: "nobody",
  forgetLockHolders: "nobody",
  moveLockSessions: "nobody",
  endLockProcess: "nobody",
  recallLock: "nobody",
};

export const QUERIES: Rows<BodyOf<v1.StateQuery>> = {
  key: "client",
  keys: "client",
  nodes: "client",
  owned: "client",
  cluster: "client",
  effects: "client",
  operation: "client",
  sessionId: "operator",
  handleId: "operator",
  file: "operator",
  slot: "member",
  handlesAwaiting: "member",
  nameChangesBy: "member",
  preview: "member",
  reclaim: "member",
  changedBy: "member",
  fileOf: "member",
  posixHandle: "member",
  lock: "member",
};

/** Calls of the file node, from every protocol. A client's concern its own session alone. */
export const FILE_REQUESTS: Rows<BodyOf<v1.FileRequest>> = {
  write: "writer",
  read: "reader",
  // Then by OPEN_FIELDS.
  open: "reader",
  close: "client",
  // An exclusive one is for writers: it stops reads.
  lock: "reader",
  posixLock: "reader",
  testLock: "reader",
  downgrade: "reader",
  stat: "reader",
  list: "reader",
  fetch: "reader",
  space: "reader",
  // For a handle that may write: writers.
  reconnect: "reader",
  setInfo: "writer",
  rename: "writer",
  remove: "writer",
  makeDirectory: "writer",
  link: "writer",
  flush: "writer",
  zero: "writer",
  ranges: "reader",
  setHandle: "reader",
  stage: "writer",
  put: "writer",
  setAttributes: "writer",
  symlink: "writer",
  mknod: "writer",
  allocate: "writer",
  locate: "reader",
  // By name; by request id it names no share.
  resolve: "writer",
  attach: "client",
  ackLease: "client",
  cancel: "client",
  ping: "client",
  handleState: "client",
  setClientRecord: "client",
  lookup: "client",
  pauseReport: "client",
  closeSession: "client",
  acquireNamedLock: "client",
  releaseNamedLock: "client",
  renewNamedLocks: "client",
  observeNamedLock: "client",
};

/** What a call on an open handle needs, besides its row in FILE_REQUESTS. */
export interface HandleRow {
  /** A change is stopped by an old channel sequence and in a snapshot. */
  readonly is: "query" | "lock" | "change";
  /** One of these bits was granted to the handle. */
  readonly granted?: number;
  /** Its user may write the file: the handle shows it, or else the ACL says so now. */
  readonly byWriter?: true;
  /** For errors, in front of the path. */
  readonly verb: string;
}

export const WRITES_DATA = access.writeData | access.appendData;
const DATA = access.readData | WRITES_DATA;

export const HANDLE_CALLS = {
  stat: { is: "query", verb: "query" },
  listStreams: { is: "query", verb: "list the streams of" },
  flush: { is: "query", verb: "flush" },
  // It leaves the file alone, so it also works in a snapshot.
  setHandle: { is: "query", verb: "change the handle of" },
  read: { is: "query", granted: access.readData | access.execute, verb: "read" },
  copy: { is: "query", granted: access.readData, verb: "copy" },
  list: { is: "query", granted: access.readData, verb: "list" },
  ranges: { is: "query", granted: access.readData, verb: "query the allocated ranges of" },
  readAcl: { is: "query", granted: access.readControl, verb: "read the ACL of" },
  readAuditList: { is: "query", granted: access.systemSecurity, verb: "read the audit list of" },
  unlock: { is: "lock", verb: "unlock" },
  lockShared: { is: "lock", granted: DATA, verb: "lock" },
  // Windows programs take it on handles for reading. It stops the reads of others.
  lockExclusive: { is: "lock", granted: DATA, byWriter: true, verb: "lock" },
  write: { is: "change", granted: access.writeData, verb: "write" },
  append: { is: "change", granted: WRITES_DATA, verb: "append to" },
  zero: { is: "change", granted: access.writeData, verb: "zero a range of" },
  put: { is: "change", granted: access.writeData, verb: "put" },
  setEndOfFile: { is: "change", granted: access.writeData, verb: "set the end of" },
  allocate: { is: "change", granted: access.writeData, verb: "reserve space for" },
  setSparse: {
    is: "change",
    granted: WRITES_DATA | access.writeAttributes,
    verb: "set the sparse attribute of",
  },
  setAttributes: { is: "change", granted: access.writeAttributes, verb: "set attributes of" },
  // Then by the next three, for the parts that it has.
  setSecurity: { is: "change", verb: "change the descriptor of" },
  setDacl: { is: "change", granted: access.writeDac, verb: "change the ACL of" },
  setOwner: { is: "change", granted: access.writeOwner, verb: "change the owner of" },
  setAuditList: { is: "change", granted: access.systemSecurity, verb: "change the audit list of" },
  setDeletePending: { is: "change", granted: access.delete, verb: "delete" },
  rename: { is: "change", granted: access.delete, verb: "rename" },
  // Linux links through a handle for attributes alone.
  link: { is: "change", byWriter: true, verb: "link" },
} as const satisfies Readonly<Record<string, HandleRow>>;

export type HandleCall = keyof typeof HANDLE_CALLS;

/** A field whose values a reader may not all use: the open is rejected, or goes on with less. */
export type OpenRow =
  | "reader"
  | { readonly forWriters: (open: v1.IOpenRequest) => boolean }
  | { readonly forReaders: (open: v1.IOpenRequest) => v1.IOpenRequest };

/** Access bits by which something may be changed. */
const CHANGING =
  access.writeData |
  access.appendData |
  access.writeEa |
  access.writeAttributes |
  access.delete |
  access.writeDac |
  access.writeOwner |
  access.genericWrite |
  access.genericAll;

export const OPEN_FIELDS: Readonly<Record<Exclude<keyof v1.IOpenRequest, `$${string}`>, OpenRow>> = {
  context: "reader",
  share: "reader",
  path: "reader",
  ignoreCase: "reader",
  wantDirectory: "reader",
  wantFile: "reader",
  inPassing: "reader",
  kind: "reader",
  timeoutMs: "reader",
  // The state holds these three to the principal, and rejects an id that was used.
  createGuid: "reader",
  closeMyOrphans: "reader",
  handleId: "reader",
  openOwner: "reader",
  nfsDelegationId: "reader",
  claimedDelegation: "reader",
  // A WebDAV lock is a blob on a handle that may write.
  blob: "reader",
  // These act only where the open creates, overwrites or writes.
  fileAttributes: "reader",
  descriptor: "reader",
  posix: "reader",
  allocation: "reader",
  sparesMarked: "reader",
  putsOnly: "reader",
  locksOnly: "reader",
  // The first one decides for the whole cluster where named locks live.
  namedLock: { forWriters: ({ namedLock }) => namedLock === true },
  mode: "reader",
  desiredAccess: {
    forWriters: ({ desiredAccess }) => ((desiredAccess ?? 0) & CHANGING) !== 0,
    forReaders: ({ desiredAccess }) => ({ desiredAccess: withoutMaximum(desiredAccess ?? 0) }),
  },
  // OPEN_IF is for writers once the file is found missing.
  disposition: {
    forWriters: ({ disposition }) =>
      disposition !== v1.Disposition.OPEN && disposition !== v1.Disposition.OPEN_IF,
  },
  deleteOnClose: { forWriters: ({ deleteOnClose }) => deleteOnClose === true },
  // Reading may need a file that stays as it is, but never that others do not read it.
  shareMode: { forReaders: ({ shareMode }) => ({ shareMode: { ...shareMode, read: true } }) },
  // Every other open would wait for a client that caches writes.
  lease: { forReaders: ({ lease }) => ({ lease: lease ? withoutWriteCaching(lease) : null }) },
  // It closes the handles of other clients.
  appInstance: { forReaders: () => ({ appInstance: null }) },
  // Others wait for its node at most, never for the client.
  unrecorded: "reader",
};

function withoutMaximum(asked: number): number {
  if ((asked & access.maximumAllowed) === 0) return asked;
  return ((asked & ~access.maximumAllowed) | access.genericRead | access.genericExecute) >>> 0;
}

/** No oplock caches handles without writes. */
function withoutWriteCaching(lease: v1.ILeaseRequest): v1.ILeaseRequest {
  const kept = lease.oplock ? LeaseBit.read : ~LeaseBit.write;
  return { ...lease, state: (lease.state ?? 0) & kept };
}

/** Then by FILE_REQUESTS. The share is that of the tree; every user is a writer of IPC$. */
export const SMB_COMMANDS: Rows = {
  NEGOTIATE: "anybody",
  SESSION_SETUP: "anybody",
  ECHO: "anybody",
  LOGOFF: "client",
  // Of a share: readers.
  TREE_CONNECT: "client",
  TREE_DISCONNECT: "client",
  CLOSE: "client",
  CANCEL: "client",
  OPLOCK_BREAK: "client",
  CREATE: "reader",
  READ: "reader",
  LOCK: "reader",
  IOCTL: "reader",
  QUERY_DIRECTORY: "reader",
  CHANGE_NOTIFY: "reader",
  QUERY_INFO: "reader",
  SET_INFO: "reader",
  WRITE: "writer",
  FLUSH: "writer",
};

/**
 * Then by FILE_REQUESTS. Only networks that a share is exported to are served. The share is that of the current filehandle; every
 * client is a reader of the root that lists the shares.
 */
export const NFS_OPERATIONS: Rows = {
  EXCHANGE_ID: "client",
  CREATE_SESSION: "client",
  BACKCHANNEL_CTL: "client",
  BIND_CONN_TO_SESSION: "client",
  DESTROY_SESSION: "client",
  DESTROY_CLIENTID: "client",
  SEQUENCE: "client",
  RECLAIM_COMPLETE: "client",
  TEST_STATEID: "client",
  FREE_STATEID: "client",
  DELEGRETURN: "client",
  PUTROOTFH: "client",
  PUTPUBFH: "client",
  PUTFH: "client",
  GETFH: "client",
  SAVEFH: "client",
  RESTOREFH: "client",
  SECINFO_NO_NAME: "client",
  CLOSE: "client",
  SECINFO: "reader",
  LOOKUP: "reader",
  LOOKUPP: "reader",
  ACCESS: "reader",
  GETATTR: "reader",
  VERIFY: "reader",
  NVERIFY: "reader",
  READDIR: "reader",
  READLINK: "reader",
  OPEN: "reader",
  OPEN_DOWNGRADE: "reader",
  READ: "reader",
  LOCK: "reader",
  LOCKT: "reader",
  LOCKU: "reader",
  SEEK: "reader",
  WRITE: "writer",
  COMMIT: "writer",
  ALLOCATE: "writer",
  DEALLOCATE: "writer",
  SETATTR: "writer",
  CREATE: "writer",
  LINK: "writer",
  REMOVE: "writer",
  RENAME: "writer",
};

/** The share is that of the URL. The destination of a COPY or MOVE is for writers. */
export const WEBDAV_METHODS: Rows = {
  OPTIONS: "anybody",
  GET: "reader",
  HEAD: "reader",
  PROPFIND: "reader",
  COPY: "reader",
  PUT: "writer",
  DELETE: "writer",
  MKCOL: "writer",
  MOVE: "writer",
  PROPPATCH: "writer",
  LOCK: "writer",
  UNLOCK: "writer",
};

/** What an operator shows at the console: a password, the pass of a page, or the pass for one file. */
export type Credential = "password" | "page" | "file";

const OF_PAGES: readonly Credential[] = ["password", "page"];

/** All are for operators, with one of these credentials. Files are used in the operator's name: then by FILE_REQUESTS. */
export const CONSOLE_ROUTES = {
  "GET /": ["password"],
  "GET /pass": ["password"],
  "GET /download-pass": OF_PAGES,
  "GET /live": OF_PAGES,
  "GET /open-files": OF_PAGES,
  "GET /locks-and-keys": OF_PAGES,
  "GET /folder": OF_PAGES,
  "GET /acl": OF_PAGES,
  "GET /versions": OF_PAGES,
  "GET /file": ["password", "file"],
  "PUT /file": OF_PAGES,
  "DELETE /file": OF_PAGES,
  "POST /folder": OF_PAGES,
  "POST /rename": OF_PAGES,
  "POST /plan": OF_PAGES,
  "POST /change": OF_PAGES,
  "GET /users": OF_PAGES,
  // Not for a pass: it could set a password, which outlasts it.
  "POST /user": ["password"],
  "GET /shares": OF_PAGES,
  "GET /share-removal": OF_PAGES,
  "GET /directories": OF_PAGES,
  "GET /space": OF_PAGES,
  // Nor this: it could open a share to others.
  "POST /share": ["password"],
  // Nor these, which have an operator's rights to all files.
  "POST /owned-directory": ["password"],
  "POST /permissions": ["password"],
  "POST /restore": ["password"],
  "GET /audit": OF_PAGES,
} as const satisfies Readonly<Record<string, readonly Credential[]>>;
