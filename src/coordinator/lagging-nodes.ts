import type { Lag, Replica } from "../replica/index.js";
import { v1 } from "../wire/index.js";

/** A node may lag for one lease plus this time. So a dead or paused node loses its lease first, and leadership has time to move. */
const LAG_TIMEOUT_MS = 2_000;

const CAUSES: Record<NonNullable<Lag["fault"]>, string> = {
  link: "it has no working link to the leader",
  disk: "its log disk is too slow to follow the log",
  pace: "it falls further and further behind the log",
};

export interface LaggingNodesHost {
  readonly replica: Pick<Replica, "state" | "health" | "propose">;
  readonly leaseMs: number;
  /** False for a node whose failover has begun, or which still has time to reconnect after a partition. */
  mayRevoke(node: string): boolean;
}

/**
 * At the leader: revokes the lease of a node that cannot follow the log. Its heartbeats may still reach a majority, but
 * its own clients wait for entries that it never applies, and those of other nodes for its part in their locks. A node
 * keeps its lease while it catches up, receives a snapshot, or is busy like the leader: a failover would only add load.
 */
export class LaggingNodes {
  private isProposing = false;

  constructor(private readonly host: LaggingNodesHost) {}

  tick(): void {
    const { replica, leaseMs } = this.host;
    if (this.isProposing || replica.state.cluster().pause) return;
    const serving = [...replica.state.nodes()].filter(
      ({ status, foreign, fencing, revokedFor }) =>
        status === v1.NodeStatus.NODE_UP && !foreign && !fencing && !revokedFor,
    );
    if (serving.length < 2) return;
    for (const { name, fault, faultForMs } of replica.health().lags) {
      const node = serving.find((each) => each.name === name);
      if (!node || fault === null || faultForMs < leaseMs + LAG_TIMEOUT_MS || !this.host.mayRevoke(name))
        continue;
      this.isProposing = true;
      const revokeNodeLease = { node: name, incarnation: node.incarnation, cause: CAUSES[fault] };
      void replica.propose({ revokeNodeLease }).then(() => (this.isProposing = false));
      return;
    }
  }
}
