import type { LocalCoordinator } from "../../filenode/local-coordinator.js";
import type { Replica } from "../../../src/replica/api.js";

/** A coordinator in memory as the replica of one node. */
export function replicaOf(
  coordinator: LocalCoordinator,
  node: string,
): Pick<Replica, "state" | "propose" | "readBarrier" | "onEvents" | "onResync"> {
  const client = coordinator.client();
  return {
    state: coordinator.state,
    propose: (command) => client.execute(command),
    readBarrier: async () => coordinator.revision,
    onEvents: (listener) =>
      client.watch(node, { onEvents: (events) => listener(events, 0), onResync: () => {} }),
    onResync: (listener) => client.watch(node, { onEvents: () => {}, onResync: listener }),
  };
}
