import {
  type ConfState,
  type Effects,
  type Message,
  MessageKind,
  type RaftOptions,
} from "../../../src/raft/index.js";
import { EMPTY_CONF_STATE } from "../../raft/support/members.js";
import { CALM, SimNetwork } from "../../../src/testing/sim/network.js";
import { SimClock, Simulation } from "../../../src/testing/sim/index.js";
import { converge, latestLeader } from "./convergence.js";
import { CoreChecks } from "./core-checks.js";
import { CoreClient, type RegisterHistory } from "./core-client.js";
import { CoreDisk, SOUND_DISK } from "./core-disk.js";
import { CoreFaults } from "./core-faults.js";
import { CoreNode, type NodeEvents, type Packet } from "./core-node.js";
import { CoreOperator } from "./core-operator.js";
import { drawExtraFaults, NO_EXTRA_FAULTS } from "./extra-faults.js";
import { ExtraInjector } from "./extra-injector.js";
import { OtherVersion } from "./other-version.js";
import { emptyState, type RegisterState } from "./register-state.js";
import { type CoreSettings, drawSettings } from "./swarm.js";

/**
 * The consensus core under simulation: members on simulated disks and clocks, a network, clients, an operator, faults,
 * and all checkers. The shell around the core is `CoreNode`; everything else of the product stays out, which makes it
 * fast enough for thousands of seeds.
 */
export class CoreWorld implements NodeEvents {
  readonly sim: Simulation;
  readonly settings: CoreSettings;
  readonly checks: CoreChecks;
  readonly network: SimNetwork<Packet>;
  readonly history: RegisterHistory[] = [];
  readonly openWrites = new Map<number, RegisterHistory>();
  private readonly members = new Map<number, CoreNode>();
  private readonly faults: CoreFaults;
  readonly operator: CoreOperator;
  private readonly extras: ExtraInjector;
  private readonly crashPrng;
  private readonly hintPrng;
  private readonly otherVersion;
  /** The latest acknowledgements of each member. */
  private readonly acknowledgements = new Map<number, Packet[]>();
  private serial = 0;
  hostile = true;
  working = true;

  /** Without the extra faults a seed replays as it did before they existed. */
  constructor(seed: number, withExtraFaults = true) {
    this.sim = new Simulation(seed);
    const { seeds } = this.sim;
    const extra = withExtraFaults ? drawExtraFaults(seeds.stream("extra faults")) : NO_EXTRA_FAULTS;
    const drawn = drawSettings(seeds.stream("swarm"));
    const { noticeMaxUs, tornWriteRate } = extra;
    this.settings = {
      ...drawn,
      extra,
      voters: extra.voters || drawn.voters,
      disk: { ...drawn.disk, noticeMaxUs, tornWriteRate },
    };
    this.network = new SimNetwork(this.sim, seeds.stream("network"), (from, to, packet) =>
      this.arrive(from, to, packet),
    );
    this.network.faults = this.settings.network;
    this.checks = new CoreChecks(this.sim, (id) => this.members.get(id)?.disk ?? null);
    this.crashPrng = seeds.stream("crash between effects");
    this.faults = new CoreFaults(this, seeds.stream("faults"));
    this.operator = new CoreOperator(this, seeds.stream("operator"));
    this.extras = new ExtraInjector(this, seeds.stream("extra injector"));
    this.hintPrng = seeds.stream("hints");
    this.otherVersion = new OtherVersion(extra, this.hintPrng, this.sim.tally);
    this.bootstrap();
  }

  get oracle(): CoreChecks["oracle"] {
    return this.checks.oracle;
  }

  nextSerial(): number {
    return ++this.serial;
  }

  nodes(): readonly CoreNode[] {
    return [...this.members.values()];
  }

  node(id: number): CoreNode | undefined {
    return this.members.get(id);
  }

  /** All first members start from one snapshot: state at `startIndex` in term 1. */
  private bootstrap(): void {
    const { voters, learners, startIndex } = this.settings;
    const ids = Array.from({ length: voters + learners }, (_, i) => i + 1);
    const confState: ConfState = {
      ...EMPTY_CONF_STATE,
      voters: ids.slice(0, voters),
      learners: ids.slice(voters),
    };
    for (const id of ids) {
      this.makeNode(id, { ...emptyState(), index: startIndex, term: 1, confState, confIndex: startIndex });
    }
    this.sim.tally.situation(`group of ${voters}`);
    this.noteSettings(ids);
  }

