import { join } from "node:path";
import { useSecurity } from "../admin/endpoint.js";
import { LeaderLog } from "../admin-server/explain/leader-log.js";
import { NodeNotes } from "../admin-server/node-notes.js";
import { OutageReporter } from "../admin-server/outages.js";
import { adminHandlers, unary } from "../admin-server/service.js";
import { EventRing } from "../admin-server/event-ring.js";
import { openAuditLog } from "./audit-log.js";
import { BackupResult } from "./backup-result.js";
import { watchdogClient } from "./watchdog.js";
import { Certificates, dialSecurity } from "./certificates.js";
import { consoleUserOf } from "./console-pass.js";
import { startConsole } from "./console.js";
import { isJoiner, type ConfigSources, type NodeConfig, unguardedAddress } from "./config.js";
import { Departure, groupOf } from "./departure.js";
import { JOINED_CHECK } from "./joining.js";
import { lockDataDirectory, prepareDataDirectory, writePidFile } from "./data-directory.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { RpcGuard } from "../rpc/server/guard.js";
import type { ClaimRecord } from "../state/index.js";
import { Subject } from "../access/subject.js";
import { policyOf } from "./grpc-policy.js";
import { GrpcServer } from "../rpc/server/server.js";
import { HealthChecks } from "./health.js";
import { addHealthChecks } from "./health-checks.js";
import { startHttpServer, type HttpServer } from "./http-server.js";
import { LoopDelay } from "./loop-delay.js";
import { memberName } from "../admin-server/members.js";
import { conditionsOf, type NodeView, nodeState } from "./node-state.js";
import { thisHost } from "./virtual-ips/host.js";
import { VirtualIps } from "./virtual-ips/virtual-ips.js";
import { openNodeStorage } from "./open-storage.js";
import { lookUpIds, openHostIds } from "./host-ids.js";
import { closeStoreToOthers, followUsers, openDomain, openUsers } from "./open-users.js";
import { tellOwnAddress } from "./own-address.js";
import { startRoles } from "./start-roles.js";
import { followReplacements } from "./replacement.js";
import { Rights } from "./rights.js";
import { keepStartedConfig } from "./started-config.js";
import { directoryHandlers } from "./shares/share-directories.js";
import { shareHandlers } from "./shares/shares-admin.js";
import { startReplica } from "./start-replica.js";
import { describeMetrics, metricsText } from "./telemetry.js";
import { lookUpOwners } from "../admin-server/owners.js";
import { userHandlers } from "../admin-server/users.js";
import { version } from "../runtime/version.js";
import { tellWaiting } from "./waiting.js";
import {
  openLog,
  PromMeter,
  realClock,
  realRandom,
  realScheduler,
  type Log,
  type ProcessLog,
  type Runtime,
} from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import { DiskGuard, directorySpace, isDamage, REBUILD_FROM_PEERS } from "../storage/index.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { NOTABLE_KINDS } from "../wire/notable-events.js";
import { services } from "../wire/services.js";
import { type Condition } from "../wire/conditions.js";
import { ClusterWatch } from "./cluster-watch.js";

/** The log file shares its disk with the Raft log. */
const LOG_ROTATE_BYTES = 64 * 1024 * 1024;

/** A node that was started. */
export interface RunningNode {
  readonly log: Log;
  /** Resolves when the other voters have a quorum without this node, or after `stopQuorumWaitMs`. The node serves meanwhile. */
  untilDispensable(): Promise<void>;
  /** Ordered: not ready any more, sessions and leadership handed over, state flushed. Never rejects. */
  stop(why: string): Promise<void>;
  /** Writes out the log; for the end of the process. */
  flushLog(): void;
  /** Goes on in a new log file where the old one was moved away, and reads certificates, users and rights again. */
  reload(): void;
}

/** How often readiness is looked at for grpc.health.v1, which must answer from memory: until it is ready, and afterwards. */
const HEALTH_FIRST_MS = 500;
const HEALTH_EVERY_MS = 2_000;
/** How often a start that waits for other nodes asks them. */
const WAIT_AGAIN_MS = 1_000;
/** Running calls of clients get this long at the end; sessions have been handed over by then. */
const CALLS_GRACE_MS = 500;

/** What was started, last first: what a stop undoes. */
class Undo {
  private readonly steps: { readonly name: string; run(): Promise<void> | void }[] = [];

  add(name: string, run: () => Promise<void> | void): void {
    this.steps.push({ name, run });
  }

  /** Undoes everything, whatever fails on the way. */
  async all(log: Log): Promise<void> {
    for (const step of this.steps.reverse()) {
      try {
        await step.run();
      } catch (error) {
        log.error({ step: step.name, error: String(error) }, "a shutdown step failed");
      }
    }
    this.steps.length = 0;
  }
}

