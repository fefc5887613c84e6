/** How the parts of a node are connected. Nothing here touches a socket or a file, so the simulator's nodes use it too. */
import {
  type Coordinator,
  type CoordinatorDeps,
  createCoordinator,
  LEAVING,
  localCoordinatorClient,
  Transfers,
  Witness,
} from "../coordinator/index.js";
import type { FileNode } from "../filenode/api.js";
import type { FileNodeOptions } from "../filenode/core.js";
import type { FileNodeImpl } from "../filenode/file-node.js";
import { LeaseKeeper, type LeaseKeeperOptions } from "../filenode/lease/lease-keeper.js";
import { DEFER_MS, DELEGATE_AFTER } from "../filenode/options.js";
import type { Protocol } from "../protocols/api.js";
import type { NfsParts } from "../protocols/nfs/model.js";
import type { Replica } from "../replica/api.js";
import { CONNECT_MS, SILENCE } from "../rpc/dial.js";
import type { Runtime } from "../runtime/api.js";
import { limits } from "../wire/limits.js";
import type { NodeOptions } from "./options.js";

/** How long a stopping node tries to give its sessions away; without a quorum it cannot, and its lease runs out instead. */
const LEAVE_WITHIN_MS = 1_000;
/** A CephFS mount leaves a dead monitor within 40 s, and a GlusterFS mount drops a dead brick after 42 s. */
const STORAGE_RECOVERY_MS = 45_000;

interface Member {
  readonly name: string;
  readonly runtime: Runtime;
  readonly replica: Replica;
}

/** A member with the coordinator's role, on which the file node's role stands. */
export interface CoordinatorRole extends Member {
  readonly coordinator: Coordinator;
  readonly witness: Witness;
  readonly transfers: Transfers;
}

/** The file node's role. */
export interface FileRole {
  readonly lease: LeaseKeeper;
  readonly fileNode: FileNodeImpl;
  readonly protocols: readonly Protocol[];
}

/** The coordinator's times, from the node's options. */
export function coordinatorTimes(options: NodeOptions, hasStorageFence: boolean) {
  return {
    leaseMs: options.leaseMs,
    leaseMarginMs: options.leaseMarginMs,
    reconnectMs: SILENCE.keepaliveMs + SILENCE.timeoutMs + CONNECT_MS,
    storageRecoveryMs: hasStorageFence ? STORAGE_RECOVERY_MS : 0,
    callTimeoutMs: options.proposalTimeoutMs,
  };
}

export function wireCoordinator(deps: CoordinatorDeps): CoordinatorRole {
  const { runtime, replica } = deps;
  const { name } = deps.config;
  const coordinator = createCoordinator(deps);
  const transfers = new Transfers({
    runtime,
    replica,
    leaseLeftMs: (node) => coordinator.promises.leftMs(node),
  });
  const witness = new Witness({ runtime, node: name, state: () => replica.state, hub: coordinator.hub });
  return { name, runtime, replica, coordinator, witness, transfers };
}

export function wireLease(
  { runtime, replica, coordinator }: CoordinatorRole,
  options: Omit<LeaseKeeperOptions, "runtime" | "coordinator">,
): LeaseKeeper {
  const lease = new LeaseKeeper({
    ...options,
    runtime,
    coordinator: localCoordinatorClient(coordinator),
    unserved: () => replica.wrongState || (options.unserved?.() ?? ""),
  });
  coordinator.stalledToo = (stalled) => lease.stalledToo(stalled);
  return lease;
}

/** The options of a file node that follow from its member. */
export function fileNodeWiring({ name, runtime, replica, coordinator }: CoordinatorRole) {
  return {
    node: name,
    runtime,
    coordinator: localCoordinatorClient(coordinator),
    locks: coordinator.locks,
    deferMs: DEFER_MS,
    delegateAfter: DELEGATE_AFTER,
    lockAgainst: (io) => replica.state.lockAgainst(io),
    isUntouched: (handle, revision) => replica.state.isUntouched(handle, revision),
    nfsDelegationsOf: (sessionId) => replica.state.nfsDelegationsOf(sessionId),
    cluster: () => replica.state.cluster(),
  } satisfies Partial<FileNodeOptions>;
}

/** The parts of the SMB server that follow from its member. */
export function smbWiring({ name, runtime, replica }: Member, node: FileNode) {
  return {
    name,
    runtime,
    node,
    shares: () =>
      replica.state.cluster().shares.filter((share) => node.shareNames.includes(share.name ?? "")),
    isDrained: () => replica.state.node(name)?.draining === true,
    hasQuorum: (deadlineMs: number) => catchesUp(replica, deadlineMs),
  };
}

/** The parts of the NFS server that follow from its member. */
export function nfsWiring(
  { name, runtime, replica }: Member,
  node: FileNode,
): Omit<NfsParts, "shares" | "stateMs" | "delegates"> {
  return {
    runtime,
    node,
    clusterUid: () => replica.state.cluster().uid ?? "",
    revision: () => replica.appliedIndex,
    catchesUp: (withinMs) => catchesUp(replica, runtime.clock.monotonicMs() + withinMs),
    isSoleWriter: (use, revision) => replica.state.isSoleWriter(use, revision),
    state: () => replica.state,
    isDrained: () => replica.state.node(name)?.draining === true,
  };
}

function catchesUp(replica: Replica, deadlineMs: number): Promise<boolean> {
  return replica.readBarrier(deadlineMs).then(
    () => true,
    () => false,
  );
}

/**
 * Stops serving, and gives leadership and sessions away. Resolves with the sessions whose clients were sent to their new
 * owners, or with null if the lease has to expire instead.
 */
export async function handOver(
  { name, runtime, replica, coordinator }: CoordinatorRole,
  { lease, fileNode, protocols }: FileRole,
): Promise<readonly number[] | null> {
  const { log, clock } = runtime;
  // First what can be done while everybody is served.
  const nextOwner = (session: number) => replica.state.nextOwner(session);
  for (const protocol of protocols) protocol.prepareStop?.();
  await Promise.all([fileNode.prepareStop(nextOwner), replica.handOver()]);
  await Promise.all(protocols.map((protocol) => protocol.drain()));
  const quiet = await fileNode.endCalls();
  lease.stop();
  // One that never served has nothing to give away.
  if (lease.incarnation === 0) return [];
  // A new owner would take back a change that is still in the kernel, and then see it land.
  if (!quiet) {
    log.warn({}, "calls are still in flight: the sessions are not handed over, the lease expires instead");
    return null;
  }
  const nodeDown = {
    node: name,
    incarnation: lease.incarnation,
    cause: LEAVING,
    sessionsMax: limits.takeoverSessionsWanted,
    wallTime: new Date(clock.wallMs()).toISOString(),
  };
  const leaving = coordinator.execute({ nodeDown }, clock.monotonicMs() + LEAVE_WITHIN_MS);
  const sent = await fileNode.sendAway(nextOwner);
  const { error } = await leaving;
  if (!error) return sent;
  log.warn({ error: error.message }, "sessions could not be handed over");
  return null;
}
