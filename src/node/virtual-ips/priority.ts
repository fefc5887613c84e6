/**
 * What a node adds to its host's VRRP priority for a virtual IP. The steps are larger than the 50 that a failed /readyz takes away:
 * hosts notice an election at different moments, and all addresses would go to the one that is ready first.
 * `never` puts the VRRP instance into its FAULT state. keepalived takes an address at any other priority if it hears no advertisement.
 */
export const PRIORITY = { planned: 120, standby: 60, other: 0, never: -254 } as const;

/** What a node knows of its place in the networks and the cluster. */
export interface Standing {
  readonly node: string;
  /** The nodes whose advertisements reach other hosts, and not this one. */
  readonly cutOffFrom: readonly string[];
  /** It hears no other member. It cannot tell whether they serve. */
  readonly isIsolated: boolean;
  readonly hasLostClients: boolean;
  /** VRRP runs in the hosts' network, and the clients are in another. */
  readonly isVrrpApart: boolean;
  /** Empty if it knows none. */
  readonly leader: string;
  /** The other nodes that are down, or being fenced. */
  readonly down: readonly string[];
}

/** Where VRRP runs apart, no advertisement tells an isolated host that another one has taken its address. */
const mayHoldNone = ({ hasLostClients, isIsolated, isVrrpApart }: Standing): boolean =>
  hasLostClients || (isIsolated && isVrrpApart);

/** For one of several virtual IPs, with the nodes that the plan names for it. */
export function plannedPriority(standing: Standing, planned: string, standby: string): number {
  const { node, isIsolated, cutOffFrom } = standing;
  if (mayHoldNone(standing)) return PRIORITY.never;
  if (planned === node) return PRIORITY.planned;
  if (isIsolated || cutOffFrom.includes(planned)) return PRIORITY.never;
  return standby === node ? PRIORITY.standby : PRIORITY.other;
}

/** A single virtual IP has no plan, and any host may have it. A node that misses one of them yields, if the leader is left to serve. */
export function singlePriority(standing: Standing): number {
  const { node, cutOffFrom, leader, down } = standing;
  const yields = cutOffFrom.length > 0 && leader !== node && !down.includes(leader);
  return mayHoldNone(standing) || yields ? PRIORITY.never : PRIORITY.other;
}