  private noteSettings(ids: readonly number[]): void {
    const { settings, sim } = this;
    const note = (holds: boolean, name: string): void => {
      if (holds) sim.tally.situation(`setting: ${name}`);
    };
    note(settings.startIndex > 2 ** 52, "indices near 2^53");
    note(settings.startIndex > 2 ** 30 && settings.startIndex < 2 ** 32, "indices beyond 2^31");
    note(settings.inflightMessagesMax === 1, "window of one message");
    note(settings.inflightBytesMax <= 100, "window of few bytes");
    note(settings.appendBytesMax <= 1, "one entry an append");
    note(settings.readMode === "lease", "lease reads");
    note(new Set(ids.map(settings.preVote)).size > 1, "members with different settings");
    note(settings.compactEvery <= 4 && settings.logKept <= 1, "log forgotten after every few entries");
    note(settings.committedBytesMax === 1, "apply one entry at a time");
  }

  private makeNode(id: number, state: RegisterState): CoreNode {
    const { sim, settings } = this;
    const clockPrng = sim.seeds.stream(`clock ${id}`);
    const rate = 1 + settings.driftMax * (2 * clockPrng.fraction() - 1);
    const clock = new SimClock(sim, rate, clockPrng.below(1_000_000));
    const disk = new CoreDisk(sim, sim.seeds.stream(`disk ${id}`), state);
    disk.faults = settings.disk;
    if (state.term > 0) disk.hardState = { term: state.term, vote: 0, commit: state.index };
    const node = new CoreNode(
      id,
      sim,
      clock,
      disk,
      sim.seeds.stream(`node ${id}`),
      settings,
      this.raftOptions(id, clock),
      this,
    );
    this.members.set(id, node);
    sim.after(clockPrng.below(50_000), () => node.start());
    return node;
  }

  private raftOptions(id: number, clock: SimClock): RaftOptions {
    const { settings } = this;
    const prng = this.sim.seeds.stream(`core ${id}`);
    // One tick for the phase of the others' timers, and twice the drift between any two clocks.
    const leaseMs = (settings.electionTicks - 1) * settings.tickMs * (1 - 4 * settings.driftMax);
    return {
      id,
      electionTicks: settings.electionTicks,
      heartbeatTicks: settings.heartbeatTicks,
      preVote: settings.preVote(id),
      checkQuorum: settings.checkQuorum(id),
      appendBytesMax: settings.appendBytesMax,
      inflightMessagesMax: settings.inflightMessagesMax,
      inflightBytesMax: settings.inflightBytesMax,
      uncommittedBytesMax: settings.uncommittedBytesMax,
      committedBytesMax: settings.committedBytesMax,
      readMode: settings.readMode,
      ...(settings.readMode === "lease"
        ? { lease: { nowMs: () => clock.monotonicMs(), durationMs: leaseMs } }
        : {}),
      stepDownOnRemoval: true,
      confChangeValidation: true,
      random: (bound) => prng.below(bound),
    };
  }

  addNode(): CoreNode {
    return this.makeNode(Math.max(...this.members.keys()) + 1, emptyState());
  }

  /**
   * At most one lost disk at a time among the members, in a group that survives it: also in the configuration that is
   * still on its way through the log. A removal that was proposed before and takes effect after would leave two voters,
   * and one of them lost.
   */
  mayWipe(node: CoreNode): boolean {
    if (this.changeInProgress()) return false;
    for (const other of this.members.values()) {
      const config = other.state.confState;
      if (config.votersOutgoing.length > 0) return false;
      if (config.voters.includes(node.id) && config.voters.length < 3) return false;
      for (const id of [...config.voters, ...config.learners]) if (this.members.get(id)?.doomed) return false;
    }
    return true;
  }

  /** Until a member has applied the entry at that index, a change may still be in a log or on the network. */
  private changeInProgress(): boolean {
    let proposedAt = 0;
    let appliedTo = 0;
    for (const { changeProposedAt, state } of this.members.values()) {
      proposedAt = Math.max(proposedAt, changeProposedAt);
      appliedTo = Math.max(appliedTo, state.index);
    }
    return proposedAt > appliedTo;
  }

  // NodeEvents

