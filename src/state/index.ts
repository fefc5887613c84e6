/** The replicated state: what a committed command does to sessions, handles, locks, leases, keys and nodes. */
export type * from "./api.js";
export { EventKind } from "./events.js";
export { clusterVersionOf, NEWEST_LEVEL, supports } from "./versions.js";
export { createStateMachine } from "./machine.js";
export { FORMAT_VERSION } from "./store.js";
export { RECORD_BYTES, type StateUsage } from "./usage.js";
export { Access, specificAccess } from "./rules/access.js";
export { isInItem, movesKeys } from "./rules/key-items.js";
export { certificateOf, groupOf, isPeerOf } from "./steps/placement.js";
export { REVISIONS_PASSED } from "./steps/tokens.js";
export { isRetryable } from "./steps/reply-cache.js";
export { lockKey } from "./tables/named-locks.js";
export { grantWaitLeftMs } from "./rules/grant-wait.js";
export { formerLockShare } from "./steps/named-locks.js";
