import type { StatusRow } from "./status.js";

export interface VirtualIp {
  readonly address: string;
  /** The nodes whose hosts have it. */
  readonly holders: readonly string[];
  /** Null if exactly one host has it, or may have it. */
  readonly warning: string | null;
}

type Row = Pick<StatusRow, "node" | "error" | "virtualIp" | "holdsVirtualIp">;

/** Who holds the virtual IP; null if no node reports one. */
export function virtualIpOf(rows: readonly Row[]): VirtualIp | null {
  const address = rows.find(({ virtualIp }) => virtualIp !== null)?.virtualIp ?? null;
  if (address === null) return null;
  const told = rows.filter(({ virtualIp }) => virtualIp === address);
  const holders = told.filter(({ holdsVirtualIp }) => holdsVirtualIp).map(({ node }) => node);
  // A node with an older configuration may hold it without saying so.
  const isKnown = told.length === rows.filter(({ error }) => error === null).length;
  let warning: string | null = null;
  if (holders.length > 1)
    warning = `the virtual IP ${address} is on several hosts (${holders.join(", ")}), which breaks clients' connections. Next: allow VRRP (IP protocol 112) between the hosts, and install the current bundle on each`;
  else if (holders.length === 0 && isKnown)
    warning = `no node that responds holds the virtual IP ${address}. Next: systemctl status keepalived, on each host`;
  return { address, holders, warning };
}
