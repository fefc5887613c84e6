import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { grantWaitProblem } from "../steps/grant-wait.js";
import { addGroup } from "../steps/groups.js";
import { endKeyTakeover, hasKeysWaiting, noteKeyTakeover } from "../steps/key-takeover.js";
import { noteItem } from "../steps/operations.js";
import {
  awaitClients,
  beginFailover,
  type Moved,
  moveSession,
  reownAll,
  reownRest,
  reownSessions,
} from "../steps/ownership.js";
import { certificateOf, groupOf } from "../steps/placement.js";
import { beginTakeover, endTakeover, nextSessions, sliceFor } from "../steps/takeover.js";
import { nodeRecord, NodeRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { firstProblem, labelProblem, type Problem, reasonProblem } from "../validate.js";
import { countMove, handEffectsOver } from "./owners.js";

/**
 * A file node's process has started. A higher incarnation of a known name takes over what the earlier one had, to itself:
 * the lock on its data directory proves that the old process is gone. Sessions that found no survivor when their node died
 * are adopted by the node that registers next.
 */
export function registerNode(tx: Tx, command: Decoded<v1.IRegisterNode>): v1.ICommandResult {
  const given = orEmpty(command.node, v1.NodeRecord);
  const problem = nodeProblem(given);
  if (problem !== null) return problem;
  const name = given.name;
  const incarnation = given.incarnation;
  if (tx.store.cluster.r.awaitsDate)
    return fail(ErrorCode.NOT_READY, "the restored cluster has yet to choose its fencing tokens");
  // Only a server that is up gets a key, so this keeps every claim and every takeover waiting.
  const early = given.foreign ? grantWaitProblem(tx, "keys") : null;
  if (early !== null) return early;
  const there = tx.store.nodes.get(name);
  const taken = there && takenProblem(tx, there.r, given);
  if (taken) return taken;
  const isDated = given.foreign && command.seenRevision !== 0 && tx.has("keyLifetimes");
  const { forgottenRevision } = tx.store.cluster.r;
  if (isDated && there?.r.incarnation !== incarnation && command.seenRevision < forgottenRevision)
    return fail(ErrorCode.STALE_EPOCH, "this may be the late registration of a server that is forgotten", {
      epoch: tx.revision,
    });
  const dated = { ...given, dated: isDated };
  if (there === undefined) return registerNew(tx, dated);
  if (incarnation < there.r.incarnation)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `node ${name} is at incarnation ${there.r.incarnation}; ${incarnation} is an earlier process`,
      { epoch: there.r.incarnation },
    );
  if (incarnation === there.r.incarnation)
    return groupProblem(tx, there, given) ?? registerAgain(tx, there, given);
  if (command.afterPredecessor && there.up && tx.has("orderedKeys"))
    return fail(ErrorCode.NOT_READY, `incarnation ${there.r.incarnation} of ${name} still holds its lease`);
  return groupProblem(tx, there, given) ?? registerSuccessor(tx, there, dated);
}

/** A key is of its owner's group, so an owner that changed its group would take the key along. One without a group may get one. */
function groupProblem(tx: Tx, node: NodeRow, given: v1.INodeRecord): Problem {
  const { name } = node.r;
  const group = groupOf(node.r);
  if (!tx.has("keyLifetimes") || group === "" || group === groupOf(given)) return null;
  if (tx.store.keys.ofOwner(name).size === 0) return null;
  return fail(ErrorCode.PRECONDITION_FAILED, `${name} still has resume keys of the group ${group}`, {
    next: `choose another name, start a server of that group, or run holdfast nodes remove ${name} --drop-keys`,
  });
}

/** The coordinator has checked that the caller may join the group that it names. So a name changes its certificate only within a group. */
function takenProblem(tx: Tx, there: v1.INodeRecord, given: v1.INodeRecord): Problem {
  if (!given.foreign || !tx.has("sharedCertificates") || certificateOf(there) === certificateOf(given))
    return null;
  if (there.foreign && groupOf(there) === groupOf(given)) return null;
  return fail(ErrorCode.ACCESS_DENIED, `${there.name} is the name of another group's server`, {
    next: "choose another name",
  });
}

