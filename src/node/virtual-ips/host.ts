import { constants, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

/**
 * What a node adds to its host's VRRP priority for one of several virtual IPs. The steps are larger than the 50 that a failed /readyz
 * takes away: hosts notice an election at different moments, and all addresses would go to the one that is ready first.
 * `never` puts the VRRP instance into its FAULT state.
 */
export const PRIORITY = { planned: 120, standby: 60, other: 0, never: -254 } as const;

/** In the data directory. keepalived tracks it. */
export const priorityFile = (address: string): string => `priority-${address}`;

/** What a node sees of its host's addresses, and tells keepalived. */
export interface AddressHost {
  /** Its IPv4 addresses at this moment; null if the kernel does not tell. */
  addresses(): readonly string[] | null;
  setPriority(address: string, priority: number): Promise<void>;
}

export function thisHost(dataDirectory: string): AddressHost {
  return {
    addresses: localAddresses,
    // Overwritten in place, which works on a full disk too.
    setPriority: (address, priority) =>
      writeFile(join(dataDirectory, priorityFile(address)), `${String(priority).padEnd(3)}\n`, {
        flag: constants.O_WRONLY | constants.O_CREAT,
      }),
  };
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