/**
 * Starts a node: directory, log, HTTP, database, replica, roles, gRPC. Rejects with NodeExitError, everything undone. `fatal`
 * is called when a running node cannot go on, `tell` with a line for the terminal. With `sources`, where the configuration
 * came from, the node follows the rights in its file. `stopped` ends a start that waits for other nodes.
 */
export async function startNode(
  config: NodeConfig,
  fatal: (error: NodeExitError) => void,
  tell: (line: string) => void = () => undefined,
  sources?: ConfigSources,
  stopped?: AbortSignal,
): Promise<RunningNode> {
  prepareDataDirectory(config.data);
  const log = openLog({
    level: config.logLevel,
    target:
      config.logTo === "stdout" ? 1 : { file: join(config.data, "log"), rotateAtBytes: LOG_ROTATE_BYTES },
    base: { node: config.name, cluster: config.cluster.id, pid: process.pid },
    bytesMax: config.options.logBufferBytesMax,
  });
  const undo = new Undo();
  try {
    undo.add("lock on the data directory", await lockDataDirectory(config.data));
    undo.add("copy of the configuration", await keepStartedConfig(config.data, sources?.file, log));
    const rights = new Rights(config, log, sources);
    // Shares change while the node runs, so its parts read `shares` at each use.
    const live = {
      ...config,
      get shares() {
        return rights.catalog.shares;
      },
    };
    return await assemble(live, rights, log, undo, fatal, tell, stopped);
  } catch (error) {
    log.error({ error: String(error) }, "the start failed");
    await undo.all(log);
    await log.flush();
    throw error;
  }
}

