/** What a member remembers for each of its jobs. The functions that work on it are in the file of that job. */
import { Reservations } from "./reservations.js";
import type { Index, Message, PersistBatch, RaftId, Role, SnapshotMeta, Term } from "../raft/index.js";
import type { Timer } from "../runtime/api.js";
import type { SnapshotSink, SnapshotSource } from "../transport/api.js";
import type { v1 } from "../wire/index.js";
import { DiskLatency } from "./disk-latency.js";
import { ForwardFilter } from "./forward-filter.js";
import { Refusals } from "./rejections.js";

/** A command that another member has passed on. */
export interface Incoming {
  readonly from: RaftId;
  readonly boot: number;
  readonly number: number;
  readonly command: Uint8Array;
}

/** Commands that go from member to member, in the present term. */
export class Passed {
  readonly reserved = new Reservations();
  /** Passed on to this one, and not in its log yet. */
  incoming: Incoming[] = [];
  readonly filter = new ForwardFilter();
  /** The leader has rejected something: it is asked again from then on. */
  refusedUntilMs = -Infinity;
  /** The last entry that this leadership has appended. */
  lastIndex: Index = 0;
  /** The last one for each member that passed a command on. */
  readonly lastOf = new Map<RaftId, Index>();
}

/** What a peer knows in the present term, and what is kept from it. */
export class Peer {
  /** The highest commit index that it was sent. */
  told: Index = 0;
  /** How much of the leader's log it knows to be on the leader's disk. */
  noticed: Index = 0;
  /** The highest index that it has acknowledged. */
  acknowledged: Index = 0;
  /** That index was committed without it. */
  isSpare = false;
  /** When it was last sent entries that had not waited. */
  sentMs = -Infinity;
  /** Appends that wait, in their order. Only the last can be without entries. */
  held: Message[] = [];
  sinceMs = 0;
}

/** Appends that are kept back, and what the peers were told. */
export class Sending {
  readonly peers = new Map<RaftId, Peer>();
  term: Term = 0;
  /** The last entry that was applied with an urgent event. */
  newsIndex: Index = 0;
  timer: Timer | null = null;
  timerDueMs = Infinity;
}

/** A batch of the core that is not durable yet. */
export interface Outstanding {
  readonly batch: PersistBatch;
  written: boolean;
}

/** How far the state on disk is. */
export class StateWrites {
  underWay = false;
  lastStartMs = -Infinity;
  bytesSinceCut = 0;
  /** What was written when `bytesSinceCut` last reached its bound. */
  writtenAtBound = 0;
  /** A snapshot is about to replace the state on disk: nothing of the old one may be written after it. */
  suspended = false;
  /** Told when everything that is applied is on disk. */
  waiting: (() => void)[] = [];

  constructor(
    /** Index of the newest state on disk. */
    public written: Index,
    /** Boundary of the log: entries up to here are gone. */
    public cut: Index,
  ) {}
}

/** A snapshot on its way to a follower. */
export interface Transfer {
  source: SnapshotSource | null;
  cancelled: boolean;
}

/** A snapshot whose data lies complete on this disk. */
export interface StagedSnapshot {
  readonly meta: SnapshotMeta;
  /** True: it is the state now. False: it was not wanted. */
  readonly settle: (installed: boolean) => void;
}

/** Received snapshots, from their first chunk to the state in use. */
export class Arrivals {
  /** One is taken in at a time. */
  current: (SnapshotSink & { readonly transferId: string; finishing: boolean; over: boolean }) | null = null;
  /** Complete on disk, and in the hands of the core. */
  offered: StagedSnapshot | null = null;
  /** Taken by the core, by the number of the batch that installs them. */
  readonly accepted = new Map<number, StagedSnapshot>();
  /** How many were; the latest one wins. */
  count = 0;
}

/** What this member knows of elections. */
export class Elections {
  /** Why it last took part in one, in words for operators. */
  cause = "none since this process started";
  /** Why it begins the next one on purpose. */
  plannedFor = "";
  lastRole: Role = "follower";
  /** The leader whose link broke, while this member tries to follow it; zero: none. */
  lost: RaftId = 0;
  lostSinceMs = 0;
  /** The latest term that was seen since then. */
  lostTerm: Term = 0;
  candidateSinceMs = 0;
  /** Runs until this member campaigns for the first time since then. */
  firstTry: Timer | null = null;
}

type Callback = (error: v1.IErrorDetail | null) => void;

export interface Handover {
  readonly to: RaftId;
  readonly deadlineMs: number;
  readonly done: Callback;
}

