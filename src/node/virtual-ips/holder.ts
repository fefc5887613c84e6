import type { Protocol } from "../../protocols/api.js";
import { ADDRESS_LEAVES_WITHIN_MS } from "../../protocols/listen-pause.js";
import type { Clock, Log, Scheduler } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import type { ClientListener } from "./client-listener.js";
import type { AddressHost } from "./host.js";
import type { AddressPlan } from "./plan.js";
import { plannedPriority, PRIORITY, singlePriority, type Standing } from "./priority.js";

/** How often a node looks whether an address has left. */
const LOOK_MS = 50;

export interface HolderParts {
  readonly node: string;
  readonly addresses: readonly string[];
  readonly runtime: { scheduler: Scheduler; clock: Pick<Clock, "monotonicMs">; log: Pick<Log, "info"> };
  readonly host: Pick<AddressHost, "addresses" | "setPriority">;
  readonly listeners: readonly ClientListener[];
  readonly protocols: readonly Pick<Protocol, "release">[];
  plan(): Pick<AddressPlan, "nodeOf" | "standbyOf">;
  standing(): Standing;
}

/** Gives keepalived this host's priorities from the plan, and ends the connections to an address before it lets that go. */
export class AddressHolder {
  /** Why keepalived or the listeners do not follow the plan; empty if they do. */
  problem = "";
  private readonly planned = new Map<string, string>();
  private readonly priorities = new Map<string, number>();
  private readonly handovers = new Map<string, "closing" | "leaving">();
  private applied = Promise.resolve();

  constructor(private readonly parts: HolderParts) {}

  isHandingOver(address: string): boolean {
    return this.handovers.has(address);
  }

  /** One change of the plan causes one handover: if keepalived leaves the address here, its clients are not disturbed again. */
  follow(): Promise<void> {
    const { node, addresses } = this.parts;
    if (addresses.length === 1) return this.apply();
    const plan = this.parts.plan();
    for (const address of addresses) {
      const to = plan.nodeOf(address);
      if (to === this.planned.get(address)) continue;
      this.planned.set(address, to);
      if (to !== "" && to !== node && this.holds(address) && !this.isHandingOver(address))
        void this.handOver(address, to);
    }
    return this.apply();
  }

  private holds(address: string): boolean {
    return this.parts.host.addresses()?.includes(address) === true;
  }

  /**
   * A client whose request this host has acknowledged would wait for its own timeout once the address is gone. So the connections end
   * first, and new ones are refused. The next host has the same priority meanwhile, which does not preempt.
   */
  private async handOver(address: string, to: string): Promise<void> {
    const { runtime, protocols, listeners } = this.parts;
    runtime.log.info({ address, to }, "handing a virtual IP over");
    this.handovers.set(address, "closing");
    await this.apply();
    // WebDAV starts last, and goes first: it waits for whole requests, and the clients of the others are served meanwhile.
    for (const protocol of protocols.toReversed()) await protocol.release?.(address);
    for (const socket of listeners.flatMap((listener) => listener.connectionsTo(address)))
      if (!socket.writableEnded && !socket.destroyed) socket.resetAndDestroy();
    this.handovers.set(address, "leaving");
    const untilMs = runtime.clock.monotonicMs() + ADDRESS_LEAVES_WITHIN_MS;
    while (this.holds(address) && runtime.clock.monotonicMs() < untilMs) {
      await this.apply();
      await sleep(runtime.scheduler, LOOK_MS);
    }
    this.handovers.delete(address);
    await this.apply();
  }

  /** Never rejects. What has failed is tried again by the next call. */
  private apply(): Promise<void> {
    return (this.applied = this.applied.then(async () => {
      const { host, listeners } = this.parts;
      const open =
        this.handovers.size === 0 ? null : host.addresses()?.filter((ip) => !this.isHandingOver(ip));
      const standing = this.parts.standing();
      const results = await Promise.allSettled([
        ...listeners.map((listener) => listener.restrictTo(open ?? null)),
        ...this.parts.addresses.map((address) =>
          this.setPriority(address, this.priorityOf(address, standing)),
        ),
      ]);
      this.problem = String(results.find((result) => result.status === "rejected")?.reason ?? "");
    }));
  }

  private async setPriority(address: string, priority: number): Promise<void> {
    if (priority === this.priorities.get(address)) return;
    await this.parts.host.setPriority(address, priority);
    this.priorities.set(address, priority);
  }

  /**
   * A host that wakes up advertises the priority that it had, and VRRP breaks a tie by the hosts' addresses. So a holder adds one for
   * each node that is down, which the sleeper has not done for itself.
   */
  private priorityOf(address: string, standing: Standing): number {
    const { node, addresses } = this.parts;
    const isClosing = this.handovers.get(address) === "closing";
    const planned = isClosing ? node : (this.planned.get(address) ?? "");
    const priority =
      addresses.length === 1
        ? singlePriority(standing)
        : plannedPriority(standing, planned, this.parts.plan().standbyOf(address));
    const lead = standing.down.length;
    return lead > 0 && priority !== PRIORITY.never && this.holds(address) ? priority + lead : priority;
  }
}
