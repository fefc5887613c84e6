/** The coordinator: what file servers ask of the replicated state, and the leases that fence them. */
export * from "./api.js";
export { type CoordinatorConfig, coordinatorDefaults } from "./config.js";
export { Coordinator, type CoordinatorDeps, createCoordinator } from "./coordinator.js";
export type { Fence, StopOwn, Unfence } from "./fencing.js";
export { viewOf } from "./caller-gate.js";
export { LEAVING } from "../wire/lease-term.js";
export { coordinatorHandlers, keysHandlers } from "./grpc-handlers.js";
export { localCoordinatorClient } from "./local-client.js";
export { Witness, type WitnessDeps, type WitnessSink } from "./witness.js";
export { witnessHandlers } from "./witness-handlers.js";
export { planTransfer, requireShare, unknownNode } from "./transfer-plan.js";
export { Transfers, type TransferDeps } from "./transfers.js";
export { lockNamed } from "./named-locks/service.js";
