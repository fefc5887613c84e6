import type { ConfState, Index, RaftId, RaftMember, Term } from "../raft/index.js";
import type { Clock, Log, Meter, Random, Scheduler } from "../runtime/api.js";
import { afterThis } from "../runtime/wait.js";
import type { ClaimRecord, StateMachine } from "../state/index.js";
import type { Introductions, PeerEvents, Transport } from "../transport/api.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { LeaderInfo } from "./api.js";
import { ApplyQueue } from "./apply-queue.js";
import { ClusterTime } from "./cluster-time.js";
import {
  Arrivals,
  Comparison,
  Duties,
  Elections,
  Fitness,
  Forgotten,
  Met,
  type Outstanding,
  Passed,
  Reports,
  Rest,
  Sending,
  StateWrites,
  type Transfer,
  Waits,
} from "./member-state.js";
import { ReadBarriers } from "./read-barriers.js";
import type { TermStarts } from "./term-starts.js";
import { Ticker } from "./ticker.js";
import type { ReplicaConfig, ReplicaDeps, ReplicaStorage } from "./deps.js";
import { ProposalBook } from "./proposals.js";

/** Up to where the state in memory has applied, and the configuration there. */
export interface AppliedPosition {
  index: Index;
  term: Term;
  confState: ConfState;
  confIndex: Index;
}

/** What was restored from the disk. */
export interface Restored {
  readonly raft: RaftMember;
  readonly machine: StateMachine;
  // What is applied.
  readonly position: AppliedPosition;
  readonly terms: TermStarts;
  /** Boundary of the log: entries up to here are gone. */
  readonly cutIndex: Index;
}

/** What a member does when its turn comes, time passes or a link brings something. */
export interface Driver {
  turn(member: Member): void;
  tick(member: Member): void;
  untilNextTick(member: Member): number;
  stalled(member: Member, lateMs: number): void;
  peerEvents(member: Member): PeerEvents;
  introductions(member: Member): Introductions;
}

/**
 * One member: its core, its state, its disk, its links, and where it stands. What it does are functions over it, in the other
 * files of this directory, one question each; `turn` (turn.ts) shows in which order.
 */
export class Member {
  readonly config: ReplicaConfig;
  readonly raftId: RaftId;
  /** Random, of this process: numbers of an earlier life of the same member never match. */
  readonly boot: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly meter: Meter;
  readonly log: Log;
  readonly storage: ReplicaStorage;

  /** The consensus core. */
  readonly raft: RaftMember;
  /** The state. A snapshot replaces it by another one. */
  machine: StateMachine;
  readonly transport: Transport;
  /** Members that a link is up to. */
  readonly connected = new Set<RaftId>();

  role: LeaderInfo = { isLeader: false, term: 0, leaderId: 0, ready: false };
  /** Takes nothing new, and ends when all is answered. */
  stopping = false;
  /** Why it cannot go on, in words; null while it can. */
  dead: string | null = null;

  readonly position: AppliedPosition;
  /** The indexes of the membership changes that have entered the log, and may not be applied yet. */
  loggedChanges: Index[] = [];
  readonly terms: TermStarts;
  readonly time = new ClusterTime();

  // What a turn moves, from the callers to the state.
  /** Commands of this process, until they are answered. */
  readonly book: ProposalBook;
  /** Commands that go from member to member, in the present term. */
  passed = new Passed();
  readonly reads: ReadBarriers;
  readonly sending = new Sending();
  /** In the order of the core. */
  readonly outstanding: Outstanding[] = [];
  /** Committed entries that wait to be applied. */
  readonly queue = new ApplyQueue();
  readonly stateWrites: StateWrites;
  /** Snapshots on their way to followers. */
  readonly transfers = new Map<RaftId, Transfer>();
  readonly arrivals = new Arrivals();

  // What a member does besides: each is described where it is done.
  readonly elections = new Elections();
  readonly waits = new Waits();
  readonly duties = new Duties();
  readonly fitness = new Fitness();
  readonly reports = new Reports();
  readonly met = new Met();
  readonly comparison = new Comparison();
  readonly forgotten = new Forgotten();

