import { z } from "zod";
import { limits } from "../wire/limits.js";

/** An integer option within bounds. What it says of itself stands in docs/configuration.md. */
const int = (value: number, min: number, max: number, says: string) =>
  z.number().int().min(min).max(max).default(value).describe(says);

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/**
 * Every timeout and bound of a node that an operator may set, with its default. Durations end in Ms, sizes in Bytes.
 * What belongs to the wire contract and may not differ between nodes is in src/wire/limits.ts instead.
 */
export const optionsSchema = z.strictObject({
  tickMs: int(20, 5, 1_000, "One turn of the clock of the consensus core."),
  heartbeatTicks: int(3, 1, 1_000, "Ticks between two heartbeats of a leader."),
  electionTicks: int(
    15,
    2,
    10_000,
    "Ticks without a leader before an election. The real wait is drawn from one to two times this.",
  ),
  appendBytesMax: int(
    MIB,
    4096,
    4 * MIB,
    "Log entries that a leader sends in one message. At most 3 MiB are sent, whatever stands here.",
  ),
  inflightMessagesMax: int(256, 1, 65_536, "Messages with log entries under way to one member."),
  inflightBytesMax: int(8 * MIB, 65_536, GIB, "Log entries under way to one member."),
  uncommittedBytesMax: int(
    64 * MIB,
    65_536,
    2 * GIB,
    "Log entries that wait for a majority. Beyond this, calls are refused as overloaded.",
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
    "How long clients wait for their files after a node vanished. The same on all nodes.",
  ),
  leaseHeartbeatMs: int(
    limits.leaseHeartbeatMsDefault,
    10,
    10_000,
    "How often a file node renews its lease. One without sessions does it three times in a lease.",
  ),
  leaseMarginMs: int(
    limits.leaseMarginMsDefault,
    10,
    10_000,
    "How much earlier than the others believe a node stops serving when it cannot renew its lease. Unless set, at least a twentieth of `leaseMs`.",
  ),
  proposalTimeoutMs: int(
    10_000,
    100,
    600_000,
    "How long a change or a read waits for a majority before its caller is told that the outcome is unknown.",
  ),
  readyTimeoutMs: int(1_000, 50, 60_000, "Patience of `/readyz` with its read from a majority."),
  stopTimeoutMs: int(
    10_000,
    100,
    600_000,
    "Patience with an ordered stop. What is not finished then is cut off.",
  ),
  streamsPerConnectionMax: int(
    10_000,
    1,
    1_000_000,
    "Calls that one gRPC connection may have open at a time.",
  ),
  connectionSilenceMsMax: int(
    5_000,
    100,
    600_000,
    "A connection whose other end leaves a probe unanswered for this long is given up, with its calls. On a direct line it is rounded up to whole pulses of 3 s.",
  ),
  logBufferBytesMax: int(
    4 * MIB,
    4096,
    256 * MIB,
    "Lines for the node's log file that may wait for the disk. Further ones are dropped.",
  ),
  diskLowBytes: int(
    64 * MIB,
    0,
    1024 * GIB,
    "With less free space on the disk of `data`, only what frees space is accepted.",
  ),
  diskReserveBytes: int(
    24 * MIB,
    0,
    1024 * GIB,
    "Set aside in `data` while there is room, and given back in parts when a write finds none.",
  ),
  loopDelayDegradedMs: int(
    250,
    1,
    60_000,
    "A node whose own delays reach this (99th percentile) reports itself as degraded.",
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
          message: `${o.leaseMarginMs} is less than a twentieth of leaseMs (${o.leaseMs}): no margin for clocks that run apart`,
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
