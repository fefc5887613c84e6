import { protocolOf } from "../admin/records.js";
import type { SessionRecord } from "../state/index.js";
import { hex } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { servesFiles } from "../wire/serves-files.js";
import type { PromMeter } from "../runtime/index.js";
import { FAILOVER_METRICS_HELP, failoverGauges } from "./failover-metrics.js";
import { KEY_METRICS_HELP, keyGauges } from "./key-metrics.js";
import { type NodeView, nodeState } from "./node-state.js";
import { faultGauges } from "./partial-faults.js";
import { spaceGauges } from "./shares/share-space.js";
import { BUDGET_METRICS_HELP, budgetGauges } from "./state-budget.js";
import { build } from "../runtime/version.js";
import type { VirtualIps } from "./virtual-ips/virtual-ips.js";
import { type Condition } from "../wire/conditions.js";
import { conditionGauges } from "./condition-gauges.js";

/** Help texts of all metrics, of those too that components count by themselves: to be known before the first of them does. */
const HELP: Readonly<Record<string, string>> = {
  raft_term: "Current Raft term",
  raft_is_leader: "1 while this node is the Raft leader",
  raft_commit_index: "Highest committed log index known here",
  raft_applied_index: "Highest log index applied to the state",
  raft_lag_entries: "Committed entries that are not applied here yet",
  raft_log_entries: "Log entries after the latest snapshot",
  entries_applied: "Log entries applied since the start",
  elections_started: "Elections started by this node",
  leader_self_demotions:
    "Times that this node gave up leadership because of its disk, its links or its event loop",
  proposals_pending: "Proposals in flight on this node",
  proposals_overloaded: "Proposals rejected because too many were in flight",
  reads_pending: "Linearizable reads waiting on this node for their read index",
  coordinator_stalls: "Lease checks that ran late, after which revocation is briefly suspended",
  leases_revoked: "Node leases revoked by this coordinator",
  peer_connected: "1 while the link to this peer is up",
  peer_cut_off: "1 while other members hear this peer, and this node does not",
  peer_lag_seconds: "At the leader: how far this peer lags behind the log; 0 below 3 s",
  recent_failovers: "Unplanned failovers of this node within the last hour",
  peer_incoming_links: "Links that peers have opened to this node",
  peer_links_refused: "Peer links rejected at the handshake",
  peer_frames_dropped: "Frames to this peer that were dropped because its link was full or down",
  sessions: "Sessions in the replicated state",
  handles: "Handles in the replicated state",
  resume_keys: "Resume keys in the replicated state",
  locks: "Byte-range locks in the replicated state",
  sessions_owned: "Sessions owned by this node",
  lease_left_ms: "Time left on this file node's lease; zero or less if not held",
  serves_files: "1 while this file node holds its lease, and the storage of a share responds",
  event_loop_delay_ms: "Event loop delay",
  event_loop_stalls: "Event loop stalls long enough to suspend failure detection",
  event_loop_delay_p99_ms: "Event loop delay in the last seconds, p99",
  event_loop_delay_max_ms: "Longest delay of the event loop in the last seconds",
  fsync_ms: "Latency of one write batch, including fsync",
  storage_failures: "Writes that failed; the first one stops the node",
  disk_free_bytes: "Free space on the data directory's file system",
  share_size_bytes: "Size of a share's storage or CephFS quota; 0 if it reports none",
  share_free_bytes: "Bytes that can still be written to a share",
  share_inodes: "Inodes of a share's storage or CephFS quota; 0 without a limit",
  share_free_inodes: "Inodes that a share has left",
  disk_full: "1 while commands that need space are rejected",
  disk_writes_without_space: "Writes retried after the disk was full",
  certificate_expiry_timestamp_seconds: "Expiry of this node's certificate or its CA's, as Unix time",
  leader_known: "1 while this node knows the leader",
  condition: "1 for each condition of this node or of the cluster: holdfast explain CODE",
  problems: "Problems that holdfast status shows for this node",
  nodes_down: "File nodes that were declared down and have not rejoined",
  takeovers_paused: "1 while failovers are paused by an operator",
  virtual_ip_held: "1 while this node's host has the virtual IP",
  virtual_ip_connections: "SMB, NFS and WebDAV connections to the virtual IP at this node",
  virtual_ips_unbalanced: "1 once the virtual IPs have been spread unevenly for two minutes",
  build_info: "1, with the version as a label",
  nfs_clients: "NFS clients that are connected to this node",
  nfs_operations: "NFS operations, by operation and status",
  webdav_requests:
    "WebDAV requests, by method and status; none: the connection was closed without a response",
  log_lines_dropped: "Log lines dropped because the disk could not keep up",
  process_resident_bytes: "Resident memory of the process",
  process_cpu_seconds: "CPU time used by the process",
};

