import type { RaftId } from "../raft/index.js";
import { clusterVersionOf } from "../state/index.js";
import { BOOTSTRAP_INDEX } from "../storage/index.js";
import type { Introductions, PeerTarget, PeerWord } from "../transport/api.js";
import { DISK_REJECTED } from "../transport/handshake.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Member } from "./member.js";
import { membersOf, others } from "./membership.js";
import { type Condition, condition, conditionIf } from "../wire/conditions.js";
import { isServable, OLDEST_LEVEL, OLDEST_RELEASE, UPGRADE_WAYS } from "../wire/oldest-version.js";

/** What this member says at each handshake, and how it answers what others say. */
export function introductions(member: Member): Introductions {
  const { met, config } = member;
  return {
    say: () => ({
      level: config.newestLevel,
      build: config.build,
      clusterUid: member.machine.cluster().uid,
      empty: bootstrapPending(member),
      process: member.boot,
    }),
    hear: (peer, word) => {
      const rejection = stranger(member, peer, word) ?? tooOld(member, peer, word);
      if (rejection === null) met.empty.set(peer, word.empty === true);
      return rejection;
    },
    leads: () => member.role.isLeader,
  };
}

/** Two clusters may have one name, taken from the same example. A member that has no state yet knows neither. */
function stranger({ machine, config, position }: Member, peer: RaftId, word: PeerWord): HoldfastError | null {
  const { uid, clusterId, formerUids } = machine.cluster();
  if (!uid) return null;
  // A member of the former cluster may have that id only in its log. It names it at a later handshake, once it has applied that.
  if (formerUids.length > 0 && !word.clusterUid && !word.empty && !membersOf(position.confState).has(peer))
    return new HoldfastError(
      ErrorCode.UNKNOWN_MEMBER,
      `cluster ${clusterId} was recovered without member ${peer}`,
      {
        next: `stop member ${peer}, and move its data directory aside`,
      },
    );
  if (!word.clusterUid || word.clusterUid === uid) return null;
  // It comes from the cluster that this one was made of. One voice is enough: no other cluster can know that one's id.
  if (formerUids.includes(word.clusterUid))
    return new HoldfastError(
      DISK_REJECTED,
      `cluster ${clusterId} was recovered from a copy of its state, without the data of member ${peer}`,
      {
        next: "move its data directory aside, and start it with an empty one if it is among `holdfast members`; else add it as a new member",
        leader: { node: config.name },
      },
    );
  const [other, own] = [word.clusterUid.slice(0, 8), uid.slice(0, 8)];
  return new HoldfastError(
    ErrorCode.WRONG_CLUSTER,
    `member ${peer} at that address belongs to another cluster that is also called "${clusterId}" (${other}, not ${own})`,
    {
      next: "correct the address that leads to the other cluster, and give each cluster a cluster.id of its own",
    },
  );
}

/** A program that cannot apply what the log holds may not take part: it would stop at the first such entry. */
function tooOld({ met, machine, config }: Member, peer: RaftId, word: PeerWord): HoldfastError | null {
  const version = clusterVersionOf(word);
  met.heardLevel.set(peer, version);
  const build = word.build ? ` (${word.build.slice(0, 64)})` : "";
  // The advice is part of the message, since logs and conditions show only that.
  if (!isServable(word))
    return new HoldfastError(
      ErrorCode.UNSUPPORTED_VERSION,
      `member ${peer}${build} is older than release ${OLDEST_RELEASE}, and cannot run beside ${config.name}: ${UPGRADE_WAYS}`,
    );
  const present = clusterVersionOf(machine.cluster());
  if (version >= present) return null;
  return new HoldfastError(
    ErrorCode.UNSUPPORTED_VERSION,
    `member ${peer}${build} supports cluster version ${version}, but the cluster needs version ${present}`,
    { next: `start member ${peer} with a version of holdfast as new as that of ${config.name}` },
  );
}

/** The link to a member is up: what was heard last was its own word. */
export function peerAccepted({ met }: Member, peer: RaftId): void {
  met.level.set(peer, met.heardLevel.get(peer) ?? OLDEST_LEVEL);
  met.refusals.accepted(peer);
}

/** A handshake was rejected; with `here`, by this member. */
export function peerRejected(member: Member, peer: RaftId, rejection: HoldfastError, here: boolean): void {
  const { met, position, machine } = member;
  met.refusals.heard(peer, rejection, here);
  const { voters } = position.confState;
  const counted = voters.length > 0 ? voters : others(member).map(({ raftId }) => raftId);
  const verdict = met.refusals.verdict(counted, Boolean(machine.cluster().uid));
  if (verdict !== null) member.deps.onExpelled(verdict);
}

