import type { Subject } from "../access/subject.js";
import type { View } from "../access/views.js";
import type { Runtime } from "../runtime/api.js";
import type { Replica, Sender } from "../replica/index.js";
import { Ticker } from "../replica/index.js";
import type { StateView } from "../state/index.js";
import { HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { EventKind, type Take } from "./api.js";
import { keyAnswer, rejectQuery, viewOf } from "./caller-gate.js";
import { gate } from "./command-gate.js";
import type { CoordinatorConfig } from "./config.js";
import { Departures } from "./departures.js";
import { FailureDetector } from "./failure-detector.js";
import { Fencing, type FencingHost } from "./fencing.js";
import { grantWaitConditions } from "./grant-wait.js";
import { HeartbeatRelay } from "./heartbeat-relay.js";
import { keyConditions } from "./key-checks.js";
import { keyPage } from "./key-pages.js";
import { LaggingNodes } from "./lagging-nodes.js";
import { LeasePromises, type Revocation } from "./lease-promises.js";
import { NameAudit } from "./name-audit.js";
import { NamedLockService } from "./named-locks/service.js";
import { isFailoverPaused } from "./pause.js";
import { ReadTurns } from "./read-turns.js";
import { SeenGroups } from "./seen-groups.js";
import { respondToQuery } from "./state-queries.js";
import { type Watch, WatchHub, type WatchSink } from "./watch-hub.js";
import { type Condition, condition, ofNode } from "../wire/conditions.js";
import { stateBytesOf } from "./state-bytes.js";

/** How often departures, and the nodes that a snapshot has brought, are looked at. */
const LOOK_MS = 600;
/** The same of promises while a node is about to be declared down, and how often a revocation is told to the leader again. */
const LEASE_TICK_MS = 25;
const REVOKED_REPEAT_MS = 100;
/** By then, a revocation that leads to a failover has done so. */
const LASTING_LEASES = 4;
/** A watch outlasts an ordinary election. */
const WATCH_LEADERLESS_MS = 2_000;

/** What a coordinator is made of. */
export interface CoordinatorDeps
  extends Pick<FencingHost, "fence" | "fenceBegan" | "unfence" | "stopOwn" | "lacksMount"> {
  readonly runtime: Runtime;
  readonly replica: Replica;
  readonly config: CoordinatorConfig;
}

/**
 * The coordinator's logic without a wire: commands and queries of file servers, their leases, events. The gRPC service
 * and the client in the same process are both thin skins over it.
 */
export class Coordinator {
  readonly config: CoordinatorConfig;
  readonly hub: WatchHub;
  readonly promises: LeasePromises;
  readonly detector: FailureDetector;
  readonly fencing: Fencing;
  readonly locks: NamedLockService;
  readonly groups: SeenGroups;
  /** True when none of these shares is known to answer on this host. Set by the file node beside it. */
  stalledToo: (shares: readonly string[]) => boolean = () => false;
  private readonly departures: Departures;
  private readonly readTurns: ReadTurns;
  private readonly relay: HeartbeatRelay;
  /** The watches of callers from outside, each with what ends it. */
  private readonly outsideWatches = new Map<Watch, (error: v1.IErrorDetail) => void>();
  private readonly laggingNodes: LaggingNodes;
  private readonly replica: Replica;
  private readonly runtime: Runtime;
  private readonly ticker: Ticker;
  private readonly endings: (() => void)[];
  private toldMs = -Infinity;
  /** When the present tick began to wait for the event loop's poll phase, which can take long under load. */
  private polledMs = 0;
  /** The latest membership change, and when this member first saw it. */
  private change = { confIndex: -1, seenMs: 0 };
  private wasReady = false;
  private leaderId = 0;
  /** Since when no leader is known. */
  private leaderlessMs: number;

  constructor(deps: CoordinatorDeps) {
    const { runtime, replica, config } = deps;
    this.config = config;
    this.replica = replica;
    this.runtime = runtime;
    this.leaderlessMs = runtime.clock.monotonicMs();
    this.relay = new HeartbeatRelay(replica, runtime, config, (request) => this.heartbeat(request));
    this.locks = new NamedLockService(replica, runtime, config.name);
    this.readTurns = new ReadTurns(runtime.scheduler);
    this.groups = new SeenGroups(replica);
    this.hub = new WatchHub(
      config,
      runtime.scheduler,
      replica.appliedIndex,
      () => replica.appliedIndex,
      () => replica.state.cluster().clusterId,
    );
    this.promises = new LeasePromises(
      config,
      runtime.clock,
      () => replica.state,
      (node, incarnation, leaseEpoch) => replica.revocations.isDurable(node, incarnation, leaseEpoch),
    );
    this.fencing = new Fencing({ ...deps, promises: this.promises });
    this.detector = new FailureDetector({
      config,
      clock: runtime.clock,
      log: runtime.log,
      state: () => replica.state,
      conf: () => replica.status().raft.config,
      ready: ({ node, processEnded }) =>
        replica.leader().ready &&
        !isFailoverPaused(replica.state, node) &&
        (processEnded || this.haveOldGrantsExpired(node)),
      mayReinstate: () => replica.leader().ready,
      propose: (command) => replica.propose(command),
      ...(deps.fence === undefined ? {} : { fencing: this.fencing }),
    });
    this.departures = new Departures({
      nowMs: () => runtime.clock.monotonicMs(),
      state: () => replica.state,
      ready: () => replica.leader().ready,
      propose: (command) => replica.propose(command),
    });
    this.laggingNodes = new LaggingNodes({
      replica,
      leaseMs: config.leaseMs,
      mayRevoke: (node) => !this.detector.hasMajority(node) && !this.promises.hasGrace(node),
    });
    this.endings = [
      ...(runtime.audit ? new NameAudit(replica, runtime.audit).endings : []),
      replica.onEvents((events, revision) => this.hub.push(events, revision)),
      replica.onEvents((events, revision) => {
        for (const { kind, nodeRecord } of events) {
          if (kind !== EventKind.nodeUp) continue;
          replica.revocations.registered(nodeRecord?.name ?? "", nodeRecord?.incarnation ?? 0, revision);
          this.promises.registered(nodeRecord?.name ?? "");
        }
      }),
      replica.onResync((revision) => this.hub.resync(revision)),
      replica.onPeerFrame((from, frame) => {
        const ended = frame.heartbeat?.ended;
        if (ended) return void this.processEnded(ended.node ?? "", ended.secret ?? new Uint8Array(0));
        if (frame.heartbeat) return this.relay.received(from, frame.heartbeat);
        if (!frame.leaseRevoked) return;
        if (frame.leaseRevoked.stop) return this.fencing.received(from, frame.leaseRevoked);
        this.fencing.noteMount(from, frame.leaseRevoked);
        this.detector.revoked(from, frame.leaseRevoked);
        this.ticker.hasten();
      }),
      replica.onRoleChange((info) => this.roleChanged(info.ready, info.leaderId)),
    ];
    // Heartbeats may wait unread in the sockets, and no tick in between would have told: one poll phase always passes before
    // anything is revoked.
    this.ticker = new Ticker(runtime.clock, runtime.scheduler, () => this.pauseMs(), -Infinity, {
      tick: () => this.tick(),
      stalled: (lateMs) => {
        this.polledMs = runtime.clock.monotonicMs();
        if (lateMs > LEASE_TICK_MS * 2) runtime.meter.count("coordinator_stalls");
        if (lateMs > config.leaseMs / 2) this.promises.rejoined(lateMs);
      },
    });
    this.checkMembership();
    this.ticker.start();
  }

  private checkMembership(): void {
    const { config, confIndex } = this.replica.status().raft;
    const { voters, votersOutgoing } = config;
    if (confIndex !== this.change.confIndex)
      this.change = { confIndex, seenMs: this.runtime.clock.monotonicMs() };
    if (![...voters, ...votersOutgoing].includes(this.config.raftId)) this.promises.awaitsPromotion();
  }

  /** After two membership changes, a majority that has granted a lease need share no member with one that revokes it. */
  private haveOldGrantsExpired(node: string): boolean {
    this.checkMembership();
    return this.runtime.clock.monotonicMs() - this.change.seenMs > this.promises.leaseMsOf(node);
  }

  private roleChanged(ready: boolean, leaderId: number): void {
    this.detector.leaderIs(leaderId);
    // A new leader has none of the revocations that were told to the old one.
    if (leaderId !== this.leaderId) this.toldMs = -Infinity;
    if (leaderId !== this.leaderId && leaderId !== 0) this.promises.contact();
    if (leaderId === 0 && this.leaderId !== 0) this.leaderlessMs = this.runtime.clock.monotonicMs();
    this.leaderId = leaderId;
    if (ready && !this.wasReady) {
      this.fencing.becameReady();
      this.detector.becameReady();
    }
    this.wasReady = ready;
    if (leaderId !== 0) this.tell(this.promises.standing());
  }

  /** Until the next promise lapses; shorter while a node is about to be declared down. */
  private pauseMs(): number {
    if (this.detector.busy) return LEASE_TICK_MS;
    return Math.min(LOOK_MS, Math.max(LEASE_TICK_MS, this.promises.nextLapseMs()));
  }

  private tick(): void {
    // A node that is cut off during work on the network keeps the lease that it had. Without a leader nobody could act on a
    // revocation, and this member may be the one that is cut off.
    const mayLapse = (node: string) =>
      !isFailoverPaused(this.replica.state, node) && this.replica.leader().leaderId !== 0;
    this.checkMembership();
    const revoked = this.promises.revoked(mayLapse, this.polledMs);
    for (const revocation of revoked) if (revocation.fresh) this.persist(revocation);
    this.tell(revoked);
    this.detector.tick();
    this.fencing.tick();
    this.laggingNodes.tick();
    this.departures.tick();
    this.groups.tick();
    this.endStaleWatches();
  }

  /** Progress frames with an old revision would tell a watcher that nothing has happened. */
  private endStaleWatches(): void {
    const hasLeader = this.replica.leader().leaderId !== 0;
    if (hasLeader || this.runtime.clock.monotonicMs() - this.leaderlessMs < WATCH_LEADERLESS_MS) return;
    const text = `${this.config.name} has no leader, so it hears of no events`;
    for (const [watch, end] of this.outsideWatches) {
      this.unwatch(watch);
      end(errorDetail(ErrorCode.NO_QUORUM, text, { next: "watch at another node, from the same revision" }));
    }
  }

  /** The events that this caller may see. `end` is called if the watch ends from this side. */
  watchFor(
    subject: Subject,
    request: v1.IWatchRequest,
    sink: WatchSink,
    end: (error: v1.IErrorDetail) => void,
  ): Watch {
    const filter = {
      node: request.node ?? "",
      kinds: new Set(request.kinds ?? []),
      ownKeys: request.ownKeys === true,
    };
    const view = this.viewOf(subject);
    const watch = this.hub.watch(Number(request.fromRevision ?? 0), filter, (response) =>
      sink({ ...response, events: response.events?.filter(view.hasEvent).map(view.event) ?? [] }),
    );
    this.outsideWatches.set(watch, end);
    return watch;
  }

  unwatch(watch: Watch): void {
    this.outsideWatches.delete(watch);
    this.hub.unwatch(watch);
  }

  private persist({ node, incarnation, heartbeatSilentMs }: Revocation): void {
    this.runtime.log.warn({ about: node, incarnation, heartbeatSilentMs }, "node lease revoked");
    this.runtime.meter.count("leases_revoked");
    const { revocations, appliedIndex } = this.replica;
    revocations.add({ node, incarnation, revision: appliedIndex }, () => this.tellAtOnce());
  }

  private tellAtOnce(): void {
    this.toldMs = -Infinity;
    this.tell(this.promises.standing());
  }

  /** Says to the leader which promises have ended. A process that has ended asks for no lease, so that needs no disk. */
  private tell(all: readonly Revocation[]): void {
    const revoked = all.filter(
      ({ node, incarnation, leaseEpoch, processEnded }) =>
        processEnded || this.replica.revocations.isDurable(node, incarnation, leaseEpoch),
    );
    const now = this.runtime.clock.monotonicMs();
    if (revoked.length === 0 || now - this.toldMs < REVOKED_REPEAT_MS) return;
    this.toldMs = now;
    this.ticker.hasten();
    const { leaderId, isLeader } = this.replica.leader();
    for (const revocation of revoked) {
      const { node, incarnation, leaseEpoch, heardAgain, processEnded } = revocation;
      const silentMs = Math.round(revocation.silentMs);
      const heartbeatSilentMs = Math.round(revocation.heartbeatSilentMs);
      const leaseRevoked = {
        node,
        incarnation,
        silentMs,
        heartbeatSilentMs,
        processEnded,
        leaseEpoch,
        heardAgain,
        ...(this.fencing.lacksMount(this.config.raftId) && { lacksMount: true }),
      };
      // Kept here too: if this member is elected next, it has its own revocation at once.
      this.detector.revoked(this.config.raftId, leaseRevoked);
      if (!isLeader && leaderId !== 0) this.replica.sendToPeer(leaderId, { leaseRevoked });
    }
  }

  /** A command of a file server. Never rejects. `take` is called before any event of the same entry is told. */
  execute(command: v1.ICommand, deadlineMs?: number, take?: Take): Promise<v1.ICommandResult> {
    return new Promise((resolve) =>
      this.executeWith(command, deadlineMs, (result) => {
        take?.(result);
        resolve(result);
      }),
    );
  }

  /** The same with a callback. Every command from outside this process needs its `sender`, or it would take no turns with the others. */
  executeWith(
    command: v1.ICommand,
    deadlineMs: number | undefined,
    done: (result: v1.ICommandResult) => void,
    sender?: Sender,
  ): void {
    const problem = gate(command) ?? this.registrationProblem(command.registerNode?.node);
    if (problem !== null) return done({ error: problem });
    const bytes = v1.Command.encode(command).finish();
    if (bytes.length > limits.commandBytesMax)
      return done({
        error: errorDetail(
          ErrorCode.LIMIT_EXCEEDED,
          `the command has ${bytes.length} bytes; at most ${limits.commandBytesMax} are allowed`,
        ),
      });
    const load = bytes.length + stateBytesOf(command, this.replica.state);
    this.replica.proposeEncoded(bytes, deadlineMs ?? this.defaultDeadline(), done, sender, load);
  }

  /** Rejects a node that would lose its lease again at once: its member was removed, or cannot follow the log. */
  private registrationProblem(node: v1.INodeRecord | null | undefined): v1.IErrorDetail | null {
    if (!node || node.foreign) return null;
    if (node.name === this.config.name && this.replica.health().hasStalledDisk)
      return errorDetail(ErrorCode.NOT_READY, `the log disk of ${node.name} is too slow to follow the log`);
    if (node.name === this.config.name && this.replica.health().isBehind)
      return errorDetail(ErrorCode.NOT_READY, `${node.name} has yet to catch up with the log`);
    if (this.promises.isMember(node.name ?? "")) return null;
    return errorDetail(ErrorCode.UNKNOWN_MEMBER, `${node.name} is no longer a member of the cluster`, {
      next: `stop ${node.name}`,
    });
  }

  private defaultDeadline(): number {
    return this.runtime.clock.monotonicMs() + this.config.callTimeoutMs;
  }

  /** Reads the state; linearizable unless `stale` is set. Never rejects. */
  async query(query: v1.IStateQuery, deadlineMs?: number): Promise<v1.IStateAnswer> {
    try {
      if (!query.stale) await this.replica.readBarrier(deadlineMs ?? this.defaultDeadline());
      return respondToQuery(query, this.replica.state, this.replica.appliedIndex);
    } catch (error) {
      return { error: HoldfastError.from(error).toDetail() };
    }
  }

  /** The same for a caller from outside this process. */
  async queryFor(
    subject: Subject,
    query: v1.IStateQuery,
    deadlineMs?: number,
    sender: Sender = { client: subject.address, isGone: false },
  ): Promise<v1.IStateAnswer> {
    const rejection = rejectQuery(subject, query);
    if (rejection !== null) return { error: rejection };
    try {
      if (!query.stale) await this.replica.readBarrier(deadlineMs ?? this.defaultDeadline());
      return await this.readTurns.run(sender, () => this.respondTo(subject, query));
    } catch (error) {
      return { error: HoldfastError.from(error).toDetail() };
    }
  }

  private respondTo(subject: Subject, query: v1.IStateQuery): v1.IStateAnswer {
    const { state, appliedIndex: revision } = this.replica;
    const view = this.viewOf(subject);
    if (query.key) return keyAnswer(subject, view, query.key, respondToQuery(query, state, revision));
    if (query.keys) return { revision, ...keyPage(state, query.keys, view) };
    return view.answer(respondToQuery(query, state, revision));
  }

  get state(): StateView {
    return this.replica.state;
  }

  viewOf(subject: Subject): View {
    return viewOf(subject, this.replica);
  }

  heartbeat(request: v1.IHeartbeatRequest): v1.IHeartbeatResponse {
    const response = this.promises.heartbeat(request, this.voterCount());
    if (response.granted) {
      response.voters = this.replica.currentVoters();
      response.granted = response.voters.length > 0;
    }
    if (!request.stalledShares?.length) return response;
    if (this.stalledToo(request.stalledShares) || this.promises.mayStorageBeRecovering(request.node ?? ""))
      response.stalledToo = true;
    return response;
  }

  /** A heartbeat from outside, which may ask for the verdict of all voters. */
  heartbeatWith(request: v1.IHeartbeatRequest, respond: (response: v1.IHeartbeatResponse) => void): void {
    if (request.forward) this.relay.forward(request, respond);
    else respond(this.heartbeat(request));
  }

  /** A watchdog's report from outside. That of a foreign file server may reach only one node, so all members are told. */
  async reportEnd(node: string, secret: Uint8Array): Promise<void> {
    if (node === "") return this.locks.processEnded(secret);
    if (this.replica.state.node(node)?.foreign) this.relay.toOthers({ ended: { node, secret } });
    const rejected = this.processEnded(node, secret);
    if (rejected !== null) throw HoldfastError.fromDetail(rejected);
  }

  /** A node's watchdog says that the node's process has ended. Answers why it is not believed, or null. */
  processEnded(node: string, secret: Uint8Array): v1.IErrorDetail | null {
    const wasRevoked = this.promises.standing().some((revocation) => revocation.node === node);
    const rejected = this.promises.ended(node, secret);
    if (rejected !== null) return rejected;
    if (!wasRevoked) this.runtime.meter.count("leases_revoked");
    this.runtime.log.warn({ about: node }, "the process of a node has ended");
    this.tellAtOnce();
    return null;
  }

  /** Fences that fail, and the nodes that would lose their lease if one more coordinator stopped. */
  conditions(): Condition[] {
    const ungranted = this.promises
      .standing()
      .filter(({ node }) => node !== this.config.name)
      .filter(
        ({ node, heartbeatSilentMs }) => heartbeatSilentMs > LASTING_LEASES * this.promises.leaseMsOf(node),
      )
      .map(({ node }) =>
        condition(
          "LEASE_NOT_GRANTED",
          `it grants ${node} no lease until it hears that node's heartbeats again`,
          ofNode(node),
        ),
      );
    const { replica } = this;
    const ofCluster = replica.leader().isLeader
      ? [...keyConditions(replica.state), ...grantWaitConditions(replica.state, replica.clusterTimeMs())]
      : [];
    return [...this.fencing.conditions(), ...ungranted, ...ofCluster];
  }

  /** A stream of heartbeats ended, of the incarnation that sent the last one on it. */
  heartbeatsEnded(node: string, incarnation: number): void {
    this.promises.linkEnded(node, incarnation);
  }

  private voterCount(): number {
    let voters = 0;
    for (const member of this.replica.state.members()) if (!member.learner) voters++;
    return voters;
  }

  /** Ends timers and subscriptions; the replica is its owner's to stop. */
  stop(): void {
    this.ticker.stop();
    this.locks.stop();
    for (const end of this.endings) end();
  }
}

/** Makes a coordinator over a replica and starts its duties. */
export function createCoordinator(deps: CoordinatorDeps): Coordinator {
  return new Coordinator(deps);
}
