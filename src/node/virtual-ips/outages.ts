import type { v1 } from "../../wire/index.js";
import type { AddressPlan } from "./plan.js";

/** Nodes that return within this time have suffered the same outage. */
const RETURN_MS = 120_000;
/** A node registers before it serves clients. Those of an address that moved to it then would wait for the rest of its start. */
const STARTING_MS = 5_000;

type Name = v1.INodeRecord["name"];
type Nodes = Pick<AddressPlan, "nodes" | "up">;

/**
 * Notices that a node has returned from an outage of the whole cluster, after which the first node to return has all addresses.
 * The log has no entry for an outage. It shows that most nodes were down, or that none of those that are up has stayed up.
 */
export class Outages {
  /** When the addresses are to be spread. Each such return sets it, and the planner clears it. */
  spreadAtMs = Infinity;
  private readonly incarnations: Map<Name, number>;
  private readonly returnedMs = new Map<Name, number>();
  private mostDownMs = -Infinity;

  constructor({ nodes }: Nodes) {
    this.incarnations = new Map(nodes.map(({ name, incarnation }) => [name, incarnation ?? 0]));
  }

  observe({ nodes, up }: Nodes, nowMs: number): void {
    if (2 * up.length < nodes.length) this.mostDownMs = nowMs;
    const returned = up.filter(
      ({ name, incarnation }) => (incarnation ?? 0) > (this.incarnations.get(name) ?? Infinity),
    );
    for (const { name, incarnation } of nodes) this.incarnations.set(name, incarnation ?? 0);
    if (returned.length === 0) return;
    const isRecent = (ms = -Infinity) => nowMs - ms < RETURN_MS;
    // A node that has returned before keeps failing, and would interrupt the clients of its addresses each time.
    const keepsFailing = returned.some(({ name }) => isRecent(this.returnedMs.get(name)));
    for (const { name } of returned) this.returnedMs.set(name, nowMs);
    const wasOutage =
      isRecent(this.mostDownMs) || up.every(({ name }) => isRecent(this.returnedMs.get(name)));
    this.spreadAtMs = wasOutage && !keepsFailing ? nowMs + STARTING_MS : Infinity;
  }
}
