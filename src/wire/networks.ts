import { BlockList, isIP } from "node:net";

/** An IP address or a network in CIDR notation; null for anything else. */
export function parseNetwork(text: string): { address: string; bits: number } | null {
  const [, address = "", bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const all = { 4: 32, 6: 128 }[isIP(address)];
  return all === undefined || Number(bits) > all ? null : { address, bits: Number(bits ?? all) };
}

/** The IP address of a peer, without port, brackets and zone; empty if it has none. */
export function ipOf(peer: string): string {
  const host = /^\[(.+)\](?::\d+)?$/.exec(peer)?.[1] ?? /^([\d.]+):\d+$/.exec(peer)?.[1] ?? peer;
  const ip = host.replace(/%.*/s, "");
  return isIP(ip) === 0 ? "" : ip;
}

/** The address of a gRPC peer, which has a port and no brackets: `::1:7401`. */
export function ipOfGrpcPeer(peer: string): string {
  return ipOf(peer.replace(/:\d+$/, ""));
}

const MAPPED = new BlockList();
MAPPED.addSubnet("::ffff:0:0", 96, "ipv6");

/** A list of addresses and networks. An IPv4 address and its mapped form, `::ffff:192.0.2.1`, are the same. */
export class Networks {
  // Apart, or `::/0` would include every IPv4 address.
  private readonly v4 = new BlockList();
  private readonly v6 = new BlockList();

  constructor(entries: readonly string[]) {
    for (const { address, bits } of entries.flatMap((text) => parseNetwork(text) ?? [])) {
      const family = familyOf(address);
      const isV4 = family === "ipv4" || (bits >= 96 && MAPPED.check(address, family));
      (isV4 ? this.v4 : this.v6).addSubnet(address, bits, family);
    }
  }

  /** False for a peer without an IP address. */
  includes(peer: string): boolean {
    const ip = ipOf(peer);
    if (ip === "") return false;
    const family = familyOf(ip);
    return (MAPPED.check(ip, family) ? this.v4 : this.v6).check(ip, family);
  }
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return address.includes(":") ? "ipv6" : "ipv4";
}