/** The newest version that all members can apply. Of a member that is not connected, only the oldest is certain. */
export function commonVersion({ met, config, position, connected }: Member): number {
  let common = config.newestLevel;
  for (const peer of membersOf(position.confState))
    if (peer !== config.raftId)
      common = Math.min(common, (connected.has(peer) && met.level.get(peer)) || OLDEST_LEVEL);
  return common;
}

/** Another process speaks for this member. */
export function muted({ met }: Member): boolean {
  return met.refusals.rival !== null;
}

/** At each tick: whether this member may stand for election. */
export function lookWhetherToStand(member: Member): void {
  const isUnfit = member.comparison.wrong !== "" || member.reports.resignedRounds > 0;
  member.raft.holdBack(isUnfit || muted(member) || waitsForInitialMembers(member));
}

/** Why this member takes no part yet, in words; empty when it does. */
export function waitsFor(member: Member): string {
  return member.met.refusals.rival ?? bootstrapText(member);
}

/** What is wrong between this member and others, in words for an operator. */
export function meetingProblems(member: Member): Condition[] {
  const rejections = member.met.refusals.texts(others(member));
  return [
    ...conditionIf("MEMBER_WAITING", waitsFor(member) || awaitedVersion(member)),
    ...rejections.map((text) => condition("PEER_REJECTED", text)),
  ];
}

/** A leader of the oldest release keeps an older cluster version while a member is older still, or down. Empty once it is raised. */
function awaitedVersion({ machine, config }: Member): string {
  const cluster = machine.cluster();
  if (!cluster.uid || isServable(cluster)) return "";
  return `${config.name} waits for cluster version ${OLDEST_LEVEL}, and the cluster is at ${clusterVersionOf(cluster)}: start all members with release ${OLDEST_RELEASE} or a later one`;
}

// ---- the bootstrap of a cluster ---------------------------------------------------------------------------------------

/** True while the own log holds nothing. */
function bootstrapPending({ met, raft }: Member): boolean {
  if (!met.founded) met.founded = raft.status().lastIndex > BOOTSTRAP_INDEX;
  return !met.founded;
}

/**
 * A cluster is bootstrapped by all of its initial members at once, each with an empty log. An empty log may also be a data disk that is
 * not mounted: if a majority of such disks were enough, it would found a second cluster beside the data of the first. So
 * no member with an empty log stands for election before all others are linked and have said that theirs are empty, too.
 */
function waitsForInitialMembers(member: Member): boolean {
  if (!bootstrapPending(member)) return false;
  const initialMembers = otherInitialMembers(member) ?? [];
  const missing = initialMembers.filter(({ raftId }) => !readyToBootstrap(member, raftId)).length;
  return missing > 0;
}

/** The other voters, as configured; null for a member that waits to be added to a cluster. */
function otherInitialMembers(member: Member): readonly PeerTarget[] | null {
  const { voters } = member.position.confState;
  return voters.length === 0 ? null : others(member).filter(({ raftId }) => voters.includes(raftId));
}

function readyToBootstrap({ connected, met }: Member, peer: RaftId): boolean {
  return connected.has(peer) && met.empty.get(peer) === true;
}

/** The members that this one waits for, and what may be wrong; empty when it waits for none. */
function bootstrapText(member: Member): string {
  if (!bootstrapPending(member)) return "";
  const { met, connected } = member;
  const { name } = member.config;
  const initialMembers = otherInitialMembers(member);
  if (initialMembers === null)
    return others(member).length > 0
      ? `${name} waits to be added to the cluster (holdfast members add)`
      : `${name} has no member to join: cluster.members in its configuration must also list the current members`;
  const missing = initialMembers.filter(({ raftId }) => !readyToBootstrap(member, raftId));
  if (missing.length === 0) return "";
  const older = missing.filter(
    ({ raftId }) => met.refusals.knowsAnother(raftId) || (connected.has(raftId) && met.empty.has(raftId)),
  );
  const mounted = `is the data disk of ${name} mounted?`;
  if (older.length > 0)
    return `the data directory of ${name} is empty, and ${named(older)} ${older.length === 1 ? "has" : "have"} data of the cluster: ${mounted}`;
  return `waits for ${named(missing)}: bootstrap requires all initial members; if the cluster was bootstrapped before, ${mounted}`;
}

function named(peers: readonly PeerTarget[]): string {
  return peers.map(({ name, address }) => `${name} (${address})`).join(" and ");
}
