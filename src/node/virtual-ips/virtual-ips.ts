import type { Replica } from "../../replica/api.js";
import { every } from "../../runtime/wait.js";
import { EventKind } from "../../state/index.js";
import { parseAddress } from "../../wire/address.js";
import type { v1 } from "../../wire/index.js";
import type { NodeConfig } from "../config.js";
import { ClientNetwork, PROBE_MS } from "./client-network.js";
import { AddressHolder, type HolderParts } from "./holder.js";
import type { AddressHost } from "./host.js";
import { AddressPlanner } from "./planner.js";
import type { Standing } from "./priority.js";
import { GUARD_CHECK_MS, WakeUpGuard } from "./wake-up-guard.js";
import { CLUSTER, type Condition, condition } from "../../wire/conditions.js";

/** For what has no event, such as the start of a fence or a new leader. */
const LOOK_MS = 250;
/** At a node without virtual IPs, which is rarely in a cluster with a plan. */
const IDLE_LOOK_MS = 2_000;
const KINDS: ReadonlySet<unknown> = new Set([
  EventKind.virtualIp,
  EventKind.nodeDown,
  EventKind.nodeCordoned,
]);

export const virtualIpsIn = ({ virtualIp = [] }: Pick<NodeConfig, "virtualIp">): string[] =>
  [virtualIp].flat();

interface Parts extends Pick<HolderParts, "runtime" | "listeners" | "protocols"> {
  readonly config: Pick<NodeConfig, "name" | "virtualIp" | "balanceVirtualIps" | "clientAddress" | "member">;
  readonly host: AddressHost;
  readonly replica: Replica;
}

/** A node's part in the virtual IPs. A single one has no plan: keepalived follows /readyz, unless a network fails. */
export class VirtualIps {
  readonly planner: AddressPlanner;
  private readonly addresses: readonly string[];
  private readonly holder: AddressHolder | null = null;
  /** Null if the clients are in the hosts' network. */
  private readonly clients: ClientNetwork | null = null;
  private readonly guard = new WakeUpGuard();

  constructor(private readonly parts: Parts) {
    const { config, replica, runtime, host } = parts;
    const addresses = (this.addresses = virtualIpsIn(config));
    const node = config.name;
    const lost = () => this.clients?.faults.lost ?? [];
    this.planner = new AddressPlanner(replica, runtime.clock, config.balanceVirtualIps === true, lost);
    if (addresses.length === 0) return;
    const address =
      config.clientAddress ?? host.clientAddress(addresses, parseAddress(config.member.grpc)?.host ?? "");
    if (address !== undefined) this.clients = new ClientNetwork({ node, address, replica, host });
    this.holder = new AddressHolder({
      ...parts,
      node,
      addresses,
      plan: () => this.planner.plan(),
      standing: () => this.standing(),
    });
  }

  private standing(): Standing {
    const { config, replica } = this.parts;
    const [node, health, faults] = [config.name, replica.health(), this.clients?.faults];
    const { isLeader, leaderId } = replica.leader();
    const { nodes, up } = this.planner.plan();
    const isVrrpApart = faults !== undefined && config.clientAddress === undefined;
    return {
      node,
      cutOffFrom: (faults === undefined || isVrrpApart ? health : faults).cutOffFrom,
      // The only voter serves without its learners.
      isIsolated: health.isIsolated && !isLeader,
      hasLostClients: faults?.lost.includes(node) === true,
      isVrrpApart,
      leader: [...replica.state.members()].find(({ raftId }) => raftId === leaderId)?.name ?? "",
      down: nodes.filter((each) => each.name !== node && !up.includes(each)).map(({ name }) => name ?? ""),
    };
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
    const { clients } = this;
    const stopProbes = clients && every(runtime.scheduler, PROBE_MS, () => clients.round());
    const held = () => this.states().flatMap(({ address, held }) => (held ? [address] : []));
    const stopGuard = this.holder && every(runtime.scheduler, GUARD_CHECK_MS, () => this.guard.check(held()));
    const stopReports = replica.onPeerFrame((from, { clientNetwork }) => {
      if (clientNetwork) clients?.received(from, clientNetwork);
    });
    return () => {
      stopProbes?.();
      stopGuard?.();
      stopReports();
      stopTimer();
      stopEvents();
    };
  }

  /** Empty if the kernel does not tell which addresses the host has. */
  states() {
    const { host, listeners } = this.parts;
    const own = this.addresses.length === 0 ? null : host.addresses();
    if (own === null) return [];
    const plan = this.planner.plan();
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
    return { ...state, virtualIps, virtualIp: first.address, holdsVirtualIp: first.held };
  }

  conditions(): Condition[] {
    const virtualIps = this.states();
    if (virtualIps.length === 0) return [];
    const found = [...(this.clients?.conditions() ?? []), ...this.guard.conditions()];
    for (const { address, held, planned } of virtualIps)
      if (
        held &&
        planned !== "" &&
        planned !== this.parts.config.name &&
        !this.holder?.isHandingOver(address)
      )
        found.push(
          condition(
            "VIRTUAL_IP_MISPLACED",
            `it holds the virtual IP ${address}, which is planned for ${planned}`,
            `address/${address}`,
            `systemctl status keepalived, on ${planned}`,
          ),
        );
    if (this.holder?.problem)
      found.push(
        condition("VIRTUAL_IP_MISPLACED", `its virtual IPs cannot follow the plan: ${this.holder.problem}`),
      );
    if (this.planner.hasLastingImbalance)
      found.push(
        condition(
          "VIRTUAL_IPS_UNBALANCED",
          "the virtual IPs are spread unevenly",
          CLUSTER,
          "holdfast addresses balance",
        ),
      );
    return found;
  }
}
