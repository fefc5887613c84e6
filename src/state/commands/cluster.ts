import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode, errorDetail } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { clusterVersionOf } from "../versions.js";
import { chooseFileIds } from "../steps/file-ids.js";
import { finishEffect } from "../steps/finishing.js";
import { beginGrantWait, endGrantWait, endGrantWaitIfOver, grantWaitProblem } from "../steps/grant-wait.js";
import { addGroup, addGroupsOfServers } from "../steps/groups.js";
import { byWhom } from "../steps/key-removal.js";
import { fixDates } from "../steps/history.js";
import { endKeyTakeover } from "../steps/key-takeover.js";
import { nodeGone } from "../steps/locking.js";
import { endTakeover } from "../steps/takeover.js";
import { nextKeyEpoch, passFormerKeyEpochs, passLostTokens } from "../steps/tokens.js";
import { FORMAT_VERSION } from "../store.js";
import { memberRecord, MemberRow, type NodeRow } from "../tables/records.js";
import { fail, type Tx } from "../tx.js";
import { labelProblem, nowProblem } from "../validate.js";

/** The first command of a cluster: its id, members and shares. Once. */
export function initCluster(tx: Tx, command: Decoded<v1.IInitCluster>): v1.ICommandResult {
  const { cluster } = tx.store;
  if (cluster.r.clusterId !== "")
    return fail(ErrorCode.NO_CHANGE, `the cluster was initialised already, as ${cluster.r.clusterId}`);
  const problem = labelProblem("cluster id", command.clusterId);
  if (problem !== null) return problem;
  if (command.formatVersion > FORMAT_VERSION)
    return fail(
      ErrorCode.UNSUPPORTED_VERSION,
      `format version ${command.formatVersion} is newer than this program's, ${FORMAT_VERSION}`,
    );
  cluster.r.clusterId = command.clusterId;
  tx.store.touch(cluster);
  for (const member of command.members) {
    const result = setMember(tx, { member, removed: false });
    if (result.error) return result;
  }
  for (const share of command.shares) {
    const result = defineShare(tx, { share, replaces: "", isNew: false, dropsDefinition: false });
    if (result.error) return result;
  }
  tx.emit(EventKind.cluster, "", `cluster ${cluster.r.clusterId} initialised`);
  return {};
}

/** Records what a consensus member is called and where it is, or that it has left. */
export function setMember(tx: Tx, command: Decoded<v1.ISetMember>): v1.ICommandResult {
  const given = orEmpty(command.member, v1.MemberRecord);
  const id = given.raftId;
  if (id === 0) return fail(ErrorCode.INVALID_ARGUMENT, "a member needs a consensus id above zero");
  const { members } = tx.store;
  const there = members.get(id);
  if (command.removed) {
    if (there === undefined) return fail(ErrorCode.UNKNOWN_MEMBER, `no member has the consensus id ${id}`);
    members.delete(id);
    tx.store.drop(there);
    tx.emit(EventKind.member, "", `member ${there.r.name} (${id}) removed`);
    return {};
  }
  const problem = labelProblem("member name", given.name);
  if (problem !== null) return problem;
  if (there !== undefined) {
    Object.assign(there.r, memberRecord(given));
    tx.store.touch(there);
  } else {
    const row = new MemberRow(memberRecord(given));
    members.set(id, row);
    tx.store.touch(row);
  }
  tx.emit(EventKind.member, "", `member ${given.name} (${id})${given.learner ? ", learner" : ""}`);
  return {};
}

