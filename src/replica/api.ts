import type { Index, RaftStatus, RaftId } from "../raft/index.js";
import type { ClaimRecord, StateView } from "../state/index.js";
import type { Revocations } from "../storage/index.js";
import type { v1 } from "../wire/index.js";
import type { Budget } from "./reservations.js";
import { type Condition } from "../wire/conditions.js";

/** A client from outside the cluster, on whose behalf a command or a query is made. */
export interface Sender {
  /** The same value for all calls of one client: its stream, or the address of its connection. Clients take turns. */
  readonly client: unknown;
  /** No response can reach it any more, so what has not been sent to the leader is dropped. */
  readonly isGone: boolean;
}

/** How long and under which conditions a proposal may wait. */
export interface ProposeOptions {
  /** Monotonic deadline in ms of the runtime's clock; at it the response is DEADLINE_EXCEEDED or OUTCOME_UNKNOWN. */
  readonly deadlineMs?: number;
  /** The command rests on what only the leader of this term knows, so it enters the log in this term or not at all. */
  readonly onlyInTerm?: number;
  /** Absent for the cluster's own commands, which wait for no turn. */
  readonly sender?: Sender | undefined;
}

/**
 * The replicated log as the rest of the code sees it: propose, read, watch. Nothing above knows that it is Raft.
 *
 * Exactly once for the lifetime of this process: a proposal that was forwarded and lost is proposed again by itself as
 * soon as it is certain that its first copy can never be applied (an entry of a later term is). Across processes the
 * commands' own request ids do that work.
 */
export interface Replica {
  /**
   * Resolves with what the command did, once a quorum has it on disk and it is applied here. Never rejects: operating
   * errors (NO_QUORUM, DEADLINE_EXCEEDED, OUTCOME_UNKNOWN, STOPPING, OVERLOADED) are results with `error` set.
   */
  propose(command: v1.ICommand, options?: ProposeOptions): Promise<v1.ICommandResult>;
  /**
   * The same with the command already encoded, and a callback: the hot path of streams and unary calls. `loadBytes` is what the
   * command counts in its sender's turns, by default its length.
   */
  proposeEncoded(
    command: Uint8Array,
    deadlineMs: number,
    done: (result: v1.ICommandResult) => void,
    sender?: Sender,
    loadBytes?: number,
  ): void;
  /** Resolves with a revision: the local state is at least as new as any write that was answered before the call. */
  readBarrier(deadlineMs?: number): Promise<Index>;
  /** The local state. Linearizable only after a `readBarrier`. Never mutated from outside. */
  readonly state: StateView;
  /** Why the local state must not be used until that of the others has replaced it; empty if it may be used. */
  readonly wrongState: string;
  /** Index of the last applied entry. */
  readonly appliedIndex: Index;
  /** Present cluster time in ms at the leader; elsewhere the last stamp that was applied. */
  clusterTimeMs(): number;
  /** Events after application, in order. The returned function ends it. */
  onEvents(listener: (events: readonly v1.IEvent[], revision: Index) => void): () => void;
  /** The named locks that an entry has given a holder or taken one from, before the next entry is applied. */
  onLockChanges(listener: (changed: readonly ClaimRecord[], revision: Index) => void): () => void;
  /** After a snapshot was installed, events were skipped: everything derived from them must be loaded again. */
  onResync(listener: (revision: Index) => void): () => void;
  onRoleChange(listener: (status: LeaderInfo) => void): () => void;
  leader(): LeaderInfo;
  status(): ReplicaStatus;
  /** What keeps this member from working; `status().errors` has the same in words. */
  conditions(): readonly Condition[];
  /** How large the state may grow: the smallest budget among the members. */
  budget(): Budget;
  health(): MemberHealth;
  /** The voters, ascending, as this member has applied them. Empty if it has no vote, or is two membership changes behind. */
  currentVoters(): RaftId[];
  transferLeadership(to: RaftId): Promise<v1.IErrorDetail | null>;
  /** If this member leads: hands leadership to the fittest other one, and waits for as long as an election takes. */
  handOver(): Promise<void>;
  /** One membership change; `ifConfIndex` rejects when the configuration has moved on. */
  changeMembers(change: MemberChange): Promise<v1.IErrorDetail | null>;
  /** The lease revocations on this member's disk. They are not replicated. */
  readonly revocations: Revocations;
  /** Sends a frame of the layers above to a peer (lease revocations). */
  sendToPeer(to: RaftId, frame: v1.IPeerFrame): void;
  onPeerFrame(listener: (from: RaftId, frame: v1.IPeerFrame) => void): () => void;
  /** Hands leadership over if there is any, flushes, closes. */
  stop(): Promise<void>;
}

/** Who leads, as far as this member knows. */
export interface LeaderInfo {
  readonly isLeader: boolean;
  readonly term: number;
  /** Zero when unknown. */
  readonly leaderId: RaftId;
  /** True at a leader that has committed an entry of its own term. */
  readonly ready: boolean;
}

/** A change of one member. */
export interface MemberChange {
  readonly action: "add-learner" | "promote" | "remove" | "demote";
  readonly member: v1.IMemberRecord;
  readonly ifConfIndex?: Index;
  /** With `add-learner`: the id of the member whose place it takes. */
  readonly replaces?: number;
}

/** For operators and health checks. */
export interface ReplicaStatus {
  readonly raft: RaftStatus;
  readonly fsyncP99Ms: number;
  readonly lastElectionCause: string;
  readonly snapshotIndex: Index;
  readonly pendingProposals: number;
  readonly errors: readonly string[];
  /** Why this member takes no part yet: which member it waits for, or which process has its place. Empty when it does. */
  readonly waitsFor: string;
}

/** What a member knows of its links and its disk, and a leader of its followers. */
export interface MemberHealth {
  /** The members that others hear, and this one does not. */
  readonly cutOffFrom: readonly string[];
  /** It hears no other member. */
  readonly isIsolated: boolean;
  /** What the latest writes to its log took, if that delays clients; otherwise zero. */
  readonly slowDiskMs: number;
  /** Its disk is too slow for it to follow the log, and that of another member is not. */
  readonly hasStalledDisk: boolean;
  /** Others say that it falls further and further behind the log, or that it has not caught up since. */
  readonly isBehind: boolean;
  readonly lags: readonly Lag[];
  /** Entries that are committed, as far as it has heard from any member, and not applied here. */
  readonly lagEntries: number;
}

/** A member that has not applied what the leader had applied `forMs` ago, or cannot say so. */
export interface Lag {
  readonly name: string;
  readonly forMs: number;
  /** "pace": it falls further behind for another reason. Null: it catches up, receives a snapshot, or all members are busy. */
  readonly fault: "link" | "disk" | "pace" | null;
  readonly faultForMs: number;
}
