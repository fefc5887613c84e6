import { budgetConditions } from "../replica/budget.js";
import type { Replica } from "../replica/api.js";
import { clusterVersionOf, NEWEST_LEVEL } from "../state/index.js";
import { FORMAT_VERSION } from "../storage/index.js";
import { memberName } from "../admin-server/members.js";
import type { Domain } from "../auth/domain/domain.js";
import type { Users } from "../auth/users/users.js";
import type { v1 } from "../wire/index.js";
import type { Certificates } from "./certificates.js";
import type { WatchdogClient } from "./watchdog.js";
import type { NodeConfig } from "./config.js";
import type { Departure } from "./departure.js";
import type { LoopDelay } from "./loop-delay.js";
import { ignoredUsers } from "./open-users.js";
import { faultConditions } from "./partial-faults.js";
import type { Rights } from "./rights.js";
import { clientAddresses } from "./shares/share-states.js";
import { sharesDigest } from "./shares/share-catalog.js";
import type { Roles } from "./start-roles.js";
import { build, version } from "../runtime/version.js";
import {
  completed,
  type Condition,
  condition,
  conditionIf,
  lineOf,
  type ReportsConditions,
  type Severity,
} from "../wire/conditions.js";

/** A node as `GetStatus`, health checks and gauges see it. */
export interface NodeView
  extends Pick<
    Roles,
    | "incarnation"
    | "leaseLeftMs"
    | "withheld"
    | "conditions"
    | "shareStates"
    | "measuredSpace"
    | "needsAddress"
    | "hasStarted"
  > {
  readonly config: NodeConfig;
  readonly replica: Replica;
  readonly loopDelay: LoopDelay;
  /** Null without TLS. */
  readonly certificates: Pick<Certificates, "problem" | "conditions" | "daysLeft"> | null;
  readonly watchdog: Pick<WatchdogClient, "problem">;
  readonly users: Pick<Users, "digest" | "problem" | "inFile">;
  readonly domain?: Pick<Domain, "conditions" | "kerberos"> | undefined;
  readonly rights: Pick<Rights, "digest" | "conditions">;
  readonly virtualIps: ReportsConditions;
  readonly backup?: ReportsConditions;
  readonly departure?: Pick<Departure, "state" | "conditions">;
  stopping(): boolean;
}

/** This node as `holdfast status` shows it; needs no other node. */
export function nodeState(view: NodeView): v1.INodeState {
  const { config, replica, loopDelay } = view;
  const status = replica.status();
  const { raft } = status;
  const leader = replica.leader();
  const loopP99Ms = loopDelay.percentileMs(99);
  const lease = view.leaseLeftMs();
  const conditions = conditionsOf(view);
  const linesOf = (...severities: Severity[]) =>
    conditions.filter(({ severity }) => severities.includes(severity)).map(lineOf);
  const errors = linesOf("critical", "error");
  const learner = raft.config.learners.includes(raft.id) || raft.config.learnersNext.includes(raft.id);
  const encrypted = new Set(config.shares.flatMap(({ name, encrypt }) => (encrypt ? [name] : [])));
  const exported = new Set(config.shares.flatMap(({ name, nfs }) => (nfs?.length ? [name] : [])));
  return {
    name: config.name,
    clusterId: config.cluster.id,
    version,
    raftId: raft.id,
    incarnation: view.incarnation(),
    role: learner && raft.role === "follower" ? "learner" : raft.role,
    leader: memberName(replica, leader.leaderId),
    term: raft.term,
    commit: raft.commit,
    applied: raft.applied,
    lastIndex: raft.lastIndex,
    lagEntries: replica.health().lagEntries,
    fsyncP99Ms: status.fsyncP99Ms,
    loopP99Ms,
    snapshotIndex: status.snapshotIndex,
    formatVersion: FORMAT_VERSION,
    errors,
    grpcAddress: config.advertise.grpc,
    httpAddress: config.advertise.http,
    roles: config.roles,
    health: view.stopping()
      ? "not-ready"
      : errors.length === 0
        ? "ok"
        : leader.leaderId === 0
          ? "not-ready"
          : "degraded",
    uptimeMs: Math.round(process.uptime() * 1_000),
    sessionsOwned: replica.state.sessionCountOf(config.name),
    // A lease that was never held ended at minus infinity, which no wire carries.
    leaseLeftMs: Number.isFinite(lease) ? Math.round(lease ?? 0) : 0,
    lastElectionCause: status.lastElectionCause,
    rssBytes: process.memoryUsage.rss(),
    clusterTimeMs: Math.round(replica.clusterTimeMs()),
    wallMs: Date.now(),
    build,
    level: NEWEST_LEVEL,
    clusterLevel: clusterVersionOf(replica.state.cluster()),
    clusterUid: replica.state.cluster().uid,
    formerUids: replica.state.cluster().formerUids,
    usersDigest: view.users.digest,
    hasUsers: view.users.inFile.size > 0 || replica.state.users()[Symbol.iterator]().next().done !== true,
    rightsDigest: view.rights.digest,
    sharesDigest: sharesDigest(config.shares),
    certificateDaysLeft: view.certificates?.daysLeft() ?? 0,
    shares: view.shareStates().map((state) => ({
      ...state,
      nfs: exported.has(state.name ?? ""),
      encrypt: encrypted.has(state.name ?? ""),
    })),
    warnings: linesOf("warning"),
    notes: linesOf("note"),
    conditions: conditions.map((each) => completed(each, config.name)),
    ...clientAddresses(config),
    domain: domainState(view),
    departure: view.departure?.state ?? "",
    pause: replica.state.cluster().pause ?? null,
  };
}

function domainState({ config, domain }: NodeView): v1.IDomainState | null {
  if (config.domain === undefined || domain === undefined) return null;
  const kerberos = (["cifs", "HTTP"] as const).filter((service) => domain.kerberos(service) !== null);
  return {
    name: config.domain.name,
    kerberos,
    winbind: config.domain.winbind,
    problems: domain.conditions().map(lineOf),
  };
}

/** The conditions of all parts of this node. A new part gets a line here, or in `Roles.conditions` if it belongs to a role. */
export function conditionsOf(view: NodeView): Condition[] {
  const { config, replica } = view;
  const loopP99Ms = view.loopDelay.percentileMs(99);
  const isLate = loopP99Ms > config.options.loopDelayDegradedMs;
  return [
    ...replica.conditions(),
    ...budgetConditions(replica.state.usage(), replica.budget()),
    ...view.conditions(),
    ...faultConditions(replica, config.name),
    ...(view.certificates?.conditions() ?? []),
    ...conditionIf("WATCHDOG_FAULT", view.watchdog.problem()),
    ...conditionIf("USERS_FILE_INVALID", view.users.problem),
    ...(view.backup?.conditions() ?? []),
    ...(view.departure?.conditions() ?? []),
    ...view.rights.conditions(),
    ...conditionIf("USERS_IGNORED", ignoredUsers(config, replica.state)),
    ...(view.domain?.conditions() ?? []),
    ...view.virtualIps.conditions(),
    ...(isLate ? [condition("EVENT_LOOP_SLOW", `the event loop runs ${Math.round(loopP99Ms)} ms late`)] : []),
  ];
}
