import type { Replica } from "../../replica/api.js";
import { every } from "../../runtime/wait.js";
import { EventKind } from "../../state/index.js";
import type { v1 } from "../../wire/index.js";
import type { NodeConfig } from "../config.js";
import { AddressHolder, type HolderParts } from "./holder.js";
import { AddressPlan } from "./plan.js";
import { AddressPlanner } from "./planner.js";

/** For what has no event, such as the start of a fence or a new leader. */
const LOOK_MS = 250;
/** At a node without several addresses, which is rarely in a cluster with a plan. */
const IDLE_LOOK_MS = 2_000;
const KINDS: ReadonlySet<unknown> = new Set([
  EventKind.virtualIp,
  EventKind.nodeDown,
  EventKind.nodeCordoned,
]);

export const virtualIpsIn = ({ virtualIp = [] }: Pick<NodeConfig, "virtualIp">): string[] =>
  [virtualIp].flat();

interface Parts extends Pick<HolderParts, "runtime" | "host" | "listeners" | "protocols"> {
  readonly config: Pick<NodeConfig, "name" | "virtualIp" | "balanceVirtualIps">;
  readonly replica: Replica;
}

/** A node's part in the virtual IPs. With one, keepalived follows /readyz, and this class only reports whether the host has it. */
export class VirtualIps {
  readonly planner: AddressPlanner;
  private readonly addresses: readonly string[];
  private readonly holder: AddressHolder | null;

  constructor(private readonly parts: Parts) {
    const { config, replica, runtime } = parts;
    const addresses = (this.addresses = virtualIpsIn(config));
    const plan = () => new AddressPlan(replica.state);
    const isCutOffFrom = (node: string) => replica.health().cutOffFrom.includes(node);
    this.planner = new AddressPlanner(replica, runtime.clock, config.balanceVirtualIps === true);
    this.holder =
      addresses.length > 1
        ? new AddressHolder({ ...parts, node: config.name, addresses, plan, isCutOffFrom })
        : null;
  }

  /** Returns what stops it. A node without virtual IPs may lead, so each has a planner. */
  start(): () => void {
    const look = () => {
      void this.planner.review();
      return this.holder?.follow();
    };
    const { replica, runtime } = this.parts;
    const stopTimer = every(runtime.scheduler, this.holder ? LOOK_MS : IDLE_LOOK_MS, look);
    const stopEvents = replica.onEvents((events) => {
      if (events.some(({ kind }) => KINDS.has(kind))) runtime.scheduler.soon(() => void look());
    });
    return () => {
      stopTimer();
      stopEvents();
    };
  }

  /** Empty if the kernel does not tell which addresses the host has. */
  states() {
    const { host, replica, listeners } = this.parts;
    const own = this.addresses.length === 0 ? null : host.addresses();
    if (own === null) return [];
    const plan = new AddressPlan(replica.state);
    return this.addresses.map((address) => {
      const held = own.includes(address);
      const count = (name: string) =>
        held ? (listeners.find(({ protocol }) => protocol === name)?.connectionsTo(address).length ?? 0) : 0;
      return {
        address,
        held,
        planned: plan.nodeOf(address),
        standby: plan.standbyOf(address),
        smbConnections: count("SMB"),
        nfsConnections: count("NFS"),
        webdavConnections: count("WebDAV"),
      };
    });
  }

  /** Completes the response to GetStatus. */
  addTo(state: v1.INodeState): v1.INodeState {
    const virtualIps = this.states();
    const [first] = virtualIps;
    if (first === undefined) return state;
    const warnings = [...(state.warnings ?? [])];
    for (const { address, held, planned } of virtualIps)
      if (held && planned !== "" && planned !== state.name && !this.holder?.isHandingOver(address))
        warnings.push(
          `it holds the virtual IP ${address}, which is planned for ${planned}. Next: systemctl status keepalived, on ${planned}`,
        );
    if (this.holder?.problem) warnings.push(`its virtual IPs cannot follow the plan: ${this.holder.problem}`);
    if (this.planner.hasLastingImbalance)
      warnings.push("the virtual IPs are spread unevenly. Next: holdfast addresses balance");
    return { ...state, warnings, virtualIps, virtualIp: first.address, holdsVirtualIp: first.held };
  }
}