/** Adds a share or changes its settings. Handles keep what they were promised. */
export function defineShare(tx: Tx, command: Decoded<v1.IDefineShare>): v1.ICommandResult {
  const given = orEmpty(command.share, v1.ShareRecord);
  const problem = labelProblem("share name", given.name);
  if (problem !== null) return problem;
  const known = tx.store.share(given.name);
  if (given.uid && given.uid !== known?.uid && (known?.uid ?? "") !== command.replaces)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `share ${given.name} is ${known?.uid || "nothing"} on record, not ${command.replaces || "nothing"}`,
    );
  const ofStorage = !!given.uid || !!given.fileIds;
  const drops = command.dropsDefinition && tx.has("shareResets");
  const byOperator = (drops || !!given.definition) && !ofStorage && tx.has("shareDefinitions");
  if (byOperator && (known?.definition ?? "") !== command.replaces)
    return fail(ErrorCode.PRECONDITION_FAILED, `share ${given.name} was changed meanwhile`);
  const definition = byOperator ? given.definition : known?.definition;
  const stored = byOperator && command.isNew ? undefined : known;
  const uid = given.uid || stored?.uid;
  const fileIds = given.fileIds ? chooseFileIds(tx, given.name, given.fileIds) : stored?.fileIds;
  const settings = known !== undefined && (ofStorage || (definition && !byOperator)) ? known : given;
  const share: v1.IShareRecord = {
    name: given.name,
    continuouslyAvailable: settings.continuouslyAvailable ?? false,
    scaleOut: settings.scaleOut ?? false,
    handleTimeoutMs: Math.min(settings.handleTimeoutMs ?? 0, limits.handleTimeoutMsMax),
    leaseMask: (settings.leaseMask ?? 0) & 7,
    // Programs of version 1 write records without these fields.
    ...(uid ? { uid } : {}),
    ...(fileIds ? { fileIds } : {}),
    ...(definition ? { definition } : {}),
  };
  const cluster = tx.store.cluster;
  cluster.r.shares = [...cluster.r.shares.filter((other) => other.name !== share.name), share];
  tx.store.touch(cluster);
  // Nodes also put on record what they found out about its storage: that defines nothing.
  const what = byOperator && definition === "null" ? "removed" : "defined";
  if (known === undefined || !ofStorage) tx.emit(EventKind.share, "", `share ${share.name} ${what}`);
  return {};
}

/** The random id of a cluster. */
export const isUid = (text: string): boolean => /^[0-9a-f]{32}$/.test(text);

/** From here on the log holds what the new version allows. The first time, the cluster gets its random id. */
export function raiseLevel(tx: Tx, command: Decoded<v1.IRaiseLevel>): v1.ICommandResult {
  const { cluster } = tx.store;
  const version = clusterVersionOf(command);
  if (cluster.r.clusterId === "")
    return fail(ErrorCode.NOT_READY, "the cluster has not been founded yet", { retryAfterMs: 100 });
  if (version <= clusterVersionOf(cluster.r))
    return fail(ErrorCode.NO_CHANGE, `the cluster is at level ${clusterVersionOf(cluster.r)} already`);
  const uid = cluster.r.uid || command.clusterUid;
  if (!isUid(uid)) return fail(ErrorCode.INVALID_ARGUMENT, "the id of a cluster is 32 hexadecimal digits");
  const hadOrderedKeys = tx.has("orderedKeys");
  const hadGroups = tx.has("groupNames");
  const isFounding = cluster.r.uid === "" && tx.store.nodes.size === 0;
  cluster.r.uid = uid;
  cluster.r.level = version;
  if (isFounding && command.wallMs !== 0 && tx.has("datedTokens")) passLostTokens(tx, command.wallMs);
  if (!hadGroups) addGroupsOfServers(tx);
  if (!hadOrderedKeys && tx.has("orderedKeys")) passFormerKeyEpochs(tx);
  // Programs that know no versions look at this, and refuse to load what they would misread.
  cluster.r.formatVersion = version;
  tx.store.touch(cluster);
  tx.emit(EventKind.cluster, "", `cluster ${cluster.r.clusterId} raised to level ${version}`);
  return {};
}

/** More owner changes than any session or key sees between a snapshot and its use, so that clients with later epochs take the new ones. */
const EPOCHS_PASSED = 1_000_000;
/** The same of ids that were given meanwhile: they would mean something else here. */
const IDS_PASSED = 100_000_000;

