import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";

export { EventKind } from "../state/index.js";

/** Takes a response in. Must not throw. */
export type Take = (response: v1.ICommandResult) => void;

/** The coordinator as the file node in the same process sees it: the calls and checks of the public gRPC service. */
export interface CoordinatorClient {
  /**
   * Never rejects: errors are in the result. `take` gets the response in its place in the log: after the events of earlier
   * entries, before those of its own and of later ones. The promise may be followed up any time after that.
   */
  execute(command: v1.ICommand, deadlineMs?: number, take?: Take): Promise<v1.ICommandResult>;
  query(query: v1.IStateQuery, deadlineMs?: number): Promise<v1.IStateAnswer>;
  /** Events addressed to `node` or to all, in order; `onResync` when some were lost. The returned function ends it. */
  watch(node: string, listener: CoordinatorEvents): () => void;
}

/** Reads this member's applied state, which is never behind a result or an event that the file node has got. */
export type LockCheck = StateView["lockAgainst"];

/** The same for what may have changed a file. */
export type TouchCheck = StateView["isUntouched"];

/** The same for the cluster's version and its shares. */
export type ClusterView = StateView["cluster"];

/** Receives what a watch brings. */
export interface CoordinatorEvents {
  onEvents(events: readonly v1.IEvent[]): void;
  onResync(revision: number): void;
}
