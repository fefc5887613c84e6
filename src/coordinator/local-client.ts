import type { CoordinatorClient, CoordinatorEvents } from "./api.js";
import type { Coordinator } from "./coordinator.js";

/** The interface of a coordinator for the file node beside it. */
export function localCoordinatorClient(coordinator: Coordinator): CoordinatorClient {
  return {
    execute: (command, deadlineMs, take) => coordinator.execute(command, deadlineMs, take),
    query: (query, deadlineMs) => coordinator.query(query, deadlineMs),
    watch: (node, listener) => watchLocally(coordinator, node, listener),
  };
}

function watchLocally(coordinator: Coordinator, node: string, listener: CoordinatorEvents): () => void {
  const watch = coordinator.hub.watch(
    0,
    { node, kinds: new Set() },
    ({ resync, events, progressRevision }) => {
      if (resync) listener.onResync(progressRevision ?? 0);
      else if (events && events.length > 0) listener.onEvents(events);
      return true;
    },
  );
  return () => coordinator.hub.unwatch(watch);
}
