/**
 * Raft consensus as a pure state machine: messages, ticks and proposals in, one batch of effects a turn out. No clock, no
 * randomness, no I/O of its own.
 */
export type { RaftMember, RaftOptions, RaftStatus } from "./api.js";
export {
  CONF_CHANGES_MAX,
  decodeConfChange,
  encodeConfChange,
  LEAVE_JOINT,
} from "./conf/codec.js";
export type {
  DropReason,
  DurableState,
  Effects,
  PersistBatch,
  ProposeResult,
  ReadReady,
  Role,
  RoleChange,
} from "./effects.js";
export {
  COMMIT_WITHIN_LOG,
  COMMITTED_HERE_ALONE,
  COMMITTED_UNKNOWN_TO_LEADER,
  InvariantError,
} from "./invariant.js";
export { entryBytes, payloadBytes } from "./log/size.js";
export { restoreRaft } from "./member.js";
export { Message, MessageKind, NO_ENTRIES } from "./message.js";
export { NO_LIMIT, RAFT_ID_MAX, TICKS_MAX, validateOptions } from "./options.js";
export {
  type ConfChange,
  ConfChangeKind,
  type ConfState,
  ConfTransition,
  Entry,
  EntryKind,
  type HardState,
  type Index,
  NONE,
  type RaftId,
  type SnapshotMeta,
  type Term,
} from "./types.js";
