import {
  type Coordinator,
  coordinatorDefaults,
  coordinatorHandlers,
  keysHandlers,
  type Transfers,
  witnessHandlers,
} from "../coordinator/index.js";
import { stuckEffects } from "../filenode/effects/runs.js";
import { createFileNode } from "../filenode/file-node.js";
import { GrpcHeartbeats } from "../filenode/lease/grpc-heartbeat.js";
import type { RejectedOpen } from "../filenode/files/rejected-opens.js";
import type { LeaseKeeper } from "../filenode/lease/lease-keeper.js";
import type { Domain } from "../auth/domain/domain.js";
import type { Users } from "../auth/users/users.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import type { Vfs } from "../vfs/api.js";
import type { ChannelSecurity } from "../wire/channels.js";
import { services } from "../wire/services.js";
import type { NodeConfig } from "./config.js";
import { consoleLabels } from "./console.js";
import { NodeExitError } from "../runtime/exit-codes.js";
import { davLabels } from "./dav.js";
import { type NodeFence, nodeFence } from "./node-fence.js";
import type { WatchdogClient } from "./watchdog.js";
import type { GrpcServer } from "../rpc/server/server.js";
import { LinkWatch } from "./shares/link-watch.js";
import { monitorFactory, startShares } from "./shares/open-shares.js";
import { labelPermissions, permissionsDiffer } from "./permissions-label.js";
import { protocolsOf } from "./protocols.js";
import { Revocation } from "./revocation.js";
import type { Rights } from "./rights.js";
import { ProtectionGuard } from "./shares/protection-guard.js";
import { ServedShares } from "./shares/served-shares.js";
import { aclModeOf, newFileModeOf, settingDoubts } from "./shares/share-settings.js";
import type { v1 } from "../wire/index.js";
import { SnapshotWatch } from "./shares/snapshot-watch.js";
import { type Measured, reportedSizes, spaceReader, spaceWarnings } from "./shares/share-space.js";
import { shareStates } from "./shares/share-states.js";
import type { Protocol } from "../protocols/api.js";
import { ClientListener } from "./virtual-ips/client-listener.js";
import { virtualIpLabels } from "./virtual-ips/plan.js";
import { virtualIpsIn } from "./virtual-ips/virtual-ips.js";
import {
  type CoordinatorRole,
  coordinatorTimes,
  fileNodeWiring,
  handOver,
  wireCoordinator,
  wireLease,
} from "./wiring.js";
import { type Condition, condition, conditionIf, lineOf } from "../wire/conditions.js";

/** The dependencies of the roles. */
export interface RoleParts {
  readonly config: NodeConfig;
  readonly runtime: Runtime;
  readonly replica: Replica;
  readonly watchdogClient: WatchdogClient;
  readonly users: Users;
  readonly domain: Domain | undefined;
  readonly rights: Rights;
  /** For connections to other nodes. */
  readonly security: ChannelSecurity;
  /** The file node's next incarnation, durable before it is answered. */
  nextIncarnation(above?: number): Promise<number>;
  fatal(error: NodeExitError): void;
}

/** The running roles of a node. */
export interface Roles {
  readonly coordinator: Coordinator;
  /** Operations of operators: planned, begun, and driven while this node leads. */
  readonly transfers: Transfers;
  readonly protocols: readonly Protocol[];
  readonly listeners: readonly ClientListener[];
  /** Begins to serve, once the node listens: registration needs the cluster, which needs this node. */
  begin(): void;
  /** Lets the protocols read their files again. */
  reload(): void;
  /** Zero before the first registration. */
  incarnation(): number;
  /** Undefined without the file node's role. */
  leaseLeftMs(): number | undefined;
  /** Why no lease is asked for; empty when nothing is wrong. */
  withheld(): string;
  conditions(): readonly Condition[];
  shareStates(): v1.IShareState[];
  /** Asks no storage. */
  measuredSpace(): readonly Measured[];
  shareSpace(): Promise<v1.IShareSpace[]>;
  /** The virtual IP has to stay for a moment, also at a node that stops or is drained: responses are still to go out. */
  needsAddress(): boolean;
  /** False until every protocol listens. */
  hasStarted(): boolean;
  /** Clients that were rejected a file since others have it. */
  rejectedOpens(): readonly RejectedOpen[];
  /** Finishes what runs and gives the sessions away. */
  stop(): Promise<void>;
  /** After that: hangs up on the other coordinators, once clients are served where their sessions went. */
  hangUp(): Promise<void>;
}

