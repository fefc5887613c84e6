/** The replicated log and the state on it: propose, read, watch. */
export type * from "./api.js";
export { EXIT_STORAGE_FAILED, type ReplicaConfig, type ReplicaDeps, replicaDefaults } from "./deps.js";
export { loadWhole, type WholeState } from "./load-whole.js";
export { createReplica } from "./replica.js";
export { Ticker } from "./ticker.js";
