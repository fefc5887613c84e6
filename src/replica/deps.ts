import type { Runtime } from "../runtime/api.js";
import { NEWEST_LEVEL, type StateMachine } from "../state/index.js";
import type { NodeStorage } from "../storage/index.js";
import type { Introductions, PeerEvents, Transport } from "../transport/api.js";
import type { HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";

/** Exit code of a node whose own disk failed: it must not be restarted into the same disk without a look. */
export const EXIT_STORAGE_FAILED = 74;
/** Exit code of a node on whose disk something is not what was written: it must not go on with that. */
export const EXIT_DATA_DAMAGED = 66;

/** Settings of one replica. Durations in milliseconds of the monotonic clock. */
export interface ReplicaConfig {
  readonly raftId: number;
  /** Node name, for people and for error details. */
  readonly name: string;
  readonly clusterId: string;
  /** Which program this is, for people at the other members. */
  readonly build: string;
  /** The newest cluster version that this member can apply. Lower than the program's own, it acts as an older program would. */
  readonly newestLevel: number;
  /** Members that a fresh cluster starts with; used for addresses until the state knows them. */
  readonly initialMembers: readonly v1.IMemberRecord[];
  /** Shares that the first leader writes into a fresh cluster. */
  readonly shares: readonly v1.IShareRecord[];
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Deadline of a proposal that names none. */
  readonly proposeTimeoutMs: number;
  /** Proposals that may wait at this member; beyond it the response is OVERLOADED. */
  readonly pendingProposalsMax: number;
  /** Bytes of commands that may wait for commit at the leader. */
  readonly uncommittedBytesMax: number;
  /** How large the state may grow, as far as this member is concerned. Zero: it sets no bound. */
  readonly stateBytesMax: number;
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** State records are written at most this often, unless many entries were applied before. */
  readonly stateWriteIntervalMs: number;
  /** The log is cut when it holds more than this many entries, or very large ones, beyond `compactKeepEntries`. */
  readonly compactEntries: number;
  /** Entries kept for followers that are a little behind. */
  readonly compactKeepEntries: number;
  readonly snapshotChunkBytes: number;
}

/** Used unless told otherwise; identity and members have no default. */
export const replicaDefaults: Omit<
  ReplicaConfig,
  "raftId" | "name" | "clusterId" | "initialMembers" | "shares"
> = {
  build: "",
  newestLevel: NEWEST_LEVEL,
  tickMs: 20,
  electionTicks: 15,
  heartbeatTicks: 3,
  proposeTimeoutMs: 10_000,
  pendingProposalsMax: 16_384,
  uncommittedBytesMax: 64 * 1024 * 1024,
  stateBytesMax: 0,
  appendBytesMax: 1024 * 1024,
  inflightMessagesMax: 256,
  inflightBytesMax: 8 * 1024 * 1024,
  stateWriteIntervalMs: 100,
  compactEntries: 50_000,
  compactKeepEntries: 20_000,
  snapshotChunkBytes: 64 * 1024,
};

/** What the replica needs of a member's disk. Over RocksDB or over a simulated store, it is the same code. */
export type ReplicaStorage = Pick<
  NodeStorage,
  | "loadDurable"
  | "applied"
  | "revocations"
  | "stateRecords"
  | "persist"
  | "writeState"
  | "compactLog"
  | "openStateSnapshot"
  | "receiveSnapshot"
  | "discardReceived"
  | "oldestPendingSyncMs"
  | "fsyncP99Ms"
  | "close"
>;

/** What a replica is made of. Everything that touches the world comes in here. */
export interface ReplicaDeps {
  readonly runtime: Runtime;
  readonly config: ReplicaConfig;
  readonly storage: ReplicaStorage;
  /** Called once; the events may come from then on. What members say at each handshake goes through `introductions`. */
  readonly createTransport: (events: PeerEvents, introductions: Introductions) => Transport;
  readonly createStateMachine: () => StateMachine;
  /** Called when the state is loaded, before the member joins Raft. Blocking work, such as a full GC, is safe here. */
  readonly onLoaded?: () => void;
  /** Called at each tick of the member's clock, with how late that came: so late runs the event loop. */
  readonly onTick?: (lateMs: number) => void;
  /** True while the disk is nearly full: only what frees space is then accepted. Cached, cheap, clears by itself. */
  readonly diskLow: () => boolean;
  /**
   * The member cannot go on: its disk failed, holds damaged data, or the log or state is of a newer version. The node must
   * exit with this code; `next`: what to do then, where the code alone does not say it.
   */
  readonly onFatal: (reason: string, exitCode: number, next?: string) => void;
  /** The cluster knows this member by another disk, which was wiped or replaced: the node must end and say so. */
  readonly onExpelled: (rejection: HoldfastError) => void;
}