/** A copy of a cluster's state becomes a cluster of its own, with an id and members of its own. */
export function beginAnew(tx: Tx, command: Decoded<v1.IBeginAnew>): v1.ICommandResult {
  const { cluster, members } = tx.store;
  const { r } = cluster;
  const uid = command.uid;
  if (r.clusterId === "")
    return fail(ErrorCode.NOT_READY, "the cluster was never founded: there is nothing to go on with");
  if (!isUid(uid)) return fail(ErrorCode.INVALID_ARGUMENT, "the id of a cluster is 32 hexadecimal digits");
  const problem = labelProblem("cluster id", command.clusterId);
  if (problem !== null) return problem;
  r.clusterId = command.clusterId;
  r.formerUids = command.beside
    ? []
    : [...r.formerUids, r.uid].filter((former) => former !== "" && former !== uid);
  if (command.beside) r.shares = r.shares.map((share) => ({ ...share, uid: "" }));
  r.uid = uid;
  r.level = command.level;
  r.formatVersion = r.level;
  r.nextSessionId += IDS_PASSED;
  r.nextEffectId += IDS_PASSED;
  tx.store.touch(cluster);
  const staying = new Set(command.members.map(({ raftId }) => raftId));
  for (const [id, member] of members) {
    if (staying.has(id)) continue;
    members.delete(id);
    tx.store.drop(member);
  }
  for (const member of command.members) {
    const result = setMember(tx, { member, removed: false });
    if (result.error) return result;
  }
  addGroupsOfServers(tx);
  const waits = !command.beside && tx.has("grantWaits");
  if (waits) beginGrantWait(tx);
  if (command.fromSnapshot) {
    forgetNodes(tx);
    forgetEffects(tx);
  } else if (waits)
    // A server that kept its lease would keep the keys that it got in the lost part of the log.
    for (const node of tx.store.nodes.values())
      if (node.r.foreign && node.up) forgetNode(tx, node, "the cluster was recovered");
  if (command.wallMs === 0) r.awaitsDate = command.fromSnapshot && tx.has("orderedKeys");
  else {
    passLostTokens(tx, command.wallMs);
    // The lost part of the log may have moved a key, or stored under it, so its owner has to claim it again.
    for (const key of tx.store.keys.byName.values()) {
      key.epoch = nextKeyEpoch(tx, key.epoch);
      tx.store.touch(key);
    }
  }
  tx.emit(EventKind.cluster, "", `cluster ${r.clusterId} begins anew`);
  return {};
}

/** Their processes are gone. What they owned waits for the node that registers first, as after the death of all. */
function forgetNodes(tx: Tx): void {
  const { nodes, sessions, keys } = tx.store;
  for (const node of nodes.values()) forgetNode(tx, node, "of the cluster whose snapshot this was");
  for (const session of sessions.byId.values()) {
    session.r.epoch += EPOCHS_PASSED;
    tx.touchSession(session);
  }
  for (const key of keys.byName.values()) {
    key.epoch += EPOCHS_PASSED;
    tx.store.touch(key);
  }
}

function forgetNode(tx: Tx, node: NodeRow, reason: string): void {
  endTakeover(tx, node);
  endKeyTakeover(tx, node);
  node.r.status = v1.NodeStatus.NODE_DOWN;
  node.r.reason = reason;
  node.r.changedRevision = tx.revision;
  tx.store.touch(node);
  nodeGone(tx, node.r.name, node.r.incarnation);
}

/**
 * The files have gone on since, whatever had been begun then. To finish it or to take it back now would change what others
 * have made of them.
 */
function forgetEffects(tx: Tx): void {
  const message =
    "it was under way when the snapshot was taken from which the cluster was restored: look at the file";
  for (const effect of [...tx.store.effects.byId.values()])
    finishEffect(tx, effect, { error: errorDetail(ErrorCode.OUTCOME_UNKNOWN, message) });
}

/** Time passes in an idle log. A new leader, and one whose wall clock was set, also says what the date is. */
export function advanceTime(tx: Tx, command: Decoded<v1.IAdvanceTime>): v1.ICommandResult {
  const wallMs = command.wallMs;
  if (wallMs > tx.nowMs) {
    if (tx.has("outages")) fixDates(tx, wallMs - tx.nowMs, command.sinceRevision);
    tx.store.cluster.r.zeroWallMs = wallMs - tx.nowMs;
  }
  if (wallMs > 0 && tx.store.cluster.r.awaitsDate) passLostTokens(tx, wallMs);
  endGrantWaitIfOver(tx);
  return {};
}

/** An operator says that no holder from before a restore or a recovery is left. */
export function resumeGrants(tx: Tx, command: Decoded<v1.IResumeGrants>): v1.ICommandResult {
  const { grantWait, awaitsDate } = tx.store.cluster.r;
  if (grantWait === null) return fail(ErrorCode.NO_CHANGE, "the cluster grants locks and keys already");
  if (awaitsDate)
    return fail(ErrorCode.NOT_READY, "the restored cluster has yet to choose its fencing tokens");
  const problem =
    nowProblem(command) ??
    (command.now ? null : grantWaitProblem(tx, "locks", ErrorCode.PRECONDITION_FAILED));
  if (problem !== null) return problem;
  endGrantWait(tx, command.now ? `, early${byWhom(command)}: ${command.reason}` : "");
  return {};
}

export function noteGroup(tx: Tx, { name }: Decoded<v1.INoteGroup>): v1.ICommandResult {
  const problem = labelProblem("group", name);
  if (problem === null) addGroup(tx, name);
  return problem ?? {};
}
