/**
 * Raft shows a leader its followers, and shows a follower only the leader. So each member also reports to every other one
 * whom it hears, how far it has applied, and how fast its disk is. From that, a leader finds a better one (succession.ts)
 * and the members that lag, and every member can name a broken link. Safety rests on none of it.
 *
 * Durations are counted in rounds of reports. A member whose own event loop is late therefore accuses nobody sooner.
 */
import type { RaftId } from "../raft/index.js";
import { v1 } from "../wire/index.js";
import { isServable } from "../wire/oldest-version.js";
import type { Lag } from "./api.js";
import type { Member } from "./member.js";
import { PeerHealth } from "./member-state.js";
import { membersOf, nameOf } from "./membership.js";

const ROUND_MS = 250;
/** A peer that has sent nothing for so many rounds is not heard. */
const SILENT_ROUNDS = 4;
/** Members notice a start or a death a moment apart. A difference that lasts so many rounds has another cause. */
export const LASTING_ROUNDS = 3;
/** A disk is slow if a write takes this long, and so many times as long as on the fastest disk of the cluster. */
export const SLOW_DISK_MS = 200;
const SLOW_DISK_FACTOR = 4;
/** A write that has been in flight for so long says more about the disk than those that have ended. */
export const DISK_STALL_MS = 1_000;
/** Under load the stalls of an event loop come in bursts, so only a long time without one means something. */
const CALM_MS = 60_000;
/** A member that load keeps behind the log stalls more often than this, or has entries that wait to be applied. */
const IDLE_MS = 2_000;
/** A report is up to a round old, so a peer is behind only from this delay on. */
const BEHIND_ROUNDS = 2;
/** A delay that has grown by so much is no jitter. */
const GROWTH_ROUNDS = 8;
/** The longest delay that is measured. */
const DELAY_ROUNDS_MAX = 240;

export function heardFrom({ reports }: Member, from: RaftId): void {
  const peer = reports.peers.get(from);
  if (peer !== undefined) peer.silentRounds = 0;
}

export function reportReceived({ reports }: Member, from: RaftId, report: v1.IPeerReport): void {
  const peer = reports.peers.get(from);
  if (peer !== undefined) peer.report = report;
}

/** After a snapshot that has failed, the next one does not excuse the peer's lag: they might all fail. */
export function snapshotEnded({ reports }: Member, to: RaftId, isInstalled: boolean): void {
  const peer = reports.peers.get(to);
  if (peer !== undefined) peer.hasMissedSnapshot = !isInstalled;
}

/** Called at each tick. True if a round has passed. */
export function exchangeReports(member: Member, nowMs: number): boolean {
  const { reports, raftId, position, transport } = member;
  // Reports judge members that serve, so they begin when the cluster does.
  if (nowMs < reports.dueMs || !isServable(member.machine.cluster())) return false;
  reports.dueMs = (nowMs - reports.dueMs < ROUND_MS ? reports.dueMs : nowMs) + ROUND_MS;
  const ids = [...membersOf(position.confState)].filter((id) => id !== raftId);
  reports.peers = new Map(ids.map((id) => [id, reports.peers.get(id) ?? new PeerHealth()]));
  for (const peer of reports.peers.values()) peer.silentRounds++;
  for (const [id, peer] of reports.peers) countRound(member, id, peer);
  reports.ledRounds = member.role.ready ? reports.ledRounds + 1 : 0;
  // Without a leader no member can catch up.
  if (member.role.leaderId !== 0) countDelays(member);
  const report = { ...ownReport(member), idle: isIdle(member) };
  for (const id of ids) if (member.connected.has(id)) transport.send(id, { report });
  transport.flush();
  return true;
}

