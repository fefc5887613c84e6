import { askOne } from "../admin/ask.js";
import { LOOK_MS } from "../admin/status.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import { type Condition, conditionIf, type ReportsConditions } from "../wire/conditions.js";
import { num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";

/** The longest pause between two rounds. Each is random, so that two nodes that stop do not keep blocking each other. */
const PAUSE_MS_MAX = 1_000;
/** A cluster counts as down after this long. An election, or one late response, is shorter. */
const DOWN_AFTER_MS = 10_000;

type PeerState = Pick<v1.INodeState, "leader" | "commit" | "health" | "departure">;

/** The Raft group, as the node that is to stop sees it. */
export interface Group {
  own(): {
    readonly id: number;
    readonly commit: number;
    readonly hasLeader: boolean;
    /** During a change of members there are two sets of voters, and each needs a majority. */
    readonly voterSets: readonly (readonly number[])[];
  };
  /** Null: that member does not respond. */
  ask(id: number): Promise<PeerState | null>;
}

/** The group of a running replica. */
export function groupOf(replica: Replica): Group {
  return {
    own() {
      const { id, commit, config } = replica.status().raft;
      const voterSets = [config.voters, config.votersOutgoing].filter((set) => set.length > 0);
      return { id, commit, hasLeader: replica.leader().leaderId !== 0, voterSets };
    },
    async ask(id) {
      const member = [...replica.state.members()].find(({ raftId }) => raftId === id);
      if (!member?.grpcAddress) return null;
      const state = await askOne(member.grpcAddress, "GetStatus", {}, LOOK_MS).catch(() => null);
      return state?.raftId === id ? state : null;
    },
  };
}

/** `free`: the node may stop. `needed`: the quorum depends on it. `useless`: its staying helps no voter that is meant to run. */
type Verdict = "free" | "needed" | "useless";

/**
 * Delays a node's stop until the other voters have a quorum without it. Kubernetes begins a rolling update at the last pod, whatever
 * the state of the others, so the node has to refuse by itself.
 *
 * A node announces `goes` before it asks the others for the last time, and counts no node that has announced it. Of two nodes that
 * ask at once, at least one therefore sees the other.
 */
export class Departure implements ReportsConditions {
  /** What `GetStatus` tells the other nodes. */
  state: "" | "waits" | "goes" = "";
  private reason = "";

  constructor(
    private readonly group: Group,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "random" | "log">,
  ) {}

  conditions(): Condition[] {
    return conditionIf("STOP_DELAYED", this.reason);
  }

  /** Resolves when the node may stop, or after `limitMs`. */
  async wait(limitMs: number): Promise<void> {
    const { clock, scheduler, random, log } = this.runtime;
    const endMs = clock.monotonicMs() + limitMs;
    let usefulMs = clock.monotonicMs();
    // A follower learns of a commit a moment later, so it is compared with the previous round.
    let { commit } = this.group.own();
    while (clock.monotonicMs() < endMs) {
      const next = this.group.own().commit;
      this.state = "waits";
      let verdict = await this.judge(commit);
      if (verdict === "free") {
        this.state = "goes";
        verdict = await this.judge(commit);
        if (verdict === "free") break;
        this.state = "waits";
      }
      if (verdict === "needed") usefulMs = clock.monotonicMs();
      else if (clock.monotonicMs() - usefulMs >= DOWN_AFTER_MS) break;
      if (this.reason === "") log.warn({ limitMs }, "the stop waits until the other voters have a quorum");
      this.reason = "the node was asked to stop, and waits until the other voters have a quorum without it";
      commit = next;
      await sleep(scheduler, 1 + random.below(PAUSE_MS_MAX));
    }
    this.state = "goes";
    this.reason = "";
  }

  /** A voter counts for the quorum once it has reached `commit`. */
  private async judge(commit: number): Promise<Verdict> {
    const { id, hasLeader, voterSets } = this.group.own();
    const voters = new Set(voterSets.flat());
    if (!voters.delete(id)) return "free";
    const peers = new Map(
      await Promise.all([...voters].map(async (voter) => [voter, await this.group.ask(voter)] as const)),
    );
    // The whole cluster is being stopped.
    if ([...peers.values()].every((peer) => peer?.departure)) return "free";
    const works = (peer: PeerState | null | undefined): peer is PeerState =>
      !!peer?.leader && peer.health !== "not-ready" && peer.departure !== "goes";
    const stays = (voter: number) => {
      const peer = peers.get(voter);
      return works(peer) && num(peer.commit) >= commit;
    };
    if (voterSets.every((set) => 2 * set.filter(stays).length > set.length)) return "free";
    return hasLeader && [...peers.values()].some((peer) => works(peer) && !peer.departure)
      ? "needed"
      : "useless";
  }
}