/** How long a stopping node stays a member for clients that have gone and ask for nothing, and how often it looks. */
const STAY_MS = 500;
const STAY_LOOK_MS = 20;

/** Starts coordinator and file node and puts their services on the server. */
export async function startRoles(parts: RoleParts, grpc: GrpcServer): Promise<Roles> {
  const { config, runtime, replica } = parts;
  const labels: Record<string, string> = {
    ...config.labels,
    ...davLabels(config),
    ...consoleLabels(config),
    ...virtualIpLabels(virtualIpsIn(config)),
    // The state goes by the label: a node that fences is not ready before it has done so.
    ...(config.fence.copyOnTakeover ? { fence: "copy-on-takeover" } : {}),
  };
  const fence = nodeFence(parts, labels);
  const role = wireCoordinator({
    runtime,
    replica,
    config: {
      ...coordinatorDefaults,
      raftId: config.member.raftId,
      name: config.name,
      clusterId: config.cluster.id,
      ...coordinatorTimes(config.options, (config.fence.ceph ?? config.fence.gluster) !== undefined),
    },
    ...fence?.forCoordinator,
  });
  const { coordinator, witness, transfers } = role;
  grpc.add({
    name: "Coordinator",
    definition: services.Coordinator,
    handlers: coordinatorHandlers(coordinator, runtime.clock),
  });
  grpc.add({ name: "Keys", definition: services.Keys, handlers: keysHandlers(coordinator, runtime) });
  grpc.add({ name: "Witness", definition: services.Witness, handlers: witnessHandlers(witness) });
  if (!config.roles.includes("file-node")) {
    coordinator.stalledToo = () => true;
    return {
      coordinator,
      transfers,
      protocols: [],
      listeners: [],
      begin() {},
      reload() {},
      incarnation: () => 0,
      leaseLeftMs: () => undefined,
      withheld: () => "",
      conditions: () => [...coordinator.conditions(), ...(fence?.conditions() ?? [])],
      shareStates: () => [],
      measuredSpace: () => [],
      shareSpace: async () => [],
      needsAddress: () => false,
      hasStarted: () => true,
      rejectedOpens: () => [],
      stop: async () => {
        transfers.stop();
        coordinator.stop();
        fence?.close();
      },
      hangUp: async () => undefined,
    };
  }
  return startFileNode({ ...parts, labels, fence }, grpc, role);
}

interface FileNodeParts extends RoleParts {
  /** Those that the node registers with; a built-in fence adds to them. */
  readonly labels: Record<string, string>;
  readonly fence: NodeFence | null;
}

