import type { ReplicaNode } from "../../../src/replica/replica.js";
import { ClusterChecks } from "../cluster-world/cluster-checks.js";
import { addressOf, type ClusterNode, type ClusterParts, memberOf } from "../cluster-world/cluster-node.js";
import { Watchdogs } from "../cluster-world/watchdogs.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { SimNetwork, type Simulation, Violation } from "../../../src/testing/sim/index.js";
import type { v1 } from "../../../src/wire/index.js";
import { changeOf, situationOf } from "./calls.js";
import { LeanLinks } from "./links.js";
import { LeanNode } from "./node.js";
import { Mounts } from "./mounts.js";
import { Outages, SECOND_US } from "./outages.js";
import { Outcomes } from "./outcomes.js";
import { LeanStreams } from "./streams.js";

const POLL_US = 50_000;

/** The hosts, links and share of one run, and the checks that hold at every moment. The first failure ends the run. */
export class LeanWorld implements ClusterParts {
  readonly settings;
  readonly network: SimNetwork<() => void>;
  readonly cutsOneConnection: boolean;
  readonly peers: LeanLinks;
  readonly streams: LeanStreams;
  readonly share: MemoryShare;
  readonly shareTimes;
  readonly members: readonly v1.IMemberRecord[];
  readonly replica;
  readonly nodes: LeanNode[] = [];
  readonly watchdogs: Watchdogs;
  readonly outages: Outages;
  readonly fences: Mounts;
  private checks = new ClusterChecks(this);
  private readonly outcomes = new Outcomes();
  private failure: unknown = null;

  constructor(readonly sim: Simulation) {
    const { seeds } = sim;
    const prng = seeds.stream("swarm");
    const settings = {
      nodes: prng.chance(0.1) ? 5 : 3,
      cutsOneConnection: prng.chance(0.6),
      scaleOut: prng.chance(0.5),
      compactsOften: prng.chance(0.25),
      shareMeanUs: prng.pick([100, 1_000, 4_000]),
      hasAcls: seeds.stream("ACLs").chance(0.2),
    };
    this.settings = settings;
    this.cutsOneConnection = settings.cutsOneConnection;
    this.network = new SimNetwork(sim, seeds.stream("network"), (_from, _to, run) => run());
    this.peers = new LeanLinks(this);
    this.streams = new LeanStreams(sim, this.network, seeds.stream("requests"), (request) => {
      this.failure ??= new Violation(
        "one outcome",
        `another call got the success of ${JSON.stringify(request)}`,
      );
    });
    this.streams.observer = {
      answered: (node, session, startUs, request, response, wasParked) => {
        const call = changeOf(request);
        if (call && !response.error) sim.tally.situation(situationOf(call));
        this.guard(() => this.outcomes.responded(session, request, response));
        this.guard(() => this.checks.answered(node, session, startUs, request, response, wasParked));
      },
      noticed: (...notice) => this.guard(() => this.checks.noticed(...notice)),
    };
    this.share = new MemoryShare(() => Math.floor(sim.nowUs / 1000));
    this.shareTimes = { meanUs: settings.shareMeanUs, hungUntilUs: 0, isSparse: true };
    this.replica = {
      shares: [{ name: "demo", continuouslyAvailable: true, scaleOut: settings.scaleOut }],
      ...(settings.compactsOften && { compactEntries: 40, compactKeepEntries: 10 }),
    };
    this.watchdogs = new Watchdogs(this, seeds.stream("companions"));
    this.outages = new Outages(sim);
    this.fences = new Mounts(this, seeds.stream("mounts"));
    this.members = Array.from({ length: settings.nodes }, () => memberOf(this.addNode(false).id));
  }

  addNode(joins: boolean): LeanNode {
    const id = this.nodes.length + 1;
    const rate = 0.995 + this.sim.seeds.stream(`clock ${id}`).fraction() / 100;
    const node = new LeanNode(id, this, rate, joins);
    this.nodes.push(node);
    return node;
  }

  node(name: string): LeanNode | undefined {
    return this.nodes.find((node) => node.name === name);
  }

  /** The ready leader of the latest term. */
  leader(): ReplicaNode | undefined {
    const leaders = this.nodes.flatMap(({ replica, paused }) =>
      !paused && replica?.leader().ready ? [replica] : [],
    );
    return leaders.sort((a, b) => b.leader().term - a.leader().term)[0];
  }

  /** Where SMB and NFS clients connect. In place of the virtual IPs, these are the nodes that hold a lease, if any does. */
  get addresses(): string[] {
    const serving = this.nodes.filter((node) => node.serves);
    return (serving.length > 0 ? serving : this.nodes).map(({ id }) => addressOf(id));
  }

  pause(us: number): Promise<void> {
    return new Promise((go) => this.sim.after(us, go));
  }

  /** Waits until nothing is `missing` any more. */
  async within(boundUs: number, checker: string, missing: () => readonly string[]): Promise<void> {
    for (const untilUs = this.sim.nowUs + boundUs; missing().length > 0; await this.pause(POLL_US))
      if (this.sim.nowUs > untilUs)
        throw new Violation(
          checker,
          `after ${boundUs / SECOND_US} s, ${missing().join(", ")}; faults: ${this.outages.describe()}`,
        );
  }

  /** Lets time pass until `program` has ended. Throws the first failure. */
  async run(program: Promise<void>): Promise<void> {
    let hasEnded = false;
    this.follow(program.then(() => (hasEnded = true)));
    await this.sim.runAsyncUntil(Infinity, () => {
      this.checks.nodes();
      return hasEnded || this.failure !== null;
    });
    if (this.failure !== null) throw this.failure;
  }

  /** After a restore or a recovery, terms and the epochs of sessions may repeat those of the lost part of the log. */
  forgetHistory(): void {
    this.checks = new ClusterChecks(this);
  }

  follow(task: Promise<unknown>): void {
    task.catch((error: unknown) => (this.failure ??= error));
  }

  private guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.failure ??= error;
    }
  }

  died(node: ClusterNode, reason: string): void {
    if (node.retired) node.crash(false);
    else this.failure ??= new Violation("node died", `${node.name}: ${reason}`);
  }

  declaredDown(name: string, incarnation: number): void {
    if (this.node(name)?.mayActAs(incarnation))
      this.failure ??= new Violation("declared down while it serves", `${name}, incarnation ${incarnation}`);
  }

  changedWithoutLease(node: ClusterNode, operation: string, path: string): void {
    this.failure ??= new Violation("change without a lease", `${node.name}: ${operation} ${path}`);
  }
}