function nodeProblem(given: v1.INodeRecord): Problem {
  if (!given.incarnation) return fail(ErrorCode.INVALID_ARGUMENT, "a node needs an incarnation above zero");
  for (const [key, value] of Object.entries(given.labels ?? {})) {
    const problem = firstProblem(labelProblem("label", key), labelProblem(`label ${key}`, value, true));
    if (problem !== null) return problem;
  }
  return firstProblem(
    labelProblem("node name", given.name),
    labelProblem("gRPC address", given.grpcAddress, true),
    labelProblem("HTTP address", given.httpAddress, true),
  );
}

function registerNew(tx: Tx, given: v1.INodeRecord): v1.ICommandResult {
  const { nodes } = tx.store;
  if (nodes.size >= limits.nodesMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `a cluster has at most ${limits.nodesMax} nodes`);
  const row = new NodeRow(nodeRecord(given));
  row.r.cordoned = false;
  row.r.draining = false;
  row.r.reason = "";
  row.r.takeoverId = 0;
  row.r.fencing = false;
  row.r.keyTakeoverId = 0;
  row.r.groupRevision = given.foreign && tx.has("sharedCertificates") ? tx.revision : 0;
  nodes.set(row.r.name, row);
  nodeUp(tx, row, given);
  return adopt(tx, row);
}

function registerAgain(tx: Tx, node: NodeRow, given: v1.INodeRecord): v1.ICommandResult {
  if (!node.up)
    return fail(
      ErrorCode.LEASE_LOST,
      `incarnation ${node.r.incarnation} of node ${node.r.name} was declared down`,
      { next: "start the node again: it registers with a new incarnation" },
    );
  update(tx, node, given);
  // The library learns that its program can be asked for keys at the first call of `own`.
  if (node.r.foreign && given.handsOverKeys && tx.has("keyLifetimes")) node.r.handsOverKeys = true;
  if (node.r.foreign && given.leaving && tx.has("offeredKeys")) node.r.leaving = true;
  node.r.changedRevision = tx.revision;
  tx.store.touch(node);
  if (!node.r.callsOnly || given.callsOnly) return { node: { ...node.r } };
  node.r.callsOnly = false;
  return adopt(tx, node);
}

function registerSuccessor(tx: Tx, node: NodeRow, given: v1.INodeRecord): v1.ICommandResult {
  // The fence would hit the successor while it serves.
  if (node.r.fencing)
    return fail(
      ErrorCode.NOT_READY,
      `incarnation ${node.r.incarnation} of node ${node.r.name} is being fenced; the next one registers after that`,
    );
  // The successor would inherit the sessions that the revocation is meant to move.
  if (node.up && node.r.revokedFor !== "")
    return fail(ErrorCode.NOT_READY, `node ${node.r.name} registers again once its sessions have moved`);
  const wasUp = node.up;
  endTakeover(tx, node);
  update(tx, node, given);
  node.r.incarnation = given.incarnation ?? 0;
  nodeUp(tx, node, given);
  const had = tx.store.sessions.ofOwner(node.r.name).size;
  const moved = reownAll(tx, node, node, `${node.r.name} started again`);
  if (had > 0 || moved.keys > 0 || hasKeysWaiting(tx, node))
    record(tx, node, moved, wasUp ? "restarted before it was declared down" : "restarted");
  return adopt(tx, node);
}

function update(tx: Tx, node: NodeRow, given: v1.INodeRecord): void {
  if (given.foreign && groupOf(given) !== groupOf(node.r) && tx.has("sharedCertificates"))
    node.r.groupRevision = tx.revision;
  const fresh = nodeRecord(given);
  node.r.grpcAddress = fresh.grpcAddress;
  node.r.httpAddress = fresh.httpAddress;
  node.r.labels = fresh.labels;
  node.r.weight = fresh.weight;
  node.r.shares = fresh.shares;
  node.r.foreign = fresh.foreign;
}

