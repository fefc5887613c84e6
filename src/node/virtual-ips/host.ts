import { constants, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { connect, isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { Networks } from "../../wire/networks.js";

/** In the data directory. keepalived tracks it. */
export const priorityFile = (address: string): string => `priority-${address}`;

/** What a node sees of its host's addresses, and tells keepalived. */
export interface AddressHost {
  /** Its IPv4 addresses at this moment; null if the kernel does not tell. */
  addresses(): readonly string[] | null;
  setPriority(address: string, priority: number): Promise<void>;
  /** Its own address in the network of a virtual IP, if `clusterAddress` is on another interface. It may block for a moment. */
  clientAddress(virtualIps: readonly string[], clusterAddress: string): string | undefined;
  /** Whether a host accepts or refuses a connection in time. */
  reaches(address: string, port: number, withinMs: number): Promise<boolean>;
}

export function thisHost(dataDirectory: string): AddressHost {
  return {
    addresses: localAddresses,
    clientAddress,
    reaches,
    // Overwritten in place, which works on a full disk too.
    setPriority: (address, priority) =>
      writeFile(join(dataDirectory, priorityFile(address)), `${String(priority).padEnd(4)}\n`, {
        flag: constants.O_WRONLY | constants.O_CREAT,
      }),
  };
}

function clientAddress(virtualIps: readonly string[], clusterAddress: string): string | undefined {
  const all = interfaces();
  const ofCluster = all.find((own) => own.some(({ address }) => address === clusterAddress));
  if (ofCluster === undefined) return undefined;
  return all
    .filter((own) => own !== ofCluster)
    .flat()
    .filter(({ address }) => !virtualIps.includes(address))
    .find(({ cidr }) => virtualIps.some((ip) => new Networks([cidr ?? ""]).includes(ip)))?.address;
}

/** The addresses of each. None in a sandbox that forbids AF_NETLINK. */
function interfaces() {
  try {
    return Object.values(networkInterfaces()).map((own) => own ?? []);
  } catch {
    return [];
  }
}

function reaches(host: string, port: number, timeout: number): Promise<boolean> {
  if (!isIPv4(host)) return Promise.resolve(false);
  const socket = connect({ host, port, timeout });
  return new Promise<boolean>((resolve) => {
    socket.on("connect", () => resolve(true));
    socket.on("timeout", () => resolve(false));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "ECONNREFUSED"));
  }).finally(() => socket.destroy());
}

/** It reads the routing table: listing the interfaces waits for a lock of the kernel. */
function localAddresses(): string[] | null {
  try {
    const leaves = readFileSync("/proc/net/fib_trie", "utf8").split("-- ");
    const own = leaves.filter((leaf) => leaf.includes("/32 host LOCAL"));
    return [...new Set(own.map((leaf) => leaf.slice(0, leaf.indexOf("\n"))))];
  } catch {
    return null;
  }
}
