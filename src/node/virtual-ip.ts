import { readFileSync } from "node:fs";
import type { v1 } from "../wire/index.js";

/**
 * Whether this host has the virtual IP now; empty if none is configured, or the kernel does not tell. It reads the routing table:
 * listing the interfaces waits for a lock of the kernel.
 */
export function virtualIpState(
  virtualIp: string | undefined,
): Pick<v1.INodeState, "virtualIp" | "holdsVirtualIp"> {
  if (virtualIp === undefined) return {};
  try {
    const leaves = readFileSync("/proc/net/fib_trie", "utf8").split("-- ");
    const isOwn = (leaf: string) => leaf.startsWith(`${virtualIp}\n`) && leaf.includes("/32 host LOCAL");
    return { virtualIp, holdsVirtualIp: leaves.some(isOwn) };
  } catch {
    return {};
  }
}
