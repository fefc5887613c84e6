import type { Decoded } from "../wire/decoded.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { type AskedCluster, askAny, askEach, within } from "../admin/ask.js";
import { failoverRow } from "../admin/failovers.js";
import { eventsOfAll } from "../admin/read-events.js";
import { type EventRow, merge } from "../admin/merge-events.js";
import { hex, num } from "../wire/format.js";
import { clusterHealth, hasFileNodes, linesOnce } from "../admin/cluster-health.js";
import type { StatusRow } from "../admin/status.js";
import { heldBy, virtualIpOf } from "../admin/virtual-ip.js";
import { headlineOf } from "./headline.js";
import { HOUR_MS, LANE_KINDS, lanes } from "./lanes.js";
import { LOCK_KINDS, lockTransfers, moveView, outageView } from "./moves.js";
import type { NodeView, Picture, Unfinished, WaitView } from "./picture.js";
import { groupViews } from "./servers.js";
import { shareViews } from "./shares.js";

const MOVES_SHOWN = 8;
const EVENTS_MAX = 2_000;
/** Longest wait for a response of one look. */
const RESPONSE_TIMEOUT_MS = 2_000;
/** Longest wait for a quorum that the responding nodes cannot have among themselves. */
const MINORITY_MS = 500;
/** Between two readings of the events when nothing seems to have happened. */
const EVENTS_EVERY_MS = 30_000;
/** A move whose clients are not back after so long is over: they have gone for good. */
const IN_FLIGHT_MS = 15_000;

const NO_OPERATOR =
  "You may view the cluster, but not change it: your certificate is not among tls.operators. " +
  "Start holdfast console with an operator's --tls-cert and --tls-key.";

/** Draws pictures of a cluster, one after the other. */
export class Collector {
  private events: readonly EventRow[] = [];
  private eventsAtMs = -Infinity;
  private eventsFor = "";
  private changes = 0;
  private forbidden = "";
  private hasFiles = true;
  /** The address of the leader in the latest picture. */
  private leader = "";
  /** The earliest beginning that is known of each wait. A node knows none of some, and loses others with a failover. */
  private readonly waitingSince = new Map<string, number>();
  /** Of the operations whose moves are shown, by id. */
  private outcomes = new Map<string, Unfinished>();

  constructor(private readonly context: AskedCluster) {}

  /** Something was changed: the next picture has its event. */
  outdated(): void {
    this.changes += 1;
  }

  /** The cluster with its leader as the first to be asked: only that knows which holders are silent. */
  leaderFirst(): AskedCluster {
    const { endpoints, timeoutMs } = this.context;
    return {
      endpoints: this.leader === "" ? endpoints : [...new Set([this.leader, ...endpoints])],
      timeoutMs,
    };
  }

