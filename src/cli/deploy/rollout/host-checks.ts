/** What the survey may find that stops `deploy` before it changes any host. It only computes. */
import type { NodeConfig } from "../../../node/config.js";
import { parseAddress } from "../../../wire/address.js";
import { shown } from "../../local-directory.js";
import type { ClusterDirectory } from "../cluster-directory.js";
import { requireListed, short, WHICH_CLUSTER } from "../identity.js";
import type { Plan, PlannedHost } from "../plan.js";
import { unfit } from "../this-host.js";
import type { Facts, Member } from "./survey.js";

export interface Surveyed {
  readonly host: PlannedHost;
  /** As the plan wants it. */
  readonly config: NodeConfig;
  readonly facts: Facts;
}

export interface HostCheckOptions {
  readonly replaceCa?: boolean;
  readonly newCluster?: boolean;
  readonly ignoreMember?: readonly string[];
}

type Directory = Pick<ClusterDirectory, "path" | "planFile" | "clusterUid" | "ca">;

export const namesOf = (hosts: readonly PlannedHost[]): string => hosts.map(({ name }) => name).join(", ");

export const hasOtherCa = ({ ca }: Facts, directory: Pick<Directory, "ca">): boolean =>
  ca !== "" && ca !== directory.ca;

export const hasMoved = ({ host, config }: Pick<Surveyed, "host" | "config">, present: string): Error =>
  unfit(
    `${host.name} runs at ${present}, and cluster.yaml says ${config.member.grpc}: deploy moves no running member`,
    "take that change back, or see docs/operating/operations.md#hosts-have-moved",
  );

/** `isReached`: a node has responded with the cluster's uid. `members`: what a host with another CA has listed, if any. */
export function checkHosts(
  directory: Directory,
  plan: Plan,
  surveyed: readonly Surveyed[],
  isReached: boolean,
  options: HostCheckOptions,
  members: readonly Member[] = [],
): void {
  const foreign = surveyed.filter(({ facts }) => hasOtherCa(facts, directory)).map(({ host }) => host);
  if (foreign.length > 0 && !options.replaceCa)
    throw unfit(
      `another cluster has ${namesOf(foreign)}: its CA is not that of ${shown(directory.path)}`,
      `check the addresses in cluster.yaml, or use that cluster's directory. If that is lost, see ${WHICH_CLUSTER}`,
    );
  for (const { host, config, facts } of surveyed) {
    const present = facts.config?.member.grpc ?? config.member.grpc;
    if (facts.isRunning && present !== config.member.grpc) throw hasMoved({ host, config }, present);
  }
  const hasData = isReached || surveyed.some(({ facts }) => facts.hasData);
  if (!hasData && directory.clusterUid !== "" && !options.newCluster)
    throw unfit(
      `no node responds, and there is no data of cluster ${short(directory.clusterUid)} on ${namesOf(surveyed.map(({ host }) => host))}: deploy would start a new cluster, without users, locks and keys, and with fencing tokens that begin again`,
      `mount the disks, or restore a snapshot with holdfast snapshot restore. For that, and for a new cluster, see ${WHICH_CLUSTER}`,
    );
  // Without the cluster's own list, the hosts' files show a member that is newer than the plan.
  const configured = surveyed.flatMap(({ facts }) => facts.config?.cluster.members ?? []);
  const newer = configured.filter(({ raftId }) => raftId > plan.lastRaftId);
  const lastRaftId = Math.max(plan.lastRaftId, ...[...newer, ...members].map(({ raftId }) => raftId));
  const ignored = options.ignoreMember ?? [];
  if (foreign.length > 0) requireSameHosts(directory, plan, { members, newer, ignored, lastRaftId });
  else if (!isReached) requireListed(directory, plan, newer, ignored);
  requireRaftIds(directory, surveyed, lastRaftId);
  for (const each of surveyed) requireSameNode(directory, each);
}

interface Membership {
  readonly members: readonly Member[];
  /** By the hosts' files. They count only where the cluster has listed no `members`. */
  readonly newer: readonly Member[];
  readonly ignored: readonly string[];
  readonly lastRaftId: number;
}

/** A member that the plan lacks would keep the old CA, and so lose its peers. A removed one would be started again. */
function requireSameHosts(
  directory: Directory,
  { hosts }: Plan,
  { members, newer, ignored, lastRaftId }: Membership,
): void {
  const isListed = members.length > 0;
  const removed = hosts.filter(({ name }) => isListed && !members.some((member) => member.name === name));
  const known = [...hosts.map(({ name }) => name), ...ignored];
  const lacking = (isListed ? members : newer).filter(({ name }) => !known.includes(name));
  const edits = new Set([
    ...removed.map(({ name }) => `remove ${name}`),
    ...lacking.map(
      ({ name, grpc, raftId }) =>
        `add { name: ${name}, address: ${parseAddress(grpc)?.host}, raftId: ${raftId}, join: true }`,
    ),
  ]);
  if (edits.size === 0) return;
  throw unfit(
    `the hosts in ${shown(directory.planFile)} are not the cluster's members`,
    `if this is the right cluster and its directory is lost, ${[...edits].join(", ")}, set lastRaftId: ${lastRaftId}, and run holdfast init --refresh`,
  );
}

/** `install` rejects such a bundle too, but advises to move the node's data away. Here the plan is more likely at fault. */
function requireSameNode(directory: Directory, { host, config, facts }: Surveyed): void {
  const present = facts.config;
  if (present === null || !facts.hasData) return;
  const isRenamed = present.cluster.id !== config.cluster.id;
  if (isRenamed && (facts.isRunning || !hasOtherCa(facts, directory)))
    throw unfit(
      `${host.name} belongs to the cluster ${present.cluster.id}, and ${shown(directory.planFile)} says ${config.cluster.id}: a cluster keeps its name`,
      `set name: ${present.cluster.id} there, or correct the address of ${host.name}`,
    );
  if (facts.isRunning && (present.name !== host.name || present.member.raftId !== host.raftId))
    throw unfit(
      `${host.address} runs ${present.name} with raftId ${present.member.raftId}, and ${shown(directory.planFile)} says ${host.name} with raftId ${host.raftId}`,
      "correct that file. If add-host has replaced this node, stop it: systemctl disable --now holdfast",
    );
}

/**
 * Raft ids only grow, so the plan is behind a host that has a greater one: `init` numbers the hosts from 1. `install` would reject such
 * a bundle too, but takes the host's data for what is outdated.
 */
function requireRaftIds(directory: Directory, surveyed: readonly Surveyed[], lastRaftId: number): void {
  const renumbered = surveyed.flatMap(({ host, facts: { hasData, config } }) =>
    hasData && config?.name === host.name && config.member.raftId !== host.raftId ? { host, config } : [],
  );
  if (!renumbered.some(({ host, config }) => config.member.raftId > host.raftId)) return;
  const edits = renumbered.map(
    ({ config: { name, member, cluster } }) =>
      `raftId: ${member.raftId}${cluster.join ? " and join: true" : ""} for ${name}`,
  );
  throw unfit(
    `${shown(directory.planFile)} has other Raft ids than the nodes on ${namesOf(renumbered.map(({ host }) => host))}: this is an old copy of the directory, or a new one`,
    `use the copy in which add-host has run. If that is lost, set ${edits.join(", ")}, and lastRaftId: ${lastRaftId}`,
  );
}
