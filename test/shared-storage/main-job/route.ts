import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { LabNode } from "../../lab/node.js";
import { CALL_MS, PACE_MS } from "./job.js";

/** A client whose request a dead host has acknowledged gets no reset from the virtual IP's new host until it sends a keepalive. */
export const KEEPALIVE_MS = 1_000;

/** A node, or the virtual IP. */
type Server = Pick<LabNode, "address" | "dav" | "isDead">;

/** The nodes as a client finds them that has all their addresses from DNS: it stays with one until that fails. */
export class Route<Node extends Server = Server> {
  private at: number;

  constructor(
    private readonly nodes: readonly Node[],
    first: Node,
  ) {
    this.at = nodes.indexOf(first);
  }

  get node(): Node {
    return this.nodes[this.at % this.nodes.length] as Node;
  }

  next(): void {
    this.at += 1;
  }

  /** Waits for a response. A dead host sends no reset: `hangUp` stands for the client's keepalive. */
  async watching<T>(response: Promise<T>, hangUp: () => void): Promise<T> {
    const { node } = this;
    const watch = setInterval(() => node.isDead && hangUp(), PACE_MS);
    try {
      return await response;
    } finally {
      clearInterval(watch);
    }
  }
}

/** Repeats an attempt until it answers something other than null. */
export async function persistently<T>(
  what: string,
  attempt: (isRepeat: boolean) => Promise<T | null>,
): Promise<T> {
  const untilMs = Date.now() + CALL_MS;
  for (let isRepeat = false; Date.now() < untilMs; isRepeat = true, await sleep(PACE_MS)) {
    const result = await attempt(isRepeat);
    if (result !== null) return result;
  }
  return assert.fail(`gave up: ${what}`);
}
