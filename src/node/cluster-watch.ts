import { isDeepStrictEqual } from "node:util";
import { conditionsAcross } from "../admin/cluster-health.js";
import { AdminEndpoint } from "../admin/endpoint.js";
import { addressesOfNodes } from "../admin/ask.js";
import { clockConditions, LOOK_MS, type StatusRow, statusRow } from "../admin/status.js";
import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";
import { type ClockOffset, clockOffset } from "../wire/clock-offset.js";
import { completed, type Condition, keyOf, type ReportsConditions } from "../wire/conditions.js";
import { HoldfastError } from "../wire/errors.js";
import { num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";

const INTERVAL_MS = 5_000;
/** After a change the rounds follow each other faster for a while, since an operator is probably at work and watching. */
const QUICK_MS = 1_000;
const QUICK_ROUNDS = 10;

interface Parts {
  readonly node: string;
  readonly replica: Pick<Replica, "state" | "leader">;
  readonly scheduler: Scheduler;
  ownState(): v1.INodeState;
}

/**
 * Runs the checks across nodes inside a node, so that events and metrics have what `status` finds. Every node does so, since the
 * leader may be the one that is gone. A condition counts once two rounds in a row have found it: the nodes are not asked at the
 * same moment, so they differ briefly after each change.
 */
export class ClusterWatch implements ReportsConditions {
  /** By address. A connection is kept, to spare a TLS handshake in each round. */
  private readonly endpoints = new Map<string, AdminEndpoint>();
  private suspected = new Set<string>();
  private confirmed: Condition[] = [];
  private isStopped = false;

  constructor(private readonly parts: Parts) {}

  conditions(): readonly Condition[] {
    return this.confirmed;
  }

  /** Watches until the returned function is called. */
  start(): () => void {
    void (async () => {
      for (let quickRounds = 0; ; quickRounds--) {
        await sleep(this.parts.scheduler, quickRounds > 0 ? QUICK_MS : INTERVAL_MS, "routine");
        if (this.isStopped) return;
        const found = await this.look();
        const before = this.suspected;
        this.suspected = new Set(found.map(keyOf));
        this.confirmed = found.filter((each) => before.has(keyOf(each)));
        if (!isDeepStrictEqual(before, this.suspected)) quickRounds = QUICK_ROUNDS;
      }
    })();
    return () => {
      this.isStopped = true;
      for (const address of this.endpoints.keys()) this.hangUp(address);
    };
  }

  private async look(): Promise<Condition[]> {
    const { node, replica } = this.parts;
    const nodes = [...replica.state.nodes()];
    const known = addressesOfNodes([...replica.state.members()], nodes);
    for (const address of this.endpoints.keys()) if (!known.has(address)) this.hangUp(address);
    const clocks = new Map([[node, clockOffset(performance.now(), Date.now(), performance.now())]]);
    const others = [...known].filter(([, name]) => name !== node);
    const rows = await Promise.all(others.map(([address, name]) => this.ask(address, name, clocks)));
    if (this.isStopped) return [];
    rows.push(statusRow({ name: node, address: "", value: this.parts.ownState() }));
    rows.sort((a, b) => a.node.localeCompare(b.node));
    const quorum = replica.leader().leaderId !== 0;
    const { state } = replica;
    const registered = [...state.nodes()].map((each) => ({ node: each, keys: state.loadOf(each.name).keys }));
    return [
      ...conditionsAcross({ rows, quorum, registered }),
      ...clockConditions(node, clocks).map((each) => completed(each, node)),
    ];
  }

  private async ask(address: string, name: string, clocks: Map<string, ClockOffset>): Promise<StatusRow> {
    try {
      const endpoint = this.endpoints.get(address) ?? new AdminEndpoint(address);
      this.endpoints.set(address, endpoint);
      const beforeMs = performance.now();
      const value = await endpoint.call("GetStatus", {}, LOOK_MS);
      if (value.wallMs) clocks.set(name, clockOffset(beforeMs, num(value.wallMs), performance.now()));
      return statusRow({ name, address, value });
    } catch (error) {
      // A channel that has failed backs off for minutes, and would miss the node's return.
      this.hangUp(address);
      return statusRow({ name, address, error: HoldfastError.from(error) });
    }
  }

  private hangUp(address: string): void {
    this.endpoints.get(address)?.close();
    this.endpoints.delete(address);
  }
}
