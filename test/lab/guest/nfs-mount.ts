import type { Network } from "../network.js";
import { Guest, guestPrograms } from "./guest.js";
import type { KernelKind } from "./kernels.js";

/** The programs that an NFS client in a guest needs on the machine, and their Debian packages. */
export function nfsClientPrograms(kernel: KernelKind = "uml"): Record<string, string> {
  return { ...guestPrograms(kernel), "mount.nfs": "nfs-common" };
}

/**
 * Boots the lab's NFS client of this number, from 1 to 9. Linux has one client id for all its mounts of a server, and derives it
 * from the host name. So each client is a guest.
 */
export function startNfsClient(network: Network, number: number, kernel: KernelKind = "uml"): Promise<Guest> {
  return Guest.start(network, { kernel, name: `nfs${number}`, address: `10.77.0.${40 + number}` });
}

/** Mounts `source`, which is `ADDRESS:/PATH`, with the kernel's defaults: `hard`, and with its caches. */
export async function mountNfs(
  guest: Guest,
  source: string,
  point: string,
  options: readonly string[] = ["vers=4.1", "nosuid", "nodev"],
): Promise<void> {
  await guest.must(["mkdir", "-p", point]);
  await guest.must(["mount", "-t", "nfs", "-o", options.join(","), source, point]);
}