/** A change that takes a vote away and is applied here, while the voters that remain may not know that yet. */
export interface Spreading {
  readonly index: Index;
  readonly deadlineMs: number;
  readonly done: Callback;
}

/** Operators' requests that are in progress: each ends as done, rejected with a reason, or at its deadline. */
export class Waits {
  handovers: Handover[] = [];
  /** Changes of members that are in the log and not applied. */
  changes: { readonly index: Index; readonly done: Callback }[] = [];
  spreading: Spreading[] = [];
}

/** What a leader has to do unasked. */
export class Duties {
  underWay = false;
  /** An idle log is one in which nothing was stamped for a while. */
  lastStampedMs = 0;
  /** The first entry of this leader's term, until it has checked the cluster's date; then zero. */
  termBegan = 0;
}

/** What speaks against this member as a leader. */
export class Fitness {
  /** When its event loop was blocked. */
  stallsMs: number[] = [];
  lastStallMs = -Infinity;
  lastDemotionMs = -Infinity;
  readonly disk = new DiskLatency();
}

/** What the other members report (peer-reports.ts). */
export class Reports {
  peers = new Map<RaftId, PeerHealth>();
  dueMs = -Infinity;
  /** For how many rounds in a row another member would have been the better leader. */
  outrankedRounds = 0;
  /** What this member had applied in each of the latest rounds that had a leader. */
  readonly appliedByRound: Index[] = [];
  /** For how many rounds in a row it has been a ready leader. */
  ledRounds = 0;
  /** For how many rounds in a row all living peers have kept up. */
  calmRounds = 0;
  /** The term in which it last gave leadership to a member with more links; zero once that is known to have helped. */
  movedInTerm = 0;
  /** The commit index when it last thought of such a move, if an entry was uncommitted then. */
  waitedAtCommit: number | null = null;
  /** For so many more rounds it stands for no election, because it could not commit as the leader. */
  resignedRounds = 0;
}

/** One peer. Each count is of the rounds of reports, in a row, in which its condition held. */
export class PeerHealth {
  /** The latest one; empty before the first. */
  report: v1.IPeerReport = {};
  /** No frame came. */
  silentRounds = 0;
  /** Others heard it, and this member did not. */
  cutOffRounds = 0;
  /** At the leader: what the leader had applied when the peer last kept up. */
  awaitedIndex: Index = 0;
  /** It has not applied that index, or has no link. */
  lagRounds = 0;
  /** It lagged, and its link or its disk was at fault. */
  faultRounds = 0;
  /** By how many rounds it is behind this member. Every member counts this and the next two, so they outlast a change of leader. */
  delayRounds = 0;
  /** It was behind, and by no less than `firstDelayRounds`. */
  behindRounds = 0;
  firstDelayRounds = 0;
  /** This member's latest snapshot did not reach it, and it has not caught up since. */
  hasMissedSnapshot = false;
}

/** What members said at their handshakes. */
export class Met {
  readonly refusals = new Refusals();
  /** Whether a peer's log is empty. */
  readonly empty = new Map<RaftId, boolean>();
  /** The own log holds something: the bootstrap is over for this member. */
  founded = false;
  /** The version that was heard last in a peer's name; the speaker may be rejected for another reason yet. */
  readonly heardLevel = new Map<RaftId, number>();
  /** What the peers' programs can apply, as they said when this one was last linked to them. */
  readonly level = new Map<RaftId, number>();
}

/** What the members said of their states. */
export class Comparison {
  lookMs = -Infinity;
  /** The entry at which this member has to tell the digest of its state; zero: none. */
  wanted: Index = 0;
  /** The entry that is compared, and the digests of that moment. */
  at: Index = 0;
  digests = new Map<RaftId, number>();
  /** Why this member's state is not to be used; empty when it is. */
  wrong = "";
  /** In words: members differ, and no majority shows which of them are right. */
  disagreement = "";
}

/**
 * A new leader compares what it knows to be committed with how far the others' logs reach when they first response. Committed
 * means on the disks of a majority: where fewer have it, older copies of their directories were put back. They catch up from this
 * leader; what they alone had beyond its log is lost, and no other member will ever say so.
 */
export class Forgotten {
  /** Known to be committed when this leadership began; zero: there is nothing to find out. */
  known: Index = 0;
  voters: readonly RaftId[] = [];
  answered = new Set<RaftId>();
  lacking: RaftId[] = [];
  said = "";
  shownUntilMs = 0;
}

/** The ticks of the consensus core that pass at one tick of the member. */
export class Rest {
  /** How many were to pass at the next one. */
  ticks = 1;
  /** When the leader was last heard, and when this member last looked. */
  heardMs = 0;
  lookedMs = 0;
}