/** What components count without labels. A counter that came into being with its first event would hide that one. */
const COUNTERS = [
  "coordinator_stalls",
  "disk_writes_without_space",
  "elections_started",
  "entries_applied",
  "event_loop_stalls",
  "leader_self_demotions",
  "leases_revoked",
  "peer_links_refused",
  "proposals_overloaded",
  "storage_failures",
];

/** Gives a meter the help texts of a node's metrics; before anything is measured with it. */
export function describeMetrics(meter: PromMeter): void {
  for (const [name, help] of Object.entries({
    ...HELP,
    ...KEY_METRICS_HELP,
    ...BUDGET_METRICS_HELP,
    ...FAILOVER_METRICS_HELP,
  }))
    meter.describe(name, help);
  for (const name of COUNTERS) meter.count(name, 0);
}

/** Answers what /metrics serves: gauges are read when they are asked for, so that nothing runs in between. */
export function metricsText(
  meter: PromMeter,
  view: NodeView,
  virtualIps: VirtualIps,
  conditions: () => readonly Condition[],
  logLinesDropped: () => number,
): () => Promise<string> {
  const { config, replica, loopDelay, certificates } = view;
  const setBudgetGauges = budgetGauges(meter);
  const setSpaceGauges = spaceGauges(meter);
  const setConditionGauges = conditionGauges(meter, config.name);
  return () => {
    const status = replica.status();
    const { raft } = status;
    const counts = replica.state.counts();
    const cpu = process.cpuUsage();
    let down = 0;
    for (const node of replica.state.nodes()) if (node.status === v1.NodeStatus.NODE_DOWN) down += 1;
    const lease = view.leaseLeftMs();
    const gauges: Record<string, number> = {
      leader_known: replica.leader().leaderId === 0 ? 0 : 1,
      problems: (nodeState(view).errors ?? []).length,
      nodes_down: down,
      takeovers_paused: replica.state.cluster().pause ? 1 : 0,
      virtual_ips_unbalanced: virtualIps.planner.hasLastingImbalance ? 1 : 0,
      raft_term: raft.term,
      raft_is_leader: raft.role === "leader" ? 1 : 0,
      raft_commit_index: raft.commit,
      raft_applied_index: raft.applied,
      raft_lag_entries: replica.health().lagEntries,
      proposals_pending: status.pendingProposals,
      sessions: counts.sessions,
      handles: counts.handles,
      resume_keys: counts.keys,
      locks: counts.locks,
      sessions_owned: replica.state.sessionCountOf(config.name),
      event_loop_delay_p99_ms: loopDelay.percentileMs(99),
      event_loop_delay_max_ms: loopDelay.percentileMs(100),
      process_resident_bytes: process.memoryUsage.rss(),
      ...(config.nfs === undefined ? {} : { nfs_clients: nfsClients(replica.state.sessionsOf(config.name)) }),
      ...(lease === undefined
        ? {}
        : {
            lease_left_ms: lease,
            serves_files: servesFiles({ leaseLeftMs: lease, shares: view.shareStates() }) ? 1 : 0,
          }),
      ...(certificates === null
        ? {}
        : {
            certificate_expiry_timestamp_seconds: Date.now() / 1_000 + certificates.daysLeft() * 86_400,
          }),
    };
    for (const [name, value] of Object.entries(gauges)) meter.gauge(name, value);
    meter.gauge("build_info", 1, { version: build });
    for (const { address, held, smbConnections, nfsConnections, webdavConnections } of virtualIps.states()) {
      meter.gauge("virtual_ip_held", held ? 1 : 0, { address });
      meter.gauge("virtual_ip_connections", smbConnections + nfsConnections + webdavConnections, { address });
    }
    meter.total("log_lines_dropped_total", logLinesDropped());
    meter.total("process_cpu_seconds_total", (cpu.user + cpu.system) / 1e6);
    setConditionGauges(conditions());
    setSpaceGauges(view.measuredSpace());
    setBudgetGauges(replica);
    keyGauges(meter, replica.state);
    failoverGauges(meter, replica.state.failovers());
    faultGauges(meter, replica, config.name);
    return meter.text();
  };
}

/** A client has a session for each account of its exports. */
function nfsClients(sessions: Iterable<SessionRecord>): number {
  const clients = new Set<string>();
  for (const session of sessions)
    if (session.connected && protocolOf(session) === "NFS") clients.add(hex(session.clientGuid));
  return clients.size;
}
