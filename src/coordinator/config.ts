import { limits } from "../wire/limits.js";

/** Settings of a coordinator. Durations in milliseconds of the monotonic clock. */
export interface CoordinatorConfig {
  readonly raftId: number;
  readonly name: string;
  readonly clusterId: string;
  /** How long a promise to a file node lasts from the receipt of its heartbeat. */
  readonly leaseMs: number;
  /** What file nodes take off that time for themselves: so long before a takeover an owner has stopped by its own clock. */
  readonly leaseMarginMs: number;
  /** The longest that a stream of heartbeats stays silent after a partition has ended. */
  readonly reconnectMs: number;
  /** For how long after a host's death the mounts of the other hosts may recover one after the other. */
  readonly storageRecoveryMs: number;
  /** Deadline of a call that names none. */
  readonly callTimeoutMs: number;
  /** Calls of one stream that may be in progress; beyond it the stream is not read. */
  readonly streamInFlightMax: number;
  /** Events kept for watches that resume. */
  readonly eventsKeptMax: number;
  /** Events that may wait for one slow watch before it is told to load again. */
  readonly watchQueueMax: number;
  /** A watch hears something at least this often. */
  readonly watchProgressMs: number;
}

/** Defaults. */
export const coordinatorDefaults: Omit<CoordinatorConfig, "raftId" | "name" | "clusterId"> = {
  leaseMs: limits.leaseMsDefault,
  leaseMarginMs: limits.leaseMarginMsDefault,
  reconnectMs: 0,
  storageRecoveryMs: 0,
  callTimeoutMs: 10_000,
  streamInFlightMax: 4_096,
  eventsKeptMax: 10_000,
  watchQueueMax: 2_000,
  watchProgressMs: 2_000,
};