  send(node: CoreNode, message: Message, state: RegisterState | null): void {
    this.checks.leaving(node, message);
    const packet = {
      message: this.hostile ? this.otherVersion.send(node, message) : message,
      state,
      life: node.life,
      incarnation: this.members.get(message.to)?.incarnation ?? 0,
    };
    if (message.kind === MessageKind.AppendResponse && !message.reject) this.remember(packet);
    this.network.send(node.id, message.to, packet);
  }

  private remember(packet: Packet): void {
    const { from } = packet.message;
    const latest = this.acknowledgements.get(from);
    if (latest === undefined) this.acknowledgements.set(from, [packet]);
    else if (latest.push(packet) > 8) latest.shift();
  }

  replayAcknowledgements(id: number): void {
    for (const packet of this.acknowledgements.get(id) ?? []) {
      this.sim.tally.fault("acknowledgement of a former membership replayed");
      const { to } = packet.message;
      this.sim.after(this.hintPrng.below(100_000), () => this.arrive(id, to, packet));
    }
  }

  private arrive(from: number, to: number, packet: Packet): void {
    const node = this.members.get(to);
    if (node === undefined || node.wiped || !node.running) return;
    if (node.incarnation !== packet.incarnation) {
      this.sim.tally.situation("message to a former incarnation refused");
      return;
    }
    const sender = this.members.get(from) as CoreNode;
    if (sender.life !== packet.life) this.sim.tally.situation("message from an earlier life delivered");
    const { message } = packet;
    this.sim.trace.event(
      this.sim.nowUs,
      "delivered",
      from * 64 + to,
      message.kind,
      message.term,
      message.index,
    );
    this.checks.delivered(message);
    node.receive(packet);
  }

  afterTurn(node: CoreNode, effects: Effects | null): void {
    this.checks.turn(node);
    if (effects === null) return;
    const { role, transferEnded } = effects;
    if (role !== null) {
      this.sim.trace.event(this.sim.nowUs, role.role, node.id, role.term, role.leader, node.life);
      // With turns in common a rejection may have told of commits since: the core itself asserts when it campaigns.
      const campaigns = role.role === "candidate" || role.role === "pre-candidate";
      if (campaigns && this.settings.extra.turnMaxUs === 0) this.checks.campaigns(node);
      if (role.role === "leader") this.checks.elected(node, role.term);
    }
    if (transferEnded !== null) {
      this.sim.tally.situation(`transfer ended: ${transferEnded.reason ?? "done"}`);
    }
  }

  logged: NodeEvents["logged"] = (node, batch) => this.checks.logged(node, batch);
  committed: NodeEvents["committed"] = (node, entries) => this.checks.committed(node, entries);
  applied: NodeEvents["applied"] = (node, entry, state) => this.checks.applied(node, entry, state);
  restored: NodeEvents["restored"] = (node) => this.checks.restored(node);

  crashHere(node: CoreNode): boolean {
    const { crashBetweenRate } = this.settings;
    if (!this.hostile || crashBetweenRate === 0 || !this.crashPrng.chance(crashBetweenRate)) return false;
    this.sim.tally.fault("crash between two effects");
    node.crash(this.crashPrng.chance(0.3));
    this.faults.restartLater(node);
    return true;
  }

  stopped(node: CoreNode): void {
    node.crash(false);
    this.faults.restartLater(node);
  }

  // Phases

  /** Faults and work, then only work on a healed group. Throws a Violation, or whatever the core asserts. */
  run(): void {
    this.faults.start();
    this.operator.start();
    this.extras.start();
    const { clients, safetyUs } = this.settings;
    for (let i = 1; i <= clients; i++) {
      new CoreClient(i, this, this.sim.seeds.stream(`client ${i}`)).start();
    }
    this.sim.runUntil(safetyUs);
    this.heal();
    converge(this);
    this.history.push(...this.openWrites.values());
    this.oracle.finish(latestLeader(this)?.state.index ?? 0);
  }

  private heal(): void {
    this.hostile = false;
    this.network.faults = CALM;
    this.network.heal();
    const { settings } = this;
    settings.snapshotFailRate = 0;
    settings.slowApplyRate = 0;
    settings.crashBetweenRate = 0;
    for (const node of this.members.values()) {
      node.disk.faults = SOUND_DISK;
      node.disk.hungUntilUs = 0;
      node.disk.fullUntilUs = 0;
      node.clock.setRate(1);
      node.pause(false);
      node.start();
    }
  }
}