function nodeUp(tx: Tx, node: NodeRow, given: v1.INodeRecord): void {
  // They hold for the whole incarnation: a lease that got shorter would break the promises that are running.
  const chooses = node.r.foreign && tx.has("orderedKeys");
  node.r.leaseMs = chooses || tx.has("registeredLeases") ? (given.leaseMs ?? 0) : 0;
  node.r.handsOverKeys = chooses && given.handsOverKeys === true;
  node.r.keySequence = 0;
  node.r.leaving = false;
  node.r.callsOnly = given.callsOnly === true && node.r.foreign && tx.has("keyEntries");
  node.r.certificate = tx.has("sharedCertificates") ? (given.certificate ?? "") : "";
  if (node.r.certificate !== "") addGroup(tx, groupOf(node.r));
  node.r.dated = given.dated === true;
  node.r.status = v1.NodeStatus.NODE_UP;
  node.r.leaseEpoch = tx.has("leaseEpochs") ? tx.revision : 0;
  node.r.revokedFor = "";
  node.r.changedRevision = tx.revision;
  if (!node.r.cordoned && !node.r.draining) node.r.reason = "";
  tx.store.touch(node);
  tx.emit(EventKind.nodeUp, "", `node ${node.r.name} is up, incarnation ${node.r.incarnation}`, {
    nodeRecord: { ...node.r },
  });
}

/** Takes over what dead nodes still own because no node was left when they died. */
function adopt(tx: Tx, node: NodeRow): v1.ICommandResult {
  for (const other of [...tx.store.nodes.values()].sort((a, b) => (a.r.name < b.r.name ? -1 : 1))) {
    // What is being taken over in slices sees the new node at the next of them.
    if (other.up || other === node || other.r.takeoverId !== 0) continue;
    const sessions = node.r.foreign ? 0 : tx.store.sessions.ofOwner(other.r.name).size;
    const effects = node.r.foreign ? 0 : tx.store.effects.ofOwner(other.r.name).length;
    if (sessions + effects + tx.store.keys.ofOwner(other.r.name).size === 0) continue;
    const moved = reownAll(tx, other, null, `adopted: ${other.r.name} is down`);
    if (moved.sessions > 0 || moved.keys > 0 || hasKeysWaiting(tx, other))
      record(tx, other, moved, "adopted when a node came up");
  }
  return { node: { ...node.r } };
}

function record(tx: Tx, from: NodeRow, moved: Moved, cause: string): void {
  const failover = beginFailover(tx, {
    kind: "failover",
    cause,
    from: from.r.name,
    to: [...moved.to].sort(),
    sessions: moved.sessions,
    handles: moved.handles,
  });
  noteKeyTakeover(tx, from, failover, moved.keys);
  const sessions = [...moved.to].flatMap((name) => [...tx.store.sessions.ofOwner(name)]);
  awaitClients(
    tx,
    failover,
    sessions.filter(
      (session) => session.r.previousOwner === from.r.name && session.r.changedRevision === tx.revision,
    ),
  );
  tx.emit(EventKind.failover, "", `${moved.sessions} sessions of ${from.r.name}: ${cause}`, {
    failover: { ...failover.r },
  });
}

/**
 * An incarnation of a file node is dead for good. What it owned gets new owners in this entry, of very many sessions the
 * first ones; its own commands are rejected from here on, those that name a session that still waits included.
 */
