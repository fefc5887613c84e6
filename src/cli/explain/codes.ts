import { ErrorCode } from "../../wire/errors.js";

/** What one error code is about. */
export interface CodeText {
  /** What has happened. */
  readonly means: string;
  /** What the caller should do. */
  readonly caller: string;
  /** The next command or step. */
  readonly next: string;
}

/** Every code of the contract: one that is missing here does not compile. */
export const CODES: Readonly<Record<keyof typeof ErrorCode, CodeText>> = {
  ERROR_CODE_UNSPECIFIED: {
    means: "No code was given; a well-behaved node never sends this.",
    caller: "Treat it like INTERNAL.",
    next: "holdfast status; look at the node's log",
  },
  INVALID_ARGUMENT: {
    means: "A field of the call is missing, malformed or out of range; the message names it and its value.",
    caller: "Fix the call; retrying it unchanged fails again.",
    next: "holdfast --help, or the message's own advice",
  },
  LIMIT_EXCEEDED: {
    means: "The call would exceed a limit (size, number of sessions, handles, locks, nodes).",
    caller: "Request less, or close what is no longer needed.",
    next: "holdfast nodes shows how much is in use",
  },
  UNSUPPORTED_VERSION: {
    means: "The two sides have no protocol version in common.",
    caller: "Upgrade the older side.",
    next: "holdfast status -o wide compares versions",
  },
  WRONG_CLUSTER: {
    means: "The call or peer belongs to a cluster with another id.",
    caller: "Use this cluster's endpoints; never move data directories between clusters.",
    next: "holdfast status -o json shows the cluster's id",
  },
  UNAUTHENTICATED: {
    means: "The caller presented no certificate, or one that the node does not trust.",
    caller: "Present a certificate signed by the cluster's CA.",
    next: "compare the certificates with tls in the node's configuration",
  },
  PERMISSION_DENIED: {
    means: "The caller is authenticated but not permitted to do this.",
    caller:
      "Call as the right principal; to change the cluster, use an operator's certificate (tls.operators).",
    next: "holdfast sessions -o wide shows principals; --tls-cert and --tls-key give a certificate",
  },
  REQUEST_MISMATCH: {
    means: "A request id was reused with different arguments.",
    caller: "A bug in the caller: every new call takes a new sequence number or operation id.",
    next: "holdfast ops show ID, where it is an operation's id",
  },
  SEQUENCE_MISORDERED: {
    means: "A call's sequence number is older than the last one of its slot.",
    caller: "Its response is no longer kept. Read the state to learn its outcome; do not retry it blindly.",
    next: "holdfast sessions --session ID",
  },
  PRECONDITION_FAILED: {
    means: "A precondition failed (owner, epoch, plan, membership); nothing was done.",
    caller: "Read the current state and decide again.",
    next: "the same command with --dry-run",
  },
  NO_CHANGE: {
    means: "The requested state already holds; nothing was done.",
    caller: "Continue: there is nothing to change.",
    next: "no action needed",
  },
  NOT_LEADER: {
    means: "This member is not the leader, and the call must be made at the leader.",
    caller: "Call the leader; the error names it when it is known.",
    next: "holdfast explain leader",
  },
  NO_QUORUM: {
    means: "No leader with a quorum is known, so nothing can be changed.",
    caller: "Wait and retry with the same request id.",
    next: "holdfast status",
  },
  NOT_OWNER: {
    means: "Another node owns the session.",
    caller: "Connect to the owner that the error names; the client library does.",
    next: "holdfast explain session ID",
  },
  STALE_EPOCH: {
    means: "Ownership has changed since the caller learned its epoch: the caller is fenced.",
    caller: "Stop serving the session; a client connects to the current owner.",
    next: "holdfast explain session ID",
  },
  LEASE_LOST: {
    means: "This file node does not hold its node lease now, so it may not serve.",
    caller: "Retry; another node serves the session within about one lease.",
    next: "holdfast status -o wide shows the lease and why it is not requested",
  },
  NOT_READY: {
    means: "The node is starting, taking over or draining.",
    caller: "Retry after the advised time.",
    next: "holdfast nodes",
  },
  FROZEN: {
    means: "The session is being transferred.",
    caller: "Retry after the advised time, at the new owner.",
    next: "holdfast ops list",
  },
  OVERLOADED: {
    means: "Too many calls are queued; this one was not started.",
    caller: "Retry later, with fewer calls in flight.",
    next: "holdfast status -o wide",
  },
  DISK_FULL: {
    means:
      "The share, the node's own disk, or the budget of the cluster's state has too little free space for this call.",
    caller: "Free space; closing, renewing and deleting still work.",
    next: "df on the share and on the node's data directory, then holdfast status",
  },
  DEADLINE_EXCEEDED: {
    means: "No response within the caller's deadline.",
    caller: "A read may be retried; a change only with the same request id.",
    next: "holdfast status",
  },
  CANCELLED: {
    means: "The call was cancelled, by its caller or because its handle or session closed.",
    caller: "Nothing, if the caller intended it; otherwise retry.",
    next: "holdfast sessions",
  },
  OUTCOME_UNKNOWN: {
    means: "The change may or may not have happened.",
    caller: "Retry with the same request id: it is applied at most once.",
    next: "holdfast events shows what happened",
  },
  STOPPING: {
    means: "The node is shutting down gracefully.",
    caller: "Connect to another node.",
    next: "holdfast nodes",
  },
  UNKNOWN_NODE: {
    means: "No file node with this name is registered.",
    caller: "Correct the name.",
    next: "holdfast nodes",
  },
  UNKNOWN_SESSION: {
    means: "The session never existed, expired, was closed or was replaced.",
    caller: "Open a new session; its handles are gone.",
    next: "holdfast explain session ID",
  },
  UNKNOWN_SHARE: {
    means: "No share with this name is defined or served.",
    caller: "Correct the name.",
    next: "holdfast files ls",
  },
  UNKNOWN_HANDLE: {
    means: "The handle never existed, or its tombstone has expired.",
    caller: "Open the file again.",
    next: "holdfast handles --all",
  },
  UNKNOWN_KEY: {
    means: "No resume key with this name exists.",
    caller: "Claim it first.",
    next: "holdfast nodes -o wide counts the keys of each node",
  },
  UNKNOWN_OPERATION: {
    means: "No operation with this id is kept.",
    caller: "Correct the id.",
    next: "holdfast ops list",
  },
  UNKNOWN_MEMBER: {
    means: "The Raft group has no such member.",
    caller: "Correct the name.",
    next: "holdfast members",
  },
  UNKNOWN_FAILOVER: {
    means: "No failover or transfer with this number is recorded, or its record is no longer kept.",
    caller: "Correct the number.",
    next: "holdfast failovers",
  },
  COMPACTED: {
    means: "The requested revisions are no longer kept.",
    caller: "Read the current state, then watch from its revision.",
    next: "holdfast events, without --since",
  },
  INTERNAL: {
    means: "An invariant was violated: a bug in Holdfast; the message names it.",
    caller: "Keep the logs of all nodes and report it.",
    next: "holdfast status, then the node's log",
  },
  STORAGE_FAILED: {
    means: "Reading or writing the share or the node's own disk failed.",
    caller: "Retry at another node; check the disk.",
    next: "holdfast status -o wide, and the host's kernel log",
  },
  FILE_NOT_AVAILABLE: {
    means: "The file is reserved for a disconnected client that may still reconnect.",
    caller: "Retry; it is free once that client has reconnected or timed out.",
    next: "holdfast handles --path PATH, then holdfast explain handle ID",
  },
  SERVER_UNAVAILABLE: {
    means: "The node cannot serve files now.",
    caller: "Connect to another node.",
    next: "holdfast nodes",
  },
  SHARE_UNAVAILABLE: {
    means: "The share cannot be reached from this node.",
    caller: "Connect to another node; check the share's storage.",
    next: "holdfast nodes",
  },
  USER_SESSION_DELETED: {
    means: "The session was expired, closed or replaced by a newer one of the same client.",
    caller: "Open a new session and open the files again.",
    next: "holdfast explain session ID",
  },
  FILE_CLOSED: {
    means: "The handle is closed.",
    caller: "Open the file again.",
    next: "holdfast explain handle ID",
  },
  OBJECT_NAME_NOT_FOUND: {
    means: "No file with this name exists.",
    caller: "Correct the path, or create the file.",
    next: "holdfast files ls SHARE:/DIRECTORY",
  },
  OBJECT_PATH_NOT_FOUND: {
    means: "A directory in the path does not exist.",
    caller: "Create the directory first.",
    next: "holdfast files mkdir SHARE:/DIRECTORY",
  },
  DUPLICATE_OBJECTID: {
    means: "A create guid or handle id was used before.",
    caller: "Use a new one; the client library does.",
    next: "holdfast handles --all",
  },
  ACCESS_DENIED: {
    means: "The handle, file or session does not permit the caller to do this.",
    caller: "Open with the required access, as the right principal.",
    next: "holdfast handles -o wide shows granted access",
  },
  INVALID_PARAMETER: {
    means: "An argument of a file operation is invalid.",
    caller: "Fix the call.",
    next: "the message names the argument",
  },
  CONTEXT_MISMATCH: {
    means: "The handle is of another kind than the reconnect claims.",
    caller: "Reconnect it the way it was opened, or open the file again.",
    next: "holdfast explain handle ID",
  },
  FILE_FORCED_CLOSED: {
    means: "An operator, another instance of the application or a lost server closed the handle.",
    caller: "Open the file again.",
    next: "holdfast explain handle ID",
  },
  SHARING_VIOLATION: {
    means: "Another handle's share mode excludes this open.",
    caller: "Retry later, or open with another share mode.",
    next: "holdfast handles --path PATH",
  },
  LOCK_NOT_GRANTED: {
    means: "The range is locked by another handle.",
    caller: "Wait for the lock, or retry later.",
    next: "holdfast locks --path PATH",
  },
  FILE_LOCK_CONFLICT: {
    means: "Reading or writing here conflicts with another handle's lock.",
    caller: "Retry when the lock is released.",
    next: "holdfast locks --path PATH",
  },
  RANGE_NOT_LOCKED: {
    means: "This handle holds no lock on exactly that range.",
    caller: "Unlock the ranges that were locked.",
    next: "holdfast locks --path PATH",
  },
  INVALID_LOCK_RANGE: {
    means: "The range extends past 2^64.",
    caller: "Correct the offset and length.",
    next: "the message names the range",
  },
  DELETE_PENDING: {
    means: "The file is delete pending: it is deleted when its last handle closes.",
    caller: "Wait until it is deleted; then create it again.",
    next: "holdfast handles --path PATH",
  },
  OBJECT_NAME_COLLISION: {
    means: "A file or directory with that name already exists.",
    caller: "Choose another name, or a disposition that opens the existing file.",
    next: "holdfast files stat SHARE:/PATH",
  },
  DIRECTORY_NOT_EMPTY: {
    means: "The directory is not empty.",
    caller: "Remove its entries first.",
    next: "holdfast files ls SHARE:/DIRECTORY",
  },
  CANNOT_DELETE: {
    means: "The file is read-only, or open in a way that prevents deletion.",
    caller: "Make it writable, or have the other clients close it.",
    next: "holdfast files attrib PATH, then holdfast handles --path PATH",
  },
  INVALID_DEVICE_STATE: {
    means: "The operation is not valid in the handle's current state.",
    caller: "Open the file again.",
    next: "holdfast explain handle ID",
  },
  REQUEST_NOT_ACCEPTED: {
    means: "The node has no resources for more of these now.",
    caller: "Retry later.",
    next: "holdfast status",
  },
  UNSUCCESSFUL: {
    means: "The file system reported an error with no more specific code; the message quotes it.",
    caller: "Depends on the message.",
    next: "the node's log",
  },
  OBJECT_NAME_INVALID: {
    means: "The path contains an invalid name or character.",
    caller: "Correct the path.",
    next: "the message names the part",
  },
  FILE_IS_A_DIRECTORY: {
    means: "The path is a directory, but a file was expected.",
    caller: "Open it as a directory.",
    next: "holdfast files stat SHARE:/PATH",
  },
  NOT_A_DIRECTORY: {
    means: "The path is a file, but a directory was expected.",
    caller: "Correct the path.",
    next: "holdfast files stat SHARE:/PATH",
  },
  END_OF_FILE: {
    means: "The read begins at or past the end.",
    caller: "Stop reading.",
    next: "no action needed",
  },
  TOO_MANY_OPENED_FILES: {
    means: "The session or cluster has reached its limit of handles.",
    caller: "Close some.",
    next: "holdfast handles --session ID",
  },
  NOT_SUPPORTED: {
    means: "This node, share or file system does not support the operation.",
    caller: "Avoid the operation, or use a node that supports it.",
    next: "holdfast members, holdfast nodes",
  },
  NOT_SAME_DEVICE: {
    means: "The storage does not rename or link between these directories, as between two CephFS quotas.",
    caller: "Copy, then delete the source.",
    next: "holdfast files get, holdfast files put, holdfast files rm",
  },
  MEDIA_WRITE_PROTECTED: {
    means: "The path lies in a snapshot of the share, which cannot be changed.",
    caller: "Copy the file out of the snapshot.",
    next: "holdfast files get",
  },
  STALE_FILE_ID: {
    means: "A client named a file by its id, and the file was moved or removed.",
    caller: "Look the file up by its name again.",
    next: "holdfast files ls",
  },
};
