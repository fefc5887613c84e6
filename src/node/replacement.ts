import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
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
import { isJoiner, type NodeConfig } from "./config.js";

/** The part of a configuration that `holdfast members replace` outdates: ids. */
export type Membership = Pick<NodeConfig, "cluster" | "member">;
type Members = readonly Decoded<v1.IMemberRecord>[];

const ASK_WITHIN_MS = 1_500;
const LOOK_MS = 1_000;

/** The gRPC addresses of the other nodes in the configuration. */
export function otherEndpoints({ cluster, member }: Membership): string[] {
  const others = [...cluster.members, ...(cluster.joiners ?? [])].filter(({ name }) => name !== member.name);
  return [...new Set(others.map(({ grpc }) => grpc))];
}

/** The cluster's members by a linearizable read; none while no other configured member knows a leader. */
export async function askMembers(membership: Membership, clusterUid = ""): Promise<Members> {
  const { cluster } = membership;
  const endpoints = otherEndpoints(membership);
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
  if (!own.learner || (own.raftId === member.raftId && !cluster.join)) return lostDataExit(own, data);
  return joinedAs({ cluster, member }, members, own.raftId);
}

/** The end of a node whose member may have voted, and whose data directory is empty. */
export function lostDataExit({ name, raftId }: Members[number], data: string): NodeExitError {
  return new NodeExitError(
    NODE_EXIT.dataDamaged,
    `${name} is member ${raftId} of a running cluster, and its data directory ${data} is empty`,
    LOST_DISK_NEXT.replace("NAME", name),
  );
}

/** The cluster's present members, for a node that joins them under `ownId`. */
export function joinedAs({ cluster, member }: Membership, members: Members, ownId: number): Membership {
  const current = members
    .filter((each) => each === newestOf(members, each.name))
    .map(({ name, raftId, grpcAddress, httpAddress }) => ({
      name,
      grpc: grpcAddress,
      http: httpAddress,
      ...cluster.members.find((each) => each.name === name),
      raftId,
    }));
  return { cluster: { ...cluster, members: current, join: true }, member: { ...member, raftId: ownId } };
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

/** Moves the database of a removed joiner aside, so that its next start joins again. The process must end at once. */
function startOver({ name, member, data }: NodeConfig): NodeExitError {
  const aside = join(data, "db.removed");
  const removed = `${name} was removed as member ${member.raftId}`;
  try {
    rmSync(aside, { recursive: true, force: true });
    renameSync(join(data, "db"), aside);
  } catch (error) {
    const text = `${removed}, and its data cannot be moved aside: ${(error as Error).message}`;
    return new NodeExitError(NODE_EXIT.dataUnwritable, text, `empty ${data}, and start it again`);
  }
  return new NodeExitError(
    NODE_EXIT.failed,
    `${removed}, and its data is now in ${aside}`,
    "start it again: it joins as a new member",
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
  // A joiner that is removed while it runs stays out. One that is started afterwards is wanted again.
  let mayStartOver = isJoiner(config);
  const look = async (): Promise<void> => {
    const { leaderId } = replica.leader();
    if (leaderId !== 0) mayStartOver = false;
    if (leaderId === config.member.raftId) return continueReplacements(replica);
    if (leaderId !== 0) return;
    const members = await askMembers(config, replica.state.cluster().uid);
    const isRemoved = members.length > 0 && newestOf(members, config.name) === undefined;
    if (isRemoved && mayStartOver && !isOver) return fatal(startOver(config));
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
