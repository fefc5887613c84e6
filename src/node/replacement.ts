import { askEach, askOne } from "../admin/ask.js";
import { continueReplacements, newestOf } from "../admin-server/replace-member.js";
import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { every } from "../runtime/wait.js";
import { BOOTSTRAP_INDEX } from "../storage/index.js";
import { LOST_DISK_NEXT } from "../transport/handshake.js";
import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import type { NodeConfig } from "./config.js";

/** The part of a configuration that `holdfast members replace` outdates: ids. */
export type Membership = Pick<NodeConfig, "cluster" | "member">;
type Members = readonly Decoded<v1.IMemberRecord>[];

const ASK_WITHIN_MS = 1_500;
const LOOK_MS = 1_000;

/** The cluster's members by a linearizable read; none while no other configured member knows a leader. */
export async function askMembers({ cluster, member }: Membership, clusterUid = ""): Promise<Members> {
  const endpoints = cluster.members.filter(({ name }) => name !== member.name).map(({ grpc }) => grpc);
  for (const response of await askEach({ endpoints, timeoutMs: ASK_WITHIN_MS }, "GetStatus")) {
    if (!("value" in response)) continue;
    const { value, address } = response;
    const isOwn = value.clusterId === cluster.id && (clusterUid === "" || value.clusterUid === clusterUid);
    if (!isOwn || value.leader === "") continue;
    const reply = await askOne(address, "ListMembers", {}, ASK_WITHIN_MS).catch(() => null);
    if (reply !== null) return reply.members;
  }
  return [];
}

/** The same members, with this node under another id. */
export function withOwnId({ cluster, member }: Membership, raftId: number): Membership {
  const own = { ...member, raftId };
  const members = cluster.members.map((each) => (each.name === own.name ? own : each));
  return { cluster: { ...cluster, members }, member: own };
}

/**
 * For a node without state: how it joins a cluster that has replaced members since the configuration was written, or why it
 * must not. Null: the configuration holds.
 */
export function correctedMembership(
  { cluster, member, data }: Membership & Pick<NodeConfig, "data">,
  members: Members,
): Membership | NodeExitError | null {
  const own = newestOf(members, member.name);
  if (own === undefined || own.raftId < member.raftId) return null;
  if (!cluster.members.some(({ name, raftId }) => raftId < (newestOf(members, name)?.raftId ?? 0)))
    return null;
  // A voter may have voted, and an initial member becomes a learner only by a demotion.
  if (!own.learner || (own.raftId === member.raftId && !cluster.join))
    return new NodeExitError(
      NODE_EXIT.dataDamaged,
      `${own.name} is member ${own.raftId} of a running cluster, and its data directory ${data} is empty`,
      LOST_DISK_NEXT.replace("NAME", own.name),
    );
  const current = members
    .filter((each) => each === newestOf(members, each.name))
    .map(({ name, raftId, grpcAddress, httpAddress }) => ({
      name,
      grpc: grpcAddress,
      http: httpAddress,
      ...cluster.members.find((each) => each.name === name),
      raftId,
    }));
  return { cluster: { ...cluster, members: current, join: true }, member: { ...member, raftId: own.raftId } };
}

/** Why a running node cannot go on among these members; null if it can. */
function outdatedExit(config: NodeConfig, hasState: boolean, members: Members): NodeExitError | null {
  const { name, raftId } = config.member;
  if (hasState) {
    const successor = newestOf(members, name)?.raftId ?? 0;
    if (successor <= raftId) return null;
    return new NodeExitError(
      NODE_EXIT.dataDamaged,
      `data directory ${config.data} belongs to member ${raftId}, which member ${successor} has replaced as ${name}`,
      `move the directory away, and start ${name} with an empty one, unless it runs elsewhere`,
    );
  }
  const corrected = correctedMembership(config, members);
  if (corrected === null || corrected instanceof NodeExitError) return corrected;
  return new NodeExitError(
    NODE_EXIT.failed,
    `the cluster has replaced a member, which ${name} could not know at its start`,
    `start it again: it joins as member ${corrected.member.raftId}`,
  );
}

/**
 * A leader completes replacements. A node without a leader asks whether one has outdated its ids: no leader would ever call
 * it then. Returns what ends both.
 */
export function followReplacements(
  config: NodeConfig,
  replica: Replica,
  scheduler: Scheduler,
  fatal: (error: NodeExitError) => void,
): () => void {
  let isBusy = false;
  let isOver = false;
  const look = async (): Promise<void> => {
    const { leaderId } = replica.leader();
    if (leaderId === config.member.raftId) return continueReplacements(replica);
    if (leaderId !== 0) return;
    const members = await askMembers(config, replica.state.cluster().uid);
    const exit = outdatedExit(config, replica.appliedIndex > BOOTSTRAP_INDEX, members);
    if (exit !== null && !isOver) fatal(exit);
  };
  const stop = every(scheduler, LOOK_MS, () => {
    if (isBusy) return;
    isBusy = true;
    void look().then(() => (isBusy = false));
  });
  return () => {
    isOver = true;
    stop();
  };
}
