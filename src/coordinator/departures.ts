import type { StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";

/** It is not urgent. */
const LOOK_MS = 1_000;

/** What the departures need. */
export interface DeparturesHost {
  nowMs(): number;
  state(): StateView;
  /** True at a leader that may propose. */
  ready(): boolean;
  propose(command: v1.ICommand): Promise<v1.ICommandResult>;
}

/** At the leader: a file node whose member was removed is forgotten as soon as it is down and owns nothing any more. */
export class Departures {
  private nextMs = 0;

  constructor(private readonly host: DeparturesHost) {}

  tick(): void {
    const now = this.host.nowMs();
    if (now < this.nextMs || !this.host.ready()) return;
    this.nextMs = now + LOOK_MS;
    const state = this.host.state();
    const members = new Set([...state.members()].map(({ name }) => name));
    // Before the first leader has recorded the initial members, no member has left.
    if (members.size === 0) return;
    for (const { name, status, foreign } of state.nodes())
      if (status === v1.NodeStatus.NODE_DOWN && !foreign && !members.has(name) && ownsNothing(state, name))
        void this.host.propose({ removeNode: { node: name } });
  }
}

/** No session, key or unfinished file system operation is the node's. */
export function ownsNothing(state: StateView, name: string): boolean {
  if (state.sessionCountOf(name) > 0) return false;
  for (const _ of state.keyHeads(name)) return false;
  for (const { owner } of state.effects()) if (owner === name) return false;
  return true;
}