async function startFileNode(parts: FileNodeParts, grpc: GrpcServer, role: CoordinatorRole): Promise<Roles> {
  const { config, runtime, labels, fence } = parts;
  const { log } = runtime;
  const { coordinator, transfers } = role;
  let stopped = false;
  /** Sessions that were given away, with a client that went there. */
  let given: readonly number[] = [];
  /** Until then, other settings in the log are older than this node's, and no conflict. */
  let areSettingsCommitted = false;
  /** The file's settings count for the cluster as they were at the start. */
  const atStart = {
    ...parts,
    config: { ...config, shares: [...parts.rights.sharesInFile] },
    settingsCommitted() {
      areSettingsCommitted = true;
    },
  };
  const network = new GrpcHeartbeats(runtime, parts.security, {
    name: config.name,
    heartbeat: (request) => coordinator.heartbeat(request),
  });
  const lease: LeaseKeeper = wireLease(role, {
    network,
    shares: new Map(),
    node: {
      name: config.name,
      grpcAddress: config.advertise.grpc,
      httpAddress: config.advertise.http,
      labels,
      leaseMs: config.options.leaseMs,
      get shares() {
        return served.names;
      },
    },
    async nextIncarnation(above) {
      await fence?.beforeNextIncarnation();
      return parts.nextIncarnation(above);
    },
    endDigest: parts.watchdogClient.endDigest,
    lease: {
      leaseMs: config.options.leaseMs,
      heartbeatMs: config.options.leaseHeartbeatMs,
      marginMs: config.options.leaseMarginMs,
    },
    unserved: () => served.blocking?.unserved ?? "",
    inUse: () => fileNode.core.sessions.size > 0,
    async onRegistered() {
      // It serves from here on, so its watchdog has to know whom to tell of its end.
      parts.watchdogClient.begin();
      served.follow();
      await Promise.all([fileNode.start(), refuseClients(false)]);
    },
  });
  if (fence !== null) fence.lease = lease;
  const shares = new Map<string, Vfs>();
  const snapshots = new SnapshotWatch(runtime.clock);
  const links = new LinkWatch(
    runtime,
    (uid) => parts.rights.accounts.idsOf(uid),
    () => stopped,
  );
  const guard = new ProtectionGuard(parts.rights, runtime);
  const served: ServedShares = new ServedShares({
    node: config.name,
    runtime,
    replica: parts.replica,
    lease,
    labels,
    forClients: shares,
    wanted: () => config.shares,
    monitorOf: monitorFactory({
      ...parts,
      opened: async (share, path) => fence?.opened(share, path),
      protectionDoubt: (share) => guard.check(share),
      located(share) {
        snapshots.begin(share);
        links.begin(share);
        return parts.rights.locate(share);
      },
    }),
    vfsOf: (monitor) => monitor.forClients(lease, fence?.changes),
    // The watchdog has to sync that share too, should this process crash.
    added: () => lease.incarnation > 0 && parts.watchdogClient.begin(),
  });
  if (fence !== null) fence.serves = (share) => served.serves(share);
  const followPermissions = () => {
    labelPermissions(labels, parts.rights.sharesInFile, parts.users.digest);
    served.follow();
  };
  followPermissions();
  // A change of the users is a change of the rights too.
  parts.rights.onChange(followPermissions);
  if (config.fence.copyOnTakeover)
    log.warn(
      {
        fence: "copyOnTakeover",
        next: "use fence.ceph, fence.gluster or fence.command where clients share files",
      },
      "fence by copies: files that several sessions have open, and files with several hard links, are not covered",
    );
  const { replica, security, users, domain, rights } = parts;
  const fileNode = createFileNode({
    ...fileNodeWiring(role),
    deferCommits: config.deferCommits,
    lease,
    shares,
    fence: config.fence.copyOnTakeover ? "copy-on-takeover" : "none",
    untilActive: (share) => served.untilActive(share),
    reportedSizes: reportedSizes(() => config.shares, runtime),
    accounts: rights.accounts,
    features: (share) => config.shares.find(({ name }) => name === share),
    aclMode: (share) => aclModeOf(config.shares.find(({ name }) => name === share)),
    newFileMode: (share) => newFileModeOf(config.shares.find(({ name }) => name === share)),
    identify: (principal) => rights.identityOf(principal),
    get rights() {
      return rights.ofShares;
    },
    get exposures() {
      return rights.exposures;
    },
  });
  const revocation = new Revocation({
    runtime,
    replica,
    core: fileNode.core,
    users,
    rights,
    permissionsDiffer: () => permissionsDiffer(replica.state, labels),
  });
  let hasStarted = false;
  const listeners: ClientListener[] = [];
  const protocols = protocolsOf({
    listenerAt(address, protocol) {
      const listener = new ClientListener(address, protocol);
      listeners.push(listener);
      return listener;
    },
    config,
    runtime,
    replica,
    transfers,
    fileNode,
    lease,
    shares,
    grpc,
    security,
    users,
    domain,
  });
  // A request that this host acknowledges without an incarnation gets no response once the virtual IP has left, and
  // its client waits for a timeout of its own. A refused client tries again at once. WebDAV responds with 503.
  const refuseClients = (refuses: boolean) =>
    Promise.all(
      listeners.filter(({ protocol }) => protocol !== "WebDAV").map((listener) => listener.refuse(refuses)),
    );
  lease.onLost(() => {
    void refuseClients(true);
    for (const protocol of protocols) protocol.abandon?.();
  });
  return {
    coordinator,
    transfers,
    protocols,
    listeners,
    begin() {
      void (async () => {
        if (!(await startShares(atStart, served, () => stopped))) return;
        await lease.start();
        if (stopped) return;
        log.info({ incarnation: lease.incarnation }, "registered");
        for (const each of rights.conditions()) if (each.severity === "warning") log.warn({}, lineOf(each));
        for (const protocol of protocols) await protocol.start();
        hasStarted = true;
      })().catch((error: unknown) => {
        // A protocol whose port is taken, for example: as for the node's own ports.
        if (error instanceof NodeExitError) return parts.fatal(error);
        log.error({ error: String(error) }, "the file node could not be started");
      });
    },
    reload() {
      for (const protocol of protocols) protocol.reload?.();
    },
    incarnation: () => lease.incarnation,
    leaseLeftMs: () => lease.leftMs(),
    withheld: () => lease.withheld,
    conditions: () => [
      ...leaseConditions(lease, served.blocking),
      ...coordinator.conditions(),
      ...(fence?.conditions() ?? []),
      ...served.conditions(),
      ...lease.conditions(),
      ...(areSettingsCommitted ? settingDoubts(atStart) : []),
      ...stuckEffects(fileNode.core),
      ...fileNode.core.nfsRecalls.conditions(),
      ...snapshots.conditions(config.shares),
      ...links.conditions(config.shares),
      ...spaceWarnings(served.all),
    ],
    shareStates: () => shareStates(served.all, lease.conditions()),
    hasStarted: () => hasStarted,
    measuredSpace: () => served.all,
    // Not through the gates for clients, or an open console would keep every share awake.
    shareSpace: spaceReader(
      () => served.all.map(({ share, forProbes }) => [share, forProbes]),
      runtime.scheduler,
    ),
    needsAddress: () => protocols.some((protocol) => protocol.needsAddress?.()),
    rejectedOpens: () => fileNode.core.rejectedOpens.list(),
    async stop() {
      stopped = true;
      const sent = await handOver(role, { lease, fileNode, protocols });
      given = sent ?? [];
      if (sent !== null) parts.watchdogClient.leave();
      revocation.stop();
      fileNode.close();
      served.stop();
      guard.stop();
      for (const protocol of protocols) protocol.close();
      transfers.stop();
      coordinator.stop();
      fence?.close();
    },
    async hangUp() {
      // Their new owners have much to do for the first time. Links that end, and are dialled again in vain, would come before it.
      const { clock, scheduler } = runtime;
      const untilMs = clock.monotonicMs() + STAY_MS;
      const waits = (id: number) => {
        const session = replica.state.session(id);
        return session !== undefined && (session.owner === config.name || session.movedBy !== 0);
      };
      while (given.some(waits) && clock.monotonicMs() < untilMs) await sleep(scheduler, STAY_LOOK_MS);
      network.close();
    },
  };
}

/** Whether the node lacks its lease, and why it asks for none. */
function leaseConditions(lease: LeaseKeeper, blocking: ServedShares["blocking"]): Condition[] {
  const { withheld } = lease;
  const isLost = lease.leftMs() <= 0;
  return [
    ...(isLost ? [condition("LEASE_NOT_HELD", "the node lease is not held: files are not served")] : []),
    ...conditionIf(
      blocking?.checking ? "SHARE_CHECKING" : "NOT_SERVING",
      withheld && `not serving: ${withheld}`,
    ),
  ];
}