function countRound(member: Member, id: RaftId, peer: PeerHealth): void {
  const { role, position } = member;
  const isCutOff = !isHeard(peer) && heardReports(member).some(({ hears }) => hears?.includes(id));
  peer.cutOffRounds = isCutOff ? peer.cutOffRounds + 1 : 0;
  const follows = isLinked(member, peer) && (peer.report.applied ?? 0) >= peer.awaitedIndex;
  if (follows || !role.ready) {
    peer.awaitedIndex = position.index;
    peer.lagRounds = 0;
  } else peer.lagRounds++;
  peer.faultRounds = peer.lagRounds > 0 && faultOf(member, peer) !== null ? peer.faultRounds + 1 : 0;
}

function countDelays({ reports, position, raft }: Member): void {
  const { appliedByRound, peers } = reports;
  if (appliedByRound.push(position.index) > DELAY_ROUNDS_MAX) appliedByRound.shift();
  for (const [id, peer] of peers) {
    // The last report of a silent peer says nothing of the present.
    if (!isHeard(peer)) continue;
    peer.delayRounds = appliedByRound.filter((index) => index > (peer.report.applied ?? Infinity)).length;
    if (peer.delayRounds < BEHIND_ROUNDS) peer.hasMissedSnapshot = false;
    const receivesSnapshot =
      !peer.hasMissedSnapshot &&
      raft.status().progress.some((each) => each.id === id && each.state === "snapshot");
    const isLate = peer.delayRounds >= Math.max(BEHIND_ROUNDS, peer.firstDelayRounds) && !receivesSnapshot;
    peer.behindRounds = isLate ? peer.behindRounds + 1 : 0;
    if (peer.behindRounds <= 1) peer.firstDelayRounds = peer.delayRounds;
  }
  const isCalm = [...peers.values()].every((peer) =>
    isHeard(peer) ? peer.delayRounds < BEHIND_ROUNDS : peer.cutOffRounds === 0,
  );
  reports.calmRounds = isCalm ? reports.calmRounds + 1 : 0;
}

/**
 * A new leader first gives the peer time to catch up from it. Where load stalls both, a failover would only add to that. An idle
 * peer is not held up by load, but waits for entries.
 */
function fallsBehind(member: Member, peer: PeerHealth): boolean {
  return (
    isHeard(peer) &&
    peer.delayRounds >= peer.firstDelayRounds + GROWTH_ROUNDS &&
    member.reports.ledRounds > LASTING_ROUNDS &&
    !(peer.report.stalls && !peer.report.idle && hasStalled(member))
  );
}

/**
 * Every member reports this, since a node with a bad link may not hear the leader, or the leader may be new. It does so before a
 * revocation too, because the node registers again as soon as it learns of that. A node that has merely restarted is not held up.
 */
function staysBehind(member: Member, id: RaftId, peer: PeerHealth): boolean {
  if (isHeard(peer) && peer.delayRounds < GROWTH_ROUNDS) return false;
  const node = member.machine.node(nameOf(member, id));
  return node !== undefined && (node.status === v1.NodeStatus.NODE_UP || node.revokedFor !== "");
}

function hasStalled({ clock, fitness }: Member): boolean {
  return clock.monotonicMs() - fitness.lastStallMs < CALM_MS;
}

function isIdle({ clock, fitness, raft }: Member): boolean {
  const { commit, applied } = raft.status();
  return applied >= commit && clock.monotonicMs() - fitness.lastStallMs >= IDLE_MS;
}

export function ownReport(member: Member): v1.IPeerReport {
  const peers = [...member.reports.peers];
  return {
    hears: peers.filter(([, peer]) => isHeard(peer)).map(([id]) => id),
    links: peers.filter(([, peer]) => isLinked(member, peer)).length,
    behind: peers
      .filter(([id, peer]) => fallsBehind(member, peer) || staysBehind(member, id, peer))
      .map(([id]) => id),
    applied: member.position.index,
    stalls: hasStalled(member),
    diskLow: member.deps.diskLow(),
    stateBytesMax: member.config.stateBytesMax,
    moved: member.reports.movedInTerm !== 0,
    diskMs: Math.round(Math.max(member.fitness.disk.ms, hungMs(member))),
  };
}

