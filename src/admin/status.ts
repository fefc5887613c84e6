import { type ClockOffset, clockOffset, clockWarning } from "../wire/clock-offset.js";
import { num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import { type Response, type AskedCluster, askAllNodes, askAny, askOne, within } from "./ask.js";
import {
  completed,
  type Condition,
  condition,
  type ConditionCode,
  CONDITIONS,
  lineOf,
} from "../wire/conditions.js";

/** Longest wait for a node to say how it is. */
export const LOOK_MS = 3_000;

/** One node as `status` shows it; keys are those of the JSON. */
export type StatusRow = ReturnType<typeof statusRow>;

/** What a node answered, or that it did not: then most figures are null. */
export function statusRow(response: Response<v1.INodeState> & { readonly name: string }) {
  const error = "error" in response ? response.error.message : null;
  const state: v1.INodeState = "value" in response ? response.value : { role: "-", health: "unreachable" };
  const figure = (value: number | bigint | null | undefined) => (error === null ? num(value) : null);
  return {
    node: response.name,
    address: response.address,
    role: state.role ?? "",
    health: state.health ?? "",
    leader: state.leader ?? "",
    term: figure(state.term),
    commit: figure(state.commit),
    applied: figure(state.applied),
    lagEntries: figure(state.lagEntries),
    fsyncP99Ms: figure(state.fsyncP99Ms),
    loopP99Ms: figure(state.loopP99Ms),
    snapshotIndex: figure(state.snapshotIndex),
    sessionsOwned: figure(state.sessionsOwned),
    leaseLeftMs: figure(state.leaseLeftMs),
    uptimeMs: figure(state.uptimeMs),
    rssBytes: figure(state.rssBytes),
    incarnation: figure(state.incarnation),
    raftId: figure(state.raftId),
    roles: state.roles ?? [],
    version: state.version ?? "",
    /** Version and a digest of the sources; empty for a program that does not say. */
    build: state.build ?? "",
    formatVersion: figure(state.formatVersion),
    /** The newest cluster version that the node's program can apply. Programs that do not say know the first only. */
    level: figure(state.level || 1),
    /** The cluster's version, as far as the node has applied. */
    clusterLevel: figure(state.clusterLevel || 1),
    httpAddress: state.httpAddress ?? "",
    clusterId: state.clusterId ?? "",
    lastElectionCause: state.lastElectionCause ?? "",
    errors: state.errors ?? [],
    /** Random, of the cluster; empty before it has one. */
    clusterUid: state.clusterUid ?? "",
    /** Tells whether nodes have the same users file; empty without one. */
    usersDigest: state.usersDigest ?? "",
    /** In the cluster, or in its users file. */
    hasUsers: state.hasUsers === true || !!state.usersDigest,
    /** The same of who may use the shares; empty: everybody. */
    rightsDigest: state.rightsDigest ?? "",
    /** The same of the shares and all their settings. */
    sharesDigest: state.sharesDigest ?? "",
    /** Until its certificate ends; null without TLS. */
    certificateDaysLeft: state.certificateDaysLeft || null,
    /** The health of each share's storage on that host. */
    shares: (state.shares ?? []).map(({ name, path, health, problem, nfs, encrypt }) => ({
      name: name ?? "",
      path: path ?? "",
      health: health ?? "",
      problem: problem ?? "",
      nfs: nfs ?? false,
      ...(encrypt && { encrypt }),
    })),
    smbAddress: state.smbAddress ?? "",
    nfsAddress: state.nfsAddress ?? "",
    webdavUrl: state.webdavUrl ?? "",
    /** Null if the node knows of none. */
    virtualIp: state.virtualIp || null,
    holdsVirtualIp: state.holdsVirtualIp === true,
    virtualIps: virtualIpsOf(state),
    warnings: state.warnings ?? [],
    notes: state.notes ?? [],
    /** `errors`, `warnings` and `notes`, with their codes. */
    conditions: conditionsOf(response.name, state),
    /** Null for a node without a domain. */
    domain: domainOf(state),
    /** Null unless failovers are paused. */
    pause: pauseOf(state),
    /** Why the node could not be asked; null when it answered. */
    error,
  };
}

/** A node of an earlier release has only words. One of a later release may have codes that this program does not know. */
function conditionsOf(node: string, state: v1.INodeState): Condition[] {
  if (state.conditions?.length)
    return state.conditions.map(
      ({ code, severity, subject, text, next }) => ({ code, severity, subject, text, next }) as Condition,
    );
  const uncoded = (code: ConditionCode, lines: readonly string[] | null | undefined) =>
    (lines ?? []).map((line) => completed(condition(code, line), node));
  return [
    ...uncoded("OLDER_NODE_ERROR", state.errors),
    ...uncoded("OLDER_NODE_WARNING", state.warnings),
    ...uncoded("OLDER_NODE_NOTE", state.notes),
  ];
}

/** Older programs have no list. */
function virtualIpsOf({ virtualIps, virtualIp, holdsVirtualIp }: v1.INodeState) {
  const single: v1.IVirtualIpState[] = virtualIp
    ? [{ address: virtualIp, held: holdsVirtualIp === true }]
    : [];
  return (virtualIps?.length ? virtualIps : single).map((each) => ({
    address: each.address ?? "",
    held: each.held === true,
    planned: each.planned || null,
    standby: each.standby || null,
    smbConnections: each.smbConnections ?? 0,
    nfsConnections: each.nfsConnections ?? 0,
    webdavConnections: each.webdavConnections ?? 0,
  }));
}

function domainOf({ domain }: v1.INodeState) {
  if (!domain) return null;
  const { name, kerberos, winbind, problems } = domain;
  return { name: name ?? "", kerberos: kerberos ?? [], winbind: winbind === true, problems: problems ?? [] };
}

function pauseOf({ pause, clusterTimeMs }: v1.INodeState) {
  if (!pause) return null;
  const leftMs = Math.max(0, num(pause.untilMs) - num(clusterTimeMs));
  return { leftMs, reason: pause.reason ?? "", requestedBy: pause.requestedBy ?? "" };
}

/** A row for each endpoint and for each further node that the cluster knows. */
export async function collectStatus(cluster: AskedCluster): Promise<StatusRow[]> {
  const asked = within(cluster, LOOK_MS);
  const clocks = new Map<string, ClockOffset>();
  const responses = await askAllNodes(asked, async (address) => {
    // This host's clock is only the common reference, and must not be set meanwhile.
    const beforeMs = performance.now();
    const state = await askOne(address, "GetStatus", {}, asked.timeoutMs);
    if (state.wallMs)
      clocks.set(state.name ?? "", clockOffset(beforeMs, num(state.wallMs), performance.now()));
    return state;
  });
  return responses
    .map(statusRow)
    .map((row) => {
      const skew = clockConditions(row.node, clocks);
      const conditions = [...row.conditions, ...skew.map((each) => completed(each, row.node))];
      return { ...row, warnings: [...row.warnings, ...skew.map(lineOf)], conditions };
    })
    .sort(byNode);
}

/** A node whose clock is too far from another's gets a warning, unless more nodes agree with it than with that one. */
export function clockConditions(node: string, clocks: ReadonlyMap<string, ClockOffset>): Condition[] {
  const against = (name: string) => {
    const own = clocks.get(name);
    return [...clocks].flatMap(([other, its]) => {
      const text = own && clockWarning(own, its, other);
      return text ? [{ other, text }] : [];
    });
  };
  const own = against(node);
  const first = own.find(({ other }) => against(other).length <= own.length);
  return first === undefined ? [] : [condition("CLOCK_SKEW", first.text, "", CONDITIONS.CLOCK_SKEW.next)];
}

/** In the order of names; what has none comes last. */
export function byNode(a: { readonly node: string }, b: { readonly node: string }): number {
  return a.node === "" ? 1 : b.node === "" ? -1 : a.node.localeCompare(b.node);
}

/** The name of the node that leads; undefined when none of them says so. */
export async function leaderOf(cluster: AskedCluster): Promise<string | undefined> {
  return (await collectStatus(cluster)).find((row) => row.role === "leader")?.node;
}

/** True if the cluster can change something at this moment; `endpoints` are those that answer. */
export async function hasQuorum(cluster: AskedCluster): Promise<boolean> {
  if (cluster.endpoints.length === 0) return false;
  try {
    // A linearizable read: what a health command that only asks processes would miss.
    await askAny(within(cluster, LOOK_MS), "ListMembers", { stale: false });
    return true;
  } catch {
    return false;
  }
}
