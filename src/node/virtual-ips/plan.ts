/** Where each of several virtual IPs belongs. Every node derives the same from the same state. */
import type { StateView } from "../../state/index.js";
import { v1 } from "../../wire/index.js";

/** An empty name stands for no node: the address enters the plan, or leaves it. */
export interface Move {
  readonly address: string;
  readonly from: string;
  readonly to: string;
}

/** The node of each address. */
type Placement = Map<string, string>;

const LABEL = "virtual-ip/";

/** A node registers with these, so that the plan gives it only addresses which its keepalived has. A single one needs no plan. */
export function virtualIpLabels(addresses: readonly string[]): Record<string, string> {
  return addresses.length < 2 ? {} : Object.fromEntries(addresses.map((address) => [LABEL + address, "yes"]));
}

function addressesOf({ labels }: v1.INodeRecord): string[] {
  return Object.keys(labels ?? {}).flatMap((key) => (key.startsWith(LABEL) ? [key.slice(LABEL.length)] : []));
}

/** The plan as the state has it now, and the moves that would improve it. */
export class AddressPlan {
  private readonly placement: Placement;
  readonly nodes: readonly v1.INodeRecord[];
  readonly up: readonly v1.INodeRecord[];
  private readonly haveAllRegistered: boolean;

  /** `unreachable` are the nodes that have lost the clients' network. */
  constructor(
    state: Pick<StateView, "cluster" | "nodes" | "members">,
    private readonly unreachable: readonly string[] = [],
  ) {
    const members = new Set([...state.members()].map(({ name }) => name));
    this.placement = new Map(state.cluster().virtualIps.map((ip) => [ip.address ?? "", ip.node ?? ""]));
    this.nodes = [...state.nodes()].filter(({ name, foreign }) => members.has(name) && !foreign);
    this.up = this.nodes.filter(({ status, fencing }) => status === v1.NodeStatus.NODE_UP && !fencing);
    this.haveAllRegistered = this.nodes.length === members.size;
  }

  /** Those of any node. */
  get addresses(): string[] {
    return [...new Set(this.nodes.flatMap(addressesOf))].sort();
  }

  nodeOf(address: string): string {
    return this.placement.get(address) ?? "";
  }

  /** The node that `repairs` will choose if the planned one fails. keepalived knows it beforehand, so the address moves once. */
  standbyOf(address: string): string {
    const failed = this.nodeOf(address);
    const next = this.placed([...this.placement.keys()], failed).get(address) ?? "";
    return next === failed ? "" : next;
  }

  /** The nodes that may have an address. Cordoned ones count only if there is no other. */
  candidates(address: string, without = ""): string[] {
    const able = this.up.filter(
      ({ name, labels }) =>
        name !== without && !this.unreachable.includes(name ?? "") && labels?.[LABEL + address],
    );
    const open = able.filter(({ cordoned, draining }) => !cordoned && !draining);
    return (open.length > 0 ? open : able).map(({ name }) => name ?? "").sort();
  }

  /** The moves that need no operator. A new address waits until all nodes have it, or the first would get every one. */
  repairs(): Move[] {
    const isDue = (address: string) =>
      this.placement.has(address) ||
      (this.haveAllRegistered && this.nodes.every(({ labels }) => labels?.[LABEL + address]));
    return this.movesTo(this.placed(this.addresses.filter(isDue)));
  }

  /** The moves after which no node has two addresses more than another. */
  balance(): Move[] {
    const placement = this.placed(this.addresses);
    for (;;) {
      const [best] = [...placement]
        .map(([address, from]) => {
          const to = emptiest(placement, this.candidates(address)) ?? from;
          return { address, to, gap: countOf(placement, from) - countOf(placement, to) };
        })
        .sort((a, b) => b.gap - a.gap);
      if (best === undefined || best.gap < 2) return this.movesTo(placement);
      placement.set(best.address, best.to);
    }
  }

  /** Each address stays with its node if it may, and otherwise goes to the candidate that has the fewest. */
  private placed(addresses: readonly string[], without = ""): Placement {
    const placement = new Map([...this.placement].filter(([address]) => addresses.includes(address)));
    for (const address of addresses.toSorted()) {
      const candidates = this.candidates(address, without);
      const to = candidates.includes(this.nodeOf(address)) ? undefined : emptiest(placement, candidates);
      if (to !== undefined) placement.set(address, to);
    }
    return placement;
  }

  private movesTo(placement: Placement): Move[] {
    return [...new Set([...this.placement.keys(), ...placement.keys()])]
      .map((address) => ({ address, from: this.nodeOf(address), to: placement.get(address) ?? "" }))
      .filter(({ from, to }) => from !== to);
  }
}

function countOf(placement: Placement, node: string): number {
  return [...placement.values()].filter((each) => each === node).length;
}

function emptiest(placement: Placement, nodes: readonly string[]): string | undefined {
  return nodes.toSorted((a, b) => countOf(placement, a) - countOf(placement, b))[0];
}