export function nodeDown(tx: Tx, command: Decoded<v1.INodeDown>): v1.ICommandResult {
  const name = command.node;
  const node = tx.store.nodes.get(name);
  if (node === undefined) return fail(ErrorCode.UNKNOWN_NODE, `no file node named "${name}" is registered`);
  if (node.r.incarnation !== command.incarnation)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `node ${name} is at incarnation ${node.r.incarnation}, not ${command.incarnation}`,
      { epoch: node.r.incarnation },
    );
  if (!node.up)
    return fail(ErrorCode.NO_CHANGE, `incarnation ${node.r.incarnation} of ${name} is down already`);
  if (command.nodeRevision !== 0 && command.nodeRevision < node.r.leaseEpoch)
    return fail(ErrorCode.PRECONDITION_FAILED, `the lease of node ${name} was reinstated meanwhile`);
  if (command.beginFence && tx.has("recordedFences")) {
    node.r.fencing = true;
    node.r.changedRevision = tx.revision;
    tx.store.touch(node);
    return { node: { ...node.r } };
  }
  node.r.fencing = false;
  node.r.status = v1.NodeStatus.NODE_DOWN;
  node.r.reason = command.cause;
  node.r.changedRevision = tx.revision;
  tx.store.touch(node);
  tx.emit(EventKind.nodeDown, "", `node ${name} is down: ${command.cause || "no cause given"}`, {
    nodeRecord: { ...node.r },
  });
  moveForced(tx, name, command);
  const first = nextSessions(tx, node, sliceFor(command.sessionsMax));
  const moved = reownSessions(tx, node, null, `${name} is down`, first);
  const failover = beginFailover(tx, {
    kind: "failover",
    cause: command.cause,
    from: name,
    sessions: moved.sessions,
    handles: moved.handles,
    detectUs: command.detectUs,
    electUs: command.electUs,
    fenceUs: command.fenceUs,
    detectSlackUs: command.detectSlackUs,
    wallTime: command.wallTime,
    reason: command.fenceConfirmed,
  });
  // Those that no node could take are not waited for: the node that registers next adopts them.
  if (tx.store.sessions.ofOwner(name).size > moved.stranded) beginTakeover(tx, node, failover);
  else node.waiting = null;
  reownRest(tx, node, null, moved);
  noteKeyTakeover(tx, node, failover, moved.keys);
  failover.r.to = [...moved.to].sort();
  awaitClients(tx, failover, moved.rows);
  tx.emit(EventKind.failover, "", `${moved.sessions} sessions of ${name} have new owners`, {
    failover: { ...failover.r },
  });
  return {
    takeover: {
      sessions: moved.sessions,
      keys: moved.keys,
      failoverId: failover.r.id,
      to: [...moved.to].sort(),
    },
  };
}

/**
 * Sessions that an operator moves by force go to the node that was named, in this very entry: the operation has waited for
 * their owner's death. The operation's record gets the phases, since its clients have waited for them.
 */
function moveForced(tx: Tx, name: string, command: Decoded<v1.INodeDown>): void {
  // Only what is being moved is frozen; the others, thousands perhaps, are not sorted twice.
  const frozen = [...tx.store.sessions.ofOwner(name)].filter((session) => session.r.frozenBy !== "");
  for (const session of frozen.sort((a, b) => a.r.id - b.r.id)) {
    const target = forcedTarget(tx, session);
    if (target === null) continue;
    const operationId = session.r.frozenBy;
    const epochBefore = session.r.epoch;
    moveSession(tx, session, target.r.name, target.r.incarnation, `operation ${operationId}, by force`);
    handEffectsOver(tx, session, target);
    const epochAfter = session.r.epoch;
    noteItem(tx, operationId, session.r.id, "moved", { epochBefore, epochAfter, to: target.r.name });
    countMove(tx, operationId, session, session.liveHandles);
    const record = tx.store.failovers.get(session.r.movedBy)?.r;
    if (record === undefined) continue;
    record.cause = `operator; ${command.cause}`;
    record.detectUs = command.detectUs;
    record.electUs = command.electUs;
    record.fenceUs = command.fenceUs;
    record.detectSlackUs = command.detectSlackUs;
  }
}

function forcedTarget(tx: Tx, session: SessionRow): NodeRow | null {
  const operation = tx.store.operations.get(session.r.frozenBy);
  if (operation?.r.state !== "running" || !operation.r.forced) return null;
  const item = operation.r.items.find(
    ({ sessionId, handleId }) => sessionId === session.r.id && !handleId?.length,
  );
  const target = tx.store.nodes.get(item?.to ?? "");
  return target?.up && !target.r.foreign && target.r.name !== session.r.owner ? target : null;
}

