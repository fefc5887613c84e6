import type { NodeRecord, StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";

/** It is not urgent. */
const LOOK_MS = 1_000;
/** How long operators still see a foreign file server that has ended and owns nothing. */
const DEPARTED_MS = 60_000;
/** Beyond so many of those, the earliest are forgotten at once, so that they cannot keep a new server out. */
const DEPARTED_MAX = 100;

/** What the departures need. */
export interface DeparturesHost {
  nowMs(): number;
  state(): StateView;
  /** True at a leader that may propose. */
  ready(): boolean;
  propose(command: v1.ICommand): Promise<v1.ICommandResult>;
}

/** At the leader: forgets nodes that are down and own nothing. These are the nodes of removed members, and foreign file servers. */
export class Departures {
  private nextMs = 0;
  /** When this leader first saw each departed server, by its name and the revision of its end. */
  private seenMs = new Map<string, number>();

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
    this.forgetServers(state, now);
  }

  private forgetServers(state: StateView, nowMs: number): void {
    const departed = [...state.nodes()]
      .filter(
        ({ name, status, foreign }) =>
          foreign && status === v1.NodeStatus.NODE_DOWN && ownsNothing(state, name),
      )
      .sort((a, b) => b.changedRevision - a.changedRevision);
    const before = this.seenMs;
    this.seenMs = new Map();
    for (const [newer, node] of departed.entries()) {
      const id = `${node.changedRevision} ${node.name}`;
      const seenMs = before.get(id) ?? nowMs;
      this.seenMs.set(id, seenMs);
      if (newer >= DEPARTED_MAX || (nowMs - seenMs >= DEPARTED_MS && !isWorthKeeping(node)))
        void this.host.propose({ removeNode: { node: node.name } });
    }
  }
}

/** A cordon holds for the server's next start. Without a date, only its record rejects a late copy of its registration. */
function isWorthKeeping({ cordoned, dated }: NodeRecord): boolean {
  return cordoned || !dated;
}

/** No session, key or unfinished file system operation is the node's. */
export function ownsNothing(state: StateView, name: string): boolean {
  if (state.sessionCountOf(name) > 0) return false;
  for (const _ of state.keyHeads(name)) return false;
  for (const { owner } of state.effects()) if (owner === name) return false;
  return true;
}
