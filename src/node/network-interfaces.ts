import { readdir, readFile } from "node:fs/promises";
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { join } from "node:path";
import type { NetworkInterface } from "../protocols/smb/model.js";
import { parseAddress } from "../wire/address.js";

/** What the kernel says of the host's network. */
export interface NetworkSources {
  readonly list: () => NodeJS.Dict<Pick<NetworkInterfaceInfo, "address" | "internal">[]>;
  readonly sysfs: string;
}

const HOST: NetworkSources = { list: networkInterfaces, sysfs: "/sys/class/net" };
const WILDCARDS: ReadonlySet<string> = new Set(["0.0.0.0", "::"]);
const LINK_LOCAL = /^(169\.254\.|fe[89ab].:)/i;

/** The interfaces that are up, with the addresses at which a listener is reached. None if the process may not ask. */
export async function networkInterfacesAt(listen: string, sources = HOST): Promise<NetworkInterface[]> {
  const host = parseAddress(listen)?.host ?? "";
  const byDevice = new Map<string, string[]>();
  for (const [label, all = []] of Object.entries(listed(sources)))
    for (const { address, internal } of all) {
      if (internal || LINK_LOCAL.test(address) || !(WILDCARDS.has(host) || address === host)) continue;
      // An address may have a label of its own, such as eth0:1.
      const device = label.replace(/:.*/, "");
      byDevice.set(device, [...(byDevice.get(device) ?? []), address]);
    }
  return Promise.all(
    [...byDevice].map(([device, addresses]) => describe(join(sources.sysfs, device), addresses)),
  );
}

function listed({ list }: NetworkSources): ReturnType<NetworkSources["list"]> {
  try {
    return list();
  } catch {
    // A sandbox that forbids AF_NETLINK.
    return {};
  }
}

async function describe(directory: string, addresses: readonly string[]): Promise<NetworkInterface> {
  const number = (file: string) => readFile(join(directory, file), "utf8").then(Number, () => 0);
  const [index, megabits, queues] = await Promise.all([
    number("ifindex"),
    number("speed"),
    readdir(join(directory, "queues")).catch(() => []),
  ]);
  return {
    index: index || 1,
    bitsPerSecond: megabits > 0 ? BigInt(megabits) * 1_000_000n : null,
    hasRss: queues.filter((name) => name.startsWith("rx-")).length > 1,
    addresses,
  };
}