/** Cordons a node (no new sessions), marks it draining, or neither. */
export function scheduleNode(tx: Tx, command: Decoded<v1.IScheduleNode>): v1.ICommandResult {
  const node = tx.store.nodes.get(command.node);
  if (node === undefined)
    return fail(ErrorCode.UNKNOWN_NODE, `no file node named "${command.node}" is registered`);
  const problem = reasonProblem(command);
  if (problem !== null) return problem;
  const cordoned = command.cordoned;
  const draining = command.draining;
  if (node.r.cordoned === cordoned && node.r.draining === draining)
    return fail(ErrorCode.NO_CHANGE, `node ${node.r.name} is ${stateText(cordoned, draining)} already`);
  node.r.cordoned = cordoned;
  node.r.draining = draining;
  node.r.reason = cordoned || draining ? command.reason : "";
  node.r.changedRevision = tx.revision;
  tx.store.touch(node);
  const by = command.requestedBy ? ` by ${command.requestedBy}` : "";
  tx.emit(EventKind.nodeCordoned, "", `node ${node.r.name} is ${stateText(cordoned, draining)}${by}`, {
    nodeRecord: { ...node.r },
  });
  return { node: { ...node.r } };
}

function stateText(cordoned: boolean, draining: boolean): string {
  if (draining) return "draining";
  return cordoned ? "cordoned" : "not cordoned";
}

/** Forgets a file node that is down and owns nothing. Its name may come back with any incarnation then. */
export function removeNode(tx: Tx, command: Decoded<v1.IRemoveNode>): v1.ICommandResult {
  const name = command.node;
  const node = tx.store.nodes.get(name);
  if (node === undefined) return fail(ErrorCode.UNKNOWN_NODE, `no file node named "${name}" is registered`);
  if (node.up)
    return fail(ErrorCode.PRECONDITION_FAILED, `node ${name} is up`, { next: "drain and stop it first" });
  const owned =
    tx.store.sessions.ofOwner(name).size +
    tx.store.keys.ofOwner(name).size +
    tx.store.effects.ofOwner(name).length;
  if (owned > 0)
    return fail(ErrorCode.PRECONDITION_FAILED, `node ${name} still owns ${owned} sessions, keys or effects`);
  endTakeover(tx, node);
  endKeyTakeover(tx, node);
  if (node.r.foreign && tx.has("keyLifetimes")) {
    const { cluster } = tx.store;
    cluster.r.forgottenRevision = Math.max(cluster.r.forgottenRevision, node.r.changedRevision);
    tx.store.touch(cluster);
  }
  tx.store.nodes.delete(name);
  tx.store.drop(node);
  tx.emit(EventKind.nodeLeft, "", `node ${name} was removed`);
  return {};
}

/** No node is declared down for a while, or may be again. The end that time brings about names the pause that it means. */
export function pauseTakeovers(tx: Tx, command: Decoded<v1.IPauseTakeovers>): v1.ICommandResult {
  const { cluster } = tx.store;
  const { pause } = cluster.r;
  const forMs = command.forMs;
  if (forMs > limits.takeoverPauseMsMax)
    return fail(ErrorCode.INVALID_ARGUMENT, "a pause lasts 24 hours at most", {
      next: "ask for another one then",
    });
  const problem = reasonProblem(command);
  if (problem !== null) return problem;
  const by = command.requestedBy ? ` by ${command.requestedBy}` : "";
  if (forMs > 0) {
    const untilMs = tx.nowMs + forMs;
    const reason = command.reason;
    cluster.r.pause = { untilMs, reason, requestedBy: command.requestedBy };
    tx.emit(
      EventKind.cluster,
      "",
      `no takeovers for ${Math.round(forMs / 1_000)} s${by}${reason && `: ${reason}`}`,
    );
  } else {
    if (pause === null || (command.untilMs && command.untilMs !== pause.untilMs))
      return fail(ErrorCode.NO_CHANGE, "takeovers are not paused", { next: "holdfast status" });
    cluster.r.pause = null;
    tx.emit(EventKind.cluster, "", `takeovers go on${by || ", the pause is over"}`);
  }
  tx.store.touch(cluster);
  return {};
}
