import type { v1 } from "./index.js";

/** An event as a node keeps it for operators. Only events that are in no log have a topic. */
export type KeptEvent = v1.IEvent & v1.IEventTopic;

/**
 * Kinds of event that tell operators what became of the cluster: what `holdfast events` shows unless it is asked for more,
 * and what a node keeps longer than the opens and closes of a busy minute. The first part is in the log, and the same at
 * every member; the second is what one node saw by itself.
 */
export const NOTABLE_KINDS: readonly string[] = [
  "cluster",
  "share",
  "member",
  "user",
  "virtual-ip",
  "node-up",
  "node-down",
  "node-lease",
  "node-left",
  "node-cordoned",
  "session-expired",
  "session-replaced",
  "handle-forced-closed",
  "handle-expired",
  "lock-closed",
  "lock-expired",
  "lock-recalled",
  "key-expired",
  "key-intent-dropped",
  "failover",
  "operation-begun",
  "operation-ended",
  "node-started",
  "node-stopping",
  "leader-changed",
  "leader-elected",
  "leader-lost",
  "lease-lost",
  "lease-held",
  "disk-full",
  "disk-has-room",
  "problem",
  "problem-over",
  "warning",
  "warning-over",
  "note",
  "note-over",
];

/** The subject of a `failover` event that is made from its record, because the node no longer has the event itself. */
export const FROM_RECORD = "record";