/** A snapshot is installed in many writes, of which the storage has only one in flight. */
function hungMs({ fitness, storage, clock }: Member): number {
  const pendingMs = Math.min(fitness.disk.pendingMs(clock.monotonicMs()), storage.oldestPendingSyncMs());
  return pendingMs >= DISK_STALL_MS ? pendingMs : 0;
}

function isHeard(peer: PeerHealth): boolean {
  return peer.silentRounds <= SILENT_ROUNDS;
}

/** Frames pass in both directions. A peer that has not reported yet gets the benefit of the doubt. */
function isLinked({ raftId }: Member, peer: PeerHealth): boolean {
  return isHeard(peer) && peer.report.hears?.includes(raftId) !== false;
}

export function heardReports({ reports }: Member): v1.IPeerReport[] {
  return [...reports.peers.values()].filter(isHeard).map(({ report }) => report);
}

/** Where all disks are slow, none is: nothing would be gained by moving away from one. */
export function isSlowDisk(member: Member, diskMs: number): boolean {
  if (diskMs < SLOW_DISK_MS) return false;
  const all = [ownReport(member), ...heardReports(member)];
  return diskMs > SLOW_DISK_FACTOR * Math.min(...all.map((report) => report.diskMs ?? Infinity));
}

function faultOf(member: Member, peer: PeerHealth): Lag["fault"] {
  if (!isLinked(member, peer)) return "link";
  return isSlowDisk(member, peer.report.diskMs ?? 0) ? "disk" : null;
}

/** The members that lag behind this one; none unless it leads. */
export function lagsOf(member: Member): Lag[] {
  if (!member.role.ready) return [];
  return [...member.reports.peers]
    .filter(([, peer]) => peer.lagRounds > 0 || fallsBehind(member, peer))
    .map(([id, peer]) => {
      const falls = fallsBehind(member, peer);
      return {
        name: nameOf(member, id),
        forMs: Math.max(peer.lagRounds, isHeard(peer) ? peer.delayRounds : 0) * ROUND_MS,
        fault: faultOf(member, peer) ?? (falls ? "pace" : null),
        faultForMs: Math.max(peer.faultRounds, falls ? peer.behindRounds : 0) * ROUND_MS,
      };
    });
}

/**
 * Only others can tell, since the entries that this member lacks say nothing of their age. A slow link delays reports, so the
 * latest is the one that has come furthest in the log.
 */
export function isBehind({ reports, raftId }: Member): boolean {
  const [latest] = [...reports.peers.values()].sort(
    (a, b) => (b.report.applied ?? 0) - (a.report.applied ?? 0) || a.silentRounds - b.silentRounds,
  );
  return latest?.report.behind?.includes(raftId) ?? false;
}

/** A member learns of a commit only with its entry, so its own commit index does not show how far behind it is. */
export function lagEntriesOf(member: Member): number {
  const { commit, applied } = member.raft.status();
  return Math.max(commit, applied, ...heardReports(member).map((report) => report.applied ?? 0)) - applied;
}

/** The names of the members that others hear, and this one does not. */
export function cutOffPeers(member: Member): string[] {
  const peers = [...member.reports.peers].filter(([, peer]) => peer.cutOffRounds > LASTING_ROUNDS);
  return peers.map(([id]) => nameOf(member, id));
}

/** True if this member has peers, and hears none of them. */
export function isIsolated(member: Member): boolean {
  return member.reports.peers.size > 0 && heardReports(member).length === 0;
}

/** True while this member's disk is too slow for it to follow the log. */
export function hasStalledDisk(member: Member): boolean {
  const diskMs = member.fitness.disk.currentMs(member.clock.monotonicMs());
  return diskMs >= DISK_STALL_MS && isSlowDisk(member, diskMs);
}