  async picture(): Promise<Picture> {
    const { context } = this;
    const health = await clusterHealth(context, MINORITY_MS);
    const { rows: responses, quorum, conditions } = health;
    const rows = responses.filter(({ node }) => node !== "");
    const reachable = rows.filter(({ error }) => error === null).map(({ address }) => address);
    this.leader = rows.find(({ role, error }) => role === "leader" && error === null)?.address ?? "";
    const asked = within({ ...context, endpoints: reachable }, RESPONSE_TIMEOUT_MS);
    const ask = { stale: true };
    const none = { nodes: [], failovers: [], outages: [] };
    const [listed, failovers, waits] = await Promise.all([
      reachable.length === 0 ? none : askAny(asked, "ListNodes", ask).catch(() => none),
      reachable.length === 0 ? none : askAny(asked, "ListFailovers", ask).catch(() => none),
      this.waits(asked),
      quorum && this.readRights(asked),
    ]);
    const nodes = rows.map((row) => nodeView(row, listed));
    const records = [...failovers.failovers].reverse();
    const nowMs = Date.now();
    const recent = records.filter(({ wallTime }) => nowMs - Date.parse(wallTime) < HOUR_MS);
    const groups = groupViews(listed, records);
    const servers = groups.flatMap((group) => group.servers);
    const outages = failovers.outages
      .map(outageView)
      .filter(({ atMs, pauseMs }) => nowMs - atMs - pauseMs < HOUR_MS);
    const shown = recent.slice(0, MOVES_SHOWN);
    await this.readOutcomes(
      asked,
      shown.flatMap(({ operationId }) => operationId || []),
    );
    const moves = shown.map((record) => {
      const server = servers.find(({ name }) => name === record.from);
      const isLatest = record === shown.find(({ from }) => from === record.from);
      const outcome = this.outcomes.get(record.operationId);
      return moveView(record, {
        isOfServer: server !== undefined,
        orphans: isLatest && server?.state === "down" ? server.keys : 0,
        unfinished: outcome?.state === "done" ? undefined : outcome,
      });
    });
    if (reachable.length > 0) this.hasFiles = hasFileNodes(health);
    const moving = recent
      .map(failoverRow)
      .find(({ awaited, when }) => awaited > 0 && nowMs - Date.parse(when) < IN_FLIGHT_MS);
    const inFlight =
      moving === undefined
        ? null
        : {
            from: moving.from,
            to: moving.to,
            sessions: moving.awaited,
            failed: moving.kind === "failover",
            isTransfer: moving.kind !== "drain",
          };
    await this.readEvents(asked, nodes, moves[0]?.id ?? "", nowMs);
    return {
      cluster: rows.find(({ clusterId }) => clusterId !== "")?.clusterId ?? "",
      atMs: nowMs,
      ...headlineOf({
        nodes,
        quorum,
        conditions,
        hasFiles: this.hasFiles,
        waits: new Set(waits.map(({ session }) => session)).size,
        moves,
        underWay: inFlight,
        silence: responses[0]?.error ?? "",
      }),
      conditions: linesOnce(conditions),
      nodes,
      virtualIp: virtualIpOf(rows),
      shares: shareViews(rows),
      sharesDigest: [...new Set(rows.map(({ sharesDigest }) => sharesDigest))].join(),
      domains: rows.flatMap(({ node, domain }) => (domain === null ? [] : [{ node, ...domain }])),
      waits,
      moves: [
        ...moves,
        ...outages,
        ...lockTransfers(this.events).filter(({ atMs }) => nowMs - atMs < HOUR_MS),
      ]
        .sort((a, b) => b.atMs - a.atMs)
        .slice(0, MOVES_SHOWN),
      groups,
      lanes: lanes(
        nodes.map(({ name, state, leads, upMs }) => ({ name, up: state !== "down", leads, upMs })),
        this.events.filter(({ kind }) => !LOCK_KINDS.includes(kind)),
        nowMs,
      ),
      quorum,
      hasFiles: this.hasFiles,
      forbidden: this.forbidden,
    };
  }

  /** An operation lists all its sessions, so one that has ended is not read again. */
  private async readOutcomes(asked: AskedCluster, ids: readonly string[]): Promise<void> {
    const outcomes = new Map([...this.outcomes].filter(([id]) => ids.includes(id)));
    const open = ids.filter((id) => (outcomes.get(id)?.state ?? "running") === "running");
    await Promise.all(
      open.map(async (id) => {
        const reply = await askAny(asked, "ListOperations", { id, stale: true }).catch(() => null);
        const found = reply?.operations.find((operation) => operation.id === id);
        if (found) outcomes.set(id, { state: found.state, error: found.error });
      }),
    );
    this.outcomes = outcomes;
  }

  /** Finds out whether the caller is an operator. It sends an empty transfer, since every version checks the caller first. */
  private async readRights(asked: AskedCluster): Promise<void> {
    if (asked.endpoints.length === 0) return;
    await askAny(asked, "Transfer", {}).catch((error: unknown) => {
      const { code } = HoldfastError.from(error);
      if (code === ErrorCode.PERMISSION_DENIED) this.forbidden = NO_OPERATOR;
      else if (code === ErrorCode.INVALID_ARGUMENT) this.forbidden = "";
    });
  }

