import { z } from "zod";
import { limits } from "../wire/limits.js";

/** An integer option within bounds. What it says of itself stands in docs/reference/configuration.md. */
const int = (value: number, min: number, max: number, says: string) =>
  z.number().int().min(min).max(max).default(value).describe(says);

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/**
 * Every timeout and bound of a node that an operator may set, with its default. Durations end in Ms, sizes in Bytes.
 * What belongs to the wire contract and may not differ between nodes is in src/wire/limits.ts instead.
 */
export const optionsSchema = z.strictObject({
  tickMs: int(20, 5, 1_000, "The Raft tick interval."),
  heartbeatTicks: int(3, 1, 1_000, "Ticks between two heartbeats of a leader."),
  electionTicks: int(
    15,
    2,
    10_000,
    "Ticks without a leader before an election. The timeout is randomized between one and two times this.",
  ),
  appendBytesMax: int(
    MIB,
    4096,
    4 * MIB,
    "Bytes of log entries that a leader sends in one message. Capped at 3 MiB.",
  ),
  inflightMessagesMax: int(256, 1, 65_536, "Append messages in flight to one member."),
  inflightBytesMax: int(8 * MIB, 65_536, GIB, "Bytes of log entries in flight to one member."),
  uncommittedBytesMax: int(
    64 * MIB,
    65_536,
    2 * GIB,
    "Uncommitted log entries. Beyond this, calls are rejected as overloaded.",
  ),
  stateBytesMax: int(
    0,
    0,
    1024 * GIB,
    "The [budget of the replicated state](../operating/sizing.md#the-states-budget). The smallest among the members counts. 0 derives it from the node's heap.",
  ),
  logEntriesKept: int(
    20_000,
    100,
    10_000_000,
    "Applied log entries that are kept for members that lag. One that lags further gets a snapshot.",
  ),
  leaseMs: int(
    limits.leaseMsDefault,
    100,
    60_000,
    "The node lease: how long after a host fails the failover of its sessions starts. The same on all nodes.",
  ),
  leaseHeartbeatMs: int(
    limits.leaseHeartbeatMsDefault,
    10,
    10_000,
    "How often a file node renews its lease. A node without sessions renews three times per lease.",
  ),
  leaseMarginMs: int(
    limits.leaseMarginMsDefault,
    10,
    10_000,
    "How long before its lease expires a node stops serving if it cannot renew. Unless set, at least a twentieth of `leaseMs`.",
  ),
  proposalTimeoutMs: int(
    10_000,
    100,
    600_000,
    "How long a change or a read of the state waits for a quorum before it fails. The outcome of a change may then be unknown.",
  ),
  readyTimeoutMs: int(1_000, 50, 60_000, "Timeout of the quorum read of `/readyz`."),
  stopTimeoutMs: int(
    10_000,
    100,
    600_000,
    "Timeout of a graceful shutdown. Unfinished work is then aborted.",
  ),
  stopQuorumWaitMs: int(
    0,
    0,
    30 * 86_400_000,
    "How long a node keeps serving after SIGTERM while the other voters would have no quorum without it. SIGINT does not wait. The Helm chart sets it.",
  ),
  streamsPerConnectionMax: int(10_000, 1, 1_000_000, "Concurrent calls on one gRPC connection."),
  connectionSilenceMsMax: int(
    5_000,
    100,
    600_000,
    "A connection whose peer does not respond to a keepalive for this long is closed, with its calls. On the raw TCP transport it is rounded up to a multiple of the keepalive interval, 3 s for file sessions.",
  ),
  logBufferBytesMax: int(
    4 * MIB,
    4096,
    256 * MIB,
    "Log lines that may be buffered for the disk. Further lines are dropped.",
  ),
  diskLowBytes: int(
    64 * MIB,
    0,
    1024 * GIB,
    "With less free space on the disk of `data`, requests that add to the state are rejected: new sessions, opens, locks, and file system operations that need an intent.",
  ),
  diskReserveBytes: int(
    24 * MIB,
    0,
    1024 * GIB,
    "Reserved in `data` while space is available, and released in steps when a write finds the disk full.",
  ),
  nfsStateMs: int(
    limits.nfsStateMs,
    limits.nfsLeaseMs,
    limits.sessionTimeoutMsMax,
    "How long a silent NFS client keeps its opens and locks. A client that is cut off for longer loses them.",
  ),
  loopDelayDegradedMs: int(
    250,
    1,
    60_000,
    "A node whose event loop runs later than this (p99) reports itself as degraded.",
  ),
});

/** Timeouts and bounds of one node. */
export type NodeOptions = z.infer<typeof optionsSchema>;

/** The margin for a lease where none is configured. */
export function defaultLeaseMarginMs(leaseMs: number): number {
  return Math.max(limits.leaseMarginMsDefault, Math.ceil(leaseMs / 20));
}

/** A rule between options that each alone are fine. Answers what is wrong, or null. */
type CrossCheck = (options: NodeOptions) => { readonly path: string; readonly message: string } | null;

const crossChecks: readonly CrossCheck[] = [
  (o) =>
    o.electionTicks >= 3 * o.heartbeatTicks
      ? null
      : {
          path: "options.electionTicks",
          message: `${o.electionTicks} is less than three times heartbeatTicks (${o.heartbeatTicks}): one lost heartbeat would start an election`,
        },
  (o) =>
    o.leaseMs - o.leaseMarginMs >= 3 * o.leaseHeartbeatMs
      ? null
      : {
          path: "options.leaseMs",
          message: `${o.leaseMs} minus leaseMarginMs (${o.leaseMarginMs}) is less than three times leaseHeartbeatMs (${o.leaseHeartbeatMs}): one lost heartbeat would cost the lease`,
        },
  // Clocks of two hosts may run apart by a few hundred parts in a million; scheduling jitter dominates.
  (o) =>
    o.leaseMarginMs * 20 >= o.leaseMs
      ? null
      : {
          path: "options.leaseMarginMs",
          message: `${o.leaseMarginMs} is less than a twentieth of leaseMs (${o.leaseMs}): no margin for clock drift`,
        },
  (o) =>
    o.inflightBytesMax >= o.appendBytesMax
      ? null
      : {
          path: "options.inflightBytesMax",
          message: `${o.inflightBytesMax} is less than appendBytesMax (${o.appendBytesMax}): one append could never be sent`,
        },
  (o) =>
    o.proposalTimeoutMs >= 4 * o.electionTicks * o.tickMs
      ? null
      : {
          path: "options.proposalTimeoutMs",
          message: `${o.proposalTimeoutMs} is less than two full election timeouts (${4 * o.electionTicks * o.tickMs} ms): every failover would look like a lost call`,
        },
];

/** The first rule between options that is broken, or null. */
export function crossCheckOptions(
  options: NodeOptions,
): { readonly path: string; readonly message: string } | null {
  for (const check of crossChecks) {
    const problem = check(options);
    if (problem !== null) return problem;
  }
  return null;
}