async function assemble(
  config: NodeConfig,
  rights: Rights,
  log: ProcessLog,
  undo: Undo,
  fatal: (error: NodeExitError) => void,
  tell: (line: string) => void,
  stopped?: AbortSignal,
): Promise<RunningNode> {
  const certificates = config.tls === undefined ? null : new Certificates(config.tls, log);
  if (certificates !== null) undo.add("watching certificates", certificates.watch(realScheduler));
  const meter = new PromMeter();
  describeMetrics(meter);
  const stdout = config.logTo === "stdout" ? log.sink : undefined;
  const audit = openAuditLog(config, { clock: realClock, log, meter, stdout });
  undo.add("audit log", () => audit?.close());
  const runtime: Runtime = {
    clock: realClock,
    random: realRandom,
    scheduler: realScheduler,
    log,
    meter,
    audit,
  };
  const loopDelay = new LoopDelay(meter);
  const users = await openUsers(config, runtime);
  undo.add("watching the users file", () => users.close());
  const { hostIds, close: closeHostIds } = openHostIds(config, runtime, () => replica.state.nodes());
  undo.add("the name service", closeHostIds);
  const domain = await openDomain(config, runtime, hostIds);
  undo.add("watching the domain", () => domain?.close());
  rights.follow(users, domain, hostIds);
  undo.add("watching the configuration file", rights.watch(realScheduler));
  const health = new HealthChecks();
  let started = false;
  let waitsFor = "";
  const wait = async (why: string): Promise<void> => {
    if (why !== waitsFor) tell(`holdfast: ${why}`);
    waitsFor = why;
    await sleep(realScheduler, WAIT_AGAIN_MS);
    if (stopped?.aborted)
      throw new NodeExitError(
        NODE_EXIT.stopped,
        `${config.name} stops before it has started`,
        "start it again",
      );
  };
  health.add("ready", "started", () => ({
    ok: started,
    text: started ? "all services listen" : waitsFor || "still starting",
  }));
  if (isJoiner(config))
    health.add("ready", JOINED_CHECK, () => ({
      ok: waitsFor === "",
      text: waitsFor ? "it has no data" : "it does not wait to join",
    }));
  let metrics = (): Promise<string> => meter.text();
  // First of all that listens: a taken port shows before the database is touched, and livez answers during a long start.
  const http: HttpServer = await startHttpServer(config.listen.http, { health, metrics: () => metrics() });
  undo.add("HTTP", () => http.close());

  const { diskLowBytes, diskReserveBytes } = config.options;
  const space = new DiskGuard(directorySpace(config.data), runtime, {
    fullBytes: diskLowBytes,
    reserveBytes: diskReserveBytes,
  });
  undo.add("watching the disk's space", () => space.stop());
  // Before the database: on a full disk even opening it needs the room that the reserve gives back.
  await space.start();

  const security = dialSecurity(config, certificates);
  useSecurity(security);
  const { storage, membership } = await openNodeStorage(config, runtime, () => space.ranOut(), wait);
  waitsFor = "";
  undo.add("database", () => storage.close());
  const [configured, { raftId }] = [config.member.raftId, membership.member];
  if (raftId !== configured && configured !== 0)
    log.info({ raftId, configured }, "this member has replaced the configured one");
  Object.assign(config, membership);
  storage.onFailure((error) => fatal(diskFailure(config, error)));
  closeStoreToOthers(config, log);
  undo.add("pid file", writePidFile(config.data));
  log.info({ roles: config.roles, options: config.options }, "starting");

  const grpc = new GrpcServer(config, certificates?.server());
  // After the replica: it hands leadership over, and answers what it has taken, while others can reach it.
  undo.add("gRPC", () => grpc.close(CALLS_GRACE_MS));
  const part = await startReplica(
    config,
    runtime,
    storage,
    () => space.full,
    (lateMs) => loopDelay.note(lateMs),
    security,
    fatal,
  );
  const { replica } = part;
  undo.add("replica", () => replica.stop());
  const events = new EventRing(limits.eventsKeptMax, {
    kinds: NOTABLE_KINDS,
    max: limits.notableEventsKeptMax,
  });
  replica.onEvents((fresh) => events.push(fresh));
  replica.onResync(() => events.clear());
  const unguarded = unguardedAddress(config);
  if (unguarded === undefined) followUsers(users, replica);
  rights.followShares(replica);
  const leaders = new LeaderLog(replica);
  const outages = new OutageReporter(replica, runtime);
  undo.add("outages", () => outages.stop());

  grpc.add({ name: "Peer", definition: services.Peer, handlers: part.peerHandlers });
  const watchdog = watchdogClient(config, replica, realRandom);
  const roles = await startRoles(
    {
      config,
      runtime,
      replica,
      watchdogClient: watchdog,
      users,
      domain,
      rights,
      security,
      nextIncarnation: (above) => storage.nextFileNodeIncarnation(above),
      fatal,
    },
    grpc,
  );
  const virtualIps = new VirtualIps({ ...roles, config, runtime, replica, host: thisHost(config.data) });
  undo.add("virtual IPs", virtualIps.start());
  let stopping = false;
  const view = {
    ...roles,
    config,
    replica,
    loopDelay,
    certificates,
    watchdog,
    users,
    domain,
    rights,
    virtualIps,
    backup: new BackupResult(config.data),
    departure: new Departure(groupOf(replica), runtime),
    stopping: () => stopping,
  };
  const ownState = () => virtualIps.addTo(nodeState(view));
  const cluster = new ClusterWatch({
    node: config.name,
    replica,
    scheduler: realScheduler,
    ownState,
  });
  const conditions = () => [...conditionsOf(view), ...cluster.conditions()];
  const notes = noteChanges(view, events, () => space.full, conditions);
  notes.note("node-started", `${config.name} started, version ${version}`);
  undo.add("notes", () => notes.stop());
  const admin = {
    nodeName: config.name,
    replica,
    clock: realClock,
    events,
    leaders,
    transfers: roles.transfers,
    timeoutMs: config.options.proposalTimeoutMs,
    nodeState: ownState,
    storage,
    usedNumbers: () => storage.metPeers(),
    rejectedOpens: () => roles.rejectedOpens(),
    shareSpace: () => roles.shareSpace(),
    silences: {
      ofClaim: (claim: ClaimRecord) => roles.coordinator.locks.timeouts.timesOf(claim),
      ofServer: (name: string) => roles.coordinator.promises.timesOf(name),
    },
    recentAudit: (words: readonly string[]) => audit?.recent(words),
  };
  const handlers = {
    ...adminHandlers(admin),
    LookUpOwners: unary((request: v1.ILookUpOwnersRequest) =>
      lookUpOwners(rights.accounts, realClock, request),
    ),
    ...shareHandlers({ ...admin, config, rights }),
    ...directoryHandlers({ ...admin, config, rights }),
    ...userHandlers({ ...admin, users, unguarded, fileGrants: () => rights.fileGrants() }),
    LookUpIds: unary((request: v1.ILookUpIdsRequest) =>
      lookUpIds({ config, users, accounts: rights.accounts, hostIds }, request),
    ),
    MoveAddresses: unary((request: v1.IMoveAddressesRequest) =>
      virtualIps.planner.move(request, realClock.monotonicMs() + admin.timeoutMs),
    ),
  };
  grpc.add({ name: "Admin", definition: services.Admin, handlers });
  metrics = metricsText(meter, view, virtualIps, conditions, () => log.droppedLines());
  addHealthChecks(health, view);
  const policy = policyOf(config, replica, rights, (name) => roles.coordinator.groups.saw(name));
  const guard = new RpcGuard(
    policy,
    runtime,
    (call) => consoleUserOf(call, users, realClock.wallMs()) !== null,
  );
  if (config.tls !== undefined)
    roles.coordinator.locks.subjectOf = ({ principal, address }) =>
      new Subject(principal, address, policy, runtime.audit);
  rights.onChange(() => guard.recheck());
  const grpcPort = await grpc.listen(guard);
  undo.add("links to coordinators", () => roles.hangUp());
  undo.add("console", await startConsole(config, runtime, users, certificates, rights));
  // Their sessions are elsewhere by then: the sooner they know, the shorter their pause.
  undo.add("clients", () => grpc.dismissClients());
  undo.add("file node", () => roles.stop());
  const stopServing = reportServing(health, grpc, () => stopping);
  undo.add("readiness", () => stopServing());
  undo.add(
    "telling whom it waits for",
    tellWaiting(replica, realScheduler, (text) => {
      log.warn({ reason: text }, "takes no part yet");
      tell(`holdfast: ${text}`);
    }),
  );
  undo.add("telling its address", tellOwnAddress(config, replica, realScheduler, log));
  undo.add("replacements", followReplacements(config, replica, realScheduler, fatal));
  undo.add("watching the cluster", cluster.start());
  roles.begin();
  started = true;
  log.info({ grpcPort, httpPort: http.port }, "listening");

  return {
    log,
    flushLog: () => void log.flush(),
    reload() {
      try {
        log.reopen();
        log.info({}, "the log was reopened");
      } catch (error) {
        log.error(
          { error: (error as Error).message },
          "the log cannot be reopened; writing continues in the old file",
        );
      }
      audit?.reopen();
      void certificates?.look();
      void users.reload();
      void rights.reload();
      roles.reload();
    },
    untilDispensable: () => view.departure.wait(config.options.stopQuorumWaitMs),
    async stop(why) {
      log.info({ why }, "stopping");
      notes.note("node-stopping", why);
      stopping = true;
      const timer = setTimeout(() => {
        log.error({ afterMs: config.options.stopTimeoutMs }, "the graceful shutdown timed out");
        fatal(
          new NodeExitError(
            NODE_EXIT.failed,
            `${config.name} did not stop gracefully within ${config.options.stopTimeoutMs} ms`,
            "start it again; nothing that was acknowledged is lost",
          ),
        );
      }, config.options.stopTimeoutMs);
      await undo.all(log);
      clearTimeout(timer);
      log.info({}, "stopped");
      await log.flush();
      log.close();
    },
  };
}