  // Listeners of the floors above.
  readonly onEvents = new Listeners<[events: readonly v1.IEvent[], revision: Index]>();
  readonly onLocks = new Listeners<[changed: readonly ClaimRecord[], revision: Index]>();
  readonly onResync = new Listeners<[revision: Index]>();
  readonly onRole = new Listeners<[info: LeaderInfo]>();
  readonly onFrame = new Listeners<[from: RaftId, frame: v1.IPeerFrame]>();

  readonly ticker: Ticker;
  readonly rest = new Rest();
  ticks = 0;
  private turnDue = false;
  private turnDueNow = false;

  constructor(
    readonly deps: ReplicaDeps,
    restored: Restored,
    private readonly driver: Driver,
  ) {
    const { runtime, config } = deps;
    this.config = config;
    this.raftId = config.raftId;
    this.clock = runtime.clock;
    this.scheduler = runtime.scheduler;
    this.random = runtime.random;
    this.meter = runtime.meter;
    this.log = runtime.log.child({ part: "replica" });
    this.storage = deps.storage;
    this.boot = 1 + runtime.random.below(2 ** 32) * 2 ** 20 + runtime.random.below(2 ** 20);
    this.raft = restored.raft;
    this.machine = restored.machine;
    this.position = restored.position;
    this.terms = restored.terms;
    this.time.reset(restored.machine.cluster().clusterTimeMs);
    this.book = new ProposalBook(config.pendingProposalsMax);
    this.reads = new ReadBarriers(this.boot);
    this.stateWrites = new StateWrites(restored.position.index, restored.cutIndex);
    const lateMs = config.tickMs * config.heartbeatTicks;
    this.ticker = new Ticker(this.clock, this.scheduler, () => driver.untilNextTick(this), lateMs, {
      tick: (ms) => {
        deps.onTick?.(ms);
        driver.tick(this);
      },
      stalled: (ms) => driver.stalled(this, ms),
      isExact: () => this.rest.ticks === 1,
    });
    this.transport = deps.createTransport(driver.peerEvents(this), driver.introductions(this));
  }

  /** Why this member takes nothing new; null when it does. */
  get refusal(): v1.IErrorDetail | null {
    const { name } = this.config;
    const { wrong } = this.comparison;
    // Also once it has stopped: a call that storage has held up is then sent to another node.
    if (this.stopping) return errorDetail(ErrorCode.STOPPING, `${name} is stopping`);
    if (this.dead !== null) return errorDetail(ErrorCode.STORAGE_FAILED, this.dead);
    return wrong === "" ? null : errorDetail(ErrorCode.NOT_READY, `${name}: ${wrong}`, { retryAfterMs: 100 });
  }

  /** Asks for a turn in the next phase of the loop: it gathers what else the present one brings. */
  schedule(): void {
    if (this.turnDue || this.dead !== null) return;
    this.turnDue = true;
    this.scheduler.soon(() => {
      this.turnDue = false;
      if (this.dead === null) this.driver.turn(this);
    });
  }

  /** Asks for a turn at the end of what runs now: for news that is complete and that others wait for. */
  scheduleNow(): void {
    if (this.turnDueNow || this.dead !== null) return;
    this.turnDueNow = true;
    afterThis(() => {
      this.turnDueNow = false;
      if (this.dead === null) this.driver.turn(this);
    });
  }
}

/** The listeners for one thing. Those that leave while it is told are not called any more. */
export class Listeners<Args extends readonly unknown[]> {
  private readonly all = new Set<(...args: Args) => void>();

  /** The returned function ends it; calling it again does nothing. */
  add(listener: (...args: Args) => void): () => void {
    const own = (...args: Args): void => listener(...args);
    this.all.add(own);
    return () => void this.all.delete(own);
  }

  emit(...args: Args): void {
    for (const listener of this.all) listener(...args);
  }
}
