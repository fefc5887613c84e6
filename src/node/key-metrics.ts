import type { Meter } from "../runtime/api.js";
import type { StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";

export const KEY_METRICS_HELP = {
  file_servers_up: "Foreign file servers that hold a lease",
  resume_keys_orphaned: "Resume keys whose owner is down, and that no server has taken over",
};

/** Sets the gauges about the file servers that own resume keys. */
export function keyGauges(meter: Meter, state: StateView): void {
  let [up, orphaned] = [0, 0];
  for (const { name, foreign, status } of state.nodes()) {
    if (!foreign) continue;
    if (status === v1.NodeStatus.NODE_UP) up++;
    else orphaned += state.loadOf(name).keys;
  }
  meter.gauge("file_servers_up", up);
  meter.gauge("resume_keys_orphaned", orphaned);
}
