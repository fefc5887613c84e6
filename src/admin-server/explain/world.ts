import type { StateView } from "../../state/index.js";
import type { v1 } from "../../wire/index.js";
import { type Condition } from "../../wire/conditions.js";

/** The input of an explanation: the state at one moment, so that explaining is a pure function. */
export interface ExplainWorld {
  readonly state: StateView;
  /** Events that this node has kept, oldest first. They begin at its start or at its latest snapshot. */
  readonly events: readonly v1.IEvent[];
  /** False for a handle that the caller may not see. Absent: it sees all. */
  readonly shows?: (handle: v1.IHandleRecord) => boolean;
  /** The same for the resume keys of a file server. */
  readonly showsKeysOf?: (server: string) => boolean;
  /** Cluster time in ms. */
  readonly nowMs: number;
  readonly leadership: LeadershipView;
}

/** Raft leadership as one member sees it. */
export interface LeadershipView {
  /** The member whose view this is. */
  readonly self: number;
  /** Zero when none is known. */
  readonly leaderId: number;
  readonly term: number;
  /** At the leader: it has committed an entry of its own term. True elsewhere. */
  readonly ready: boolean;
  /** This member's health problems, as `status` shows them. */
  readonly problems: readonly Condition[];
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Why this member last took part in an election. */
  readonly cause: string;
  /** The elections and transfer requests that this member has seen, oldest first. */
  readonly notes: readonly LeaderNote[];
}

/** One change of leadership, or one request for it. */
export interface LeaderNote {
  /** Index that was applied when it happened. */
  readonly revision: number;
  readonly clusterTimeMs: number;
  /** Unix time. */
  readonly wallMs?: number;
  readonly text: string;
}

/** One link of a chain; revision and cluster time are zero where none is known. */
export interface Step {
  readonly revision: number;
  readonly clusterTimeMs: number;
  readonly text: string;
  /** Unix time; if absent, it is derived from cluster time. */
  readonly wallMs?: number;
}