/** Lets the node note what it sees by itself: who leads, its lease, its disk, and the conditions that begin and end. */
function noteChanges(
  view: NodeView,
  ring: EventRing,
  diskFull: () => boolean,
  conditions: () => readonly Condition[],
): NodeNotes {
  const { config, replica } = view;
  const configured = new Map(config.cluster.members.map(({ raftId, name }) => [String(raftId), name]));
  return new NodeNotes({
    node: config.name,
    replica,
    scheduler: realScheduler,
    ring,
    nameOf(raftId) {
      const name = memberName(replica, raftId);
      return configured.get(name) ?? name;
    },
    leaseLeftMs: () => view.leaseLeftMs(),
    withheld: () => view.withheld(),
    diskFull,
    conditions,
  });
}

function diskFailure(config: NodeConfig, error: Error): NodeExitError {
  if (isDamage(error))
    return new NodeExitError(
      NODE_EXIT.dataDamaged,
      error.message,
      REBUILD_FROM_PEERS.replace("NAME", config.name),
      error,
    );
  return new NodeExitError(
    NODE_EXIT.diskFailed,
    `the disk of data directory ${config.data} failed: ${error.message}`,
    "check the disk (space, health), then start the node again; it never continues writing after a failed fsync",
    error,
  );
}

/** Keeps grpc.health.v1 in step with readiness; answers what ends it, which also says "not serving". */
function reportServing(health: HealthChecks, grpc: GrpcServer, stopping: () => boolean): () => void {
  let over = false;
  const look = async (): Promise<void> => {
    while (!over) {
      const { ok } = await health.run("ready");
      if (over) return;
      grpc.setServing(ok && !stopping());
      await sleep(realScheduler, ok ? HEALTH_EVERY_MS : HEALTH_FIRST_MS, "routine");
    }
  };
  void look();
  return () => {
    over = true;
    grpc.setServing(false);
  };
}
