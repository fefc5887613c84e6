import type { Command } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import type { DirtyRecord } from "./row.js";
import type {
  ClusterRecord,
  EffectRecord,
  FailoverRecord,
  MemberRecord,
  NodeRecord,
  OperationRecord,
  UserRecord,
} from "./tables/records.js";
import type { SessionRecord } from "./tables/sessions.js";
import type { HandleRecord } from "./tables/handle-row.js";
import type { LeaseRecord } from "./tables/leases.js";
import type { ClaimRecord } from "./tables/named-locks.js";
import type { KeyHead } from "./rules/key-items.js";
import type { FileIo } from "./steps/file-locks.js";
import type { View } from "./view.js";

export type {
  ClaimRecord,
  ClusterRecord,
  DirtyRecord,
  EffectRecord,
  FailoverRecord,
  FileIo,
  HandleRecord,
  KeyHead,
  LeaseRecord,
  MemberRecord,
  NodeRecord,
  OperationRecord,
  SessionRecord,
  UserRecord,
};

/** Where a command stands: its log index is the revision of everything that it changes. */
export interface ApplyContext {
  readonly index: number;
  /** Cluster time stamped by the leader; never going back. */
  readonly clusterTimeMs: number;
}

/** What one command did. Events are in order; `result` goes to the member that proposed it. */
export interface Applied {
  readonly result: v1.ICommandResult;
  readonly events: readonly v1.IEvent[];
  /** Claims that have got or lost their named lock. That is no event, because events are kept, and locks change too often. */
  readonly changedLocks?: readonly ClaimRecord[] | undefined;
}

/**
 * The state machine. Deterministic: equal states and equal commands give equal states, results and events, on every
 * member and at every time. Bad commands give an error result, never an exception: an exception is a broken invariant.
 */
export interface StateMachine extends StateView {
  apply(command: Command, context: ApplyContext): Applied;
  /** The records changed since the last call, each once, encoded; for the same disk batch as the applied index. */
  takeDirty(): DirtyRecord[];
  /** Builds the state from records as they lie on disk. Rejects a format newer than this program knows. */
  load(records: Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>): void;
  /**
   * After `load`: derives indexes, checks cross references. With a bound it does at most so many short steps, so that a
   * large state is finished in slices; to be called until it answers true.
   */
  finishLoad(stepsMax?: number): boolean;
  /** 53-bit digest of all records, kept incrementally: equal on all members at equal applied index. */
  digest(): number;
  /** Commands that time makes due at `clusterTimeMs`: expiries, break deadlines. The leader proposes them. */
  due(clusterTimeMs: number, limit: number): v1.ICommand[];
  /** Earliest cluster time at which `due` would answer something; Infinity if never. */
  nextDueMs(): number;
}

/** Reading side, for queries, the CLI and checks. What it returns is shared: never to be mutated. */
export type StateView = Pick<View, keyof View>;
