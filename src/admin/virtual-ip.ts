import type { StatusRow } from "./status.js";
import { type Condition, condition, CONDITIONS, lineOf } from "../wire/conditions.js";

export interface VirtualIp {
  readonly address: string;
  /** The nodes whose hosts have it. */
  readonly holders: readonly string[];
  /** Null if exactly one host has it, or may have it. */
  readonly warning: string | null;
}

type Row = Pick<StatusRow, "node" | "error"> & {
  readonly virtualIps: readonly { readonly address: string; readonly held: boolean }[];
};

/** Who holds the first virtual IP, with the first warning about any; null if no node reports one. */
export function virtualIpOf(rows: readonly Row[]): VirtualIp | null {
  const all = rows.flatMap((row) => row.virtualIps).map(({ address }) => holdersOf(rows, address));
  return all[0] ? { ...all[0], warning: all.find(({ warning }) => warning)?.warning ?? null } : null;
}

/** A condition for each virtual IP that no host has, or several. */
export function virtualIpConditions(rows: readonly Row[]): Condition[] {
  const addresses = new Set(rows.flatMap((row) => row.virtualIps).map(({ address }) => address));
  return [...addresses].flatMap((address) => conditionOf(rows, address) ?? []);
}

function holdersOf(rows: readonly Row[], address: string): VirtualIp {
  const found = conditionOf(rows, address);
  return { address, holders: nodesHolding(rows, address), warning: found && lineOf(found) };
}

function nodesHolding(rows: readonly Row[], address: string): string[] {
  return rows.filter((row) => heldBy(row).includes(address)).map(({ node }) => node);
}

function conditionOf(rows: readonly Row[], address: string): Condition | null {
  const holders = nodesHolding(rows, address);
  const subject = `address/${address}`;
  if (holders.length > 1)
    return condition(
      "VIRTUAL_IP_DUPLICATED",
      `the virtual IP ${address} is on several hosts (${holders.join(", ")}), which breaks clients' connections`,
      subject,
      "allow VRRP (IP protocol 112) between the hosts, and install the current bundle on each",
    );
  // A node with an older configuration may hold it without saying so.
  const isKnown = rows.every(
    ({ error, virtualIps }) => error !== null || virtualIps.some((each) => each.address === address),
  );
  if (holders.length === 1 || !isKnown) return null;
  return condition(
    "VIRTUAL_IP_UNHELD",
    `no node that responds holds the virtual IP ${address}`,
    subject,
    CONDITIONS.VIRTUAL_IP_UNHELD.next,
  );
}

/** One virtual IP as `holdfast addresses` shows it; keys are those of the JSON. */
export type AddressRow = ReturnType<typeof addressesOf>[number];

/** Every virtual IP that a node reports. The plan is that of the node which has applied the most. */
export function addressesOf(rows: readonly Pick<StatusRow, "node" | "error" | "applied" | "virtualIps">[]) {
  const states = rows
    .toSorted((a, b) => (b.applied ?? 0) - (a.applied ?? 0))
    .flatMap((row) => row.virtualIps);
  return [...new Set(states.map(({ address }) => address))].map((address) => {
    const told = states.filter((state) => state.address === address);
    const sum = (field: `${"smb" | "nfs" | "webdav"}Connections`) =>
      told.reduce((total, state) => total + state[field], 0);
    return {
      ...holdersOf(rows, address),
      planned: told[0]?.planned ?? null,
      standby: told[0]?.standby ?? null,
      smbConnections: sum("smbConnections"),
      nfsConnections: sum("nfsConnections"),
      webdavConnections: sum("webdavConnections"),
    };
  });
}

/** The virtual IPs that a node's host has. */
export function heldBy({ virtualIps }: Row): string[] {
  return virtualIps.filter(({ held }) => held).map(({ address }) => address);
}