  /** Of all nodes: each knows whom it has rejected. */
  private async waits(asked: AskedCluster): Promise<WaitView[]> {
    const responses = await askEach(asked, "ListWaits", { stale: true });
    const found = new Map<string, WaitView>();
    const nowMs = Date.now();
    for (const response of responses) {
      if (!("value" in response)) continue;
      for (const wait of response.value.waits) {
        const key = `${wait.sessionId} ${wait.share}:${wait.path}`;
        const beganMs = Math.min(this.waitingSince.get(key) ?? nowMs, nowMs - wait.sinceMs);
        this.waitingSince.set(key, beganMs);
        found.set(key, waitView(key, wait, nowMs - beganMs));
      }
    }
    if (!responses.some((response) => "value" in response)) return [];
    for (const key of this.waitingSince.keys()) if (!found.has(key)) this.waitingSince.delete(key);
    return [...found.values()].sort((a, b) => b.sinceMs - a.sinceMs);
  }

  private async readEvents(
    asked: AskedCluster,
    nodes: readonly NodeView[],
    lastMove: string,
    nowMs: number,
  ): Promise<void> {
    const present = `${lastMove} ${this.changes} ${nodes.map(({ name, state, leads }) => `${name}${state}${leads}`).join()}`;
    if (present === this.eventsFor && nowMs - this.eventsAtMs < EVENTS_EVERY_MS) return;
    const told = await eventsOfAll(asked, { kinds: [...LANE_KINDS, ...LOCK_KINDS], limit: EVENTS_MAX });
    this.events = merge(told.flatMap((each) => ("value" in each ? [each.value.rows] : [])));
    this.eventsFor = present;
    this.eventsAtMs = nowMs;
  }
}

/** The origins at which nodes serve a console; none when nobody answers. */
export async function consolesOf(context: AskedCluster): Promise<string[]> {
  const { nodes } = await askAny(within(context, RESPONSE_TIMEOUT_MS), "ListNodes", { stale: true }).catch(
    () => ({
      nodes: [],
    }),
  );
  return nodes
    .map(consoleOf)
    .filter((address) => address !== "")
    .map((address) => new URL(address).origin);
}

/** Any certificate may register a foreign file server, with any label: a page must not take its pass there. */
function consoleOf(node: v1.INodeRecord | undefined): string {
  return node?.foreign ? "" : (node?.labels?.["console"] ?? "");
}

function nodeView(row: StatusRow, { nodes = [], extras = [] }: v1.IListNodesReply): NodeView {
  const record = (nodes ?? []).find(({ name }) => name === row.node);
  const owned = (extras ?? []).find(({ name }) => name === row.node);
  const up = row.error === null;
  return {
    name: row.node,
    state: !up ? "down" : record?.cordoned || record?.draining ? "drained" : "up",
    leads: row.role === "leader",
    holdsVirtualIp: heldBy(row).length > 0,
    ...(row.virtualIps.length > 1 && { virtualIps: heldBy(row) }),
    sessions: up ? num(owned?.sessions) : null,
    files: up ? num(owned?.handles) : null,
    syncMs: row.fsyncP99Ms,
    behind: row.lagEntries,
    upMs: row.uptimeMs,
    console: consoleOf(record),
    problem: [row.error ?? "", ...row.errors].filter((text) => text !== "").join("; "),
  };
}

function waitView(key: string, wait: Decoded<v1.IWait>, sinceMs: number): WaitView {
  const times = wait.times;
  return {
    key,
    session: String(wait.sessionId),
    who: wait.who,
    file: `${wait.share}:/${wait.path}`,
    why: times > 1 ? `${times} attempts` : "",
    sinceMs,
    holders: wait.holders.map(({ handleId, who }) => ({ handle: hex(handleId), who: who })),
  };
}
