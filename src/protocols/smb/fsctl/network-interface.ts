import { isIPv4 } from "node:net";
import type { NetworkInterface } from "../model.js";
import type { Request } from "../request.js";
import { SmbError } from "../wire/errors.js";
import { AddressFamily, NETWORK_INTERFACE_INFO, RSS_CAPABLE } from "../wire/fsctl.js";
import { ALL_ONES } from "../wire/header.js";
import { chained } from "../wire/layout.js";
import { STATUS_BUFFER_TOO_SMALL, STATUS_INVALID_PARAMETER, STATUS_NOT_SUPPORTED } from "../wire/status.js";

const GIGABIT = 1_000_000_000n;
const UNKNOWN: NetworkInterface = { index: 1, bitsPerSecond: null, hasRss: false, addresses: [] };

/**
 * MS-SMB2 3.3.5.15.11. With multichannel announced this must succeed: Linux and macOS ask after a reconnect, and fail without it.
 *
 * All channels of a session must end at one node. So a client that may have come through a virtual IP is told that address alone:
 * further channels would stay behind when it moves, and a dead host resets none of them. Other clients are never told a virtual IP.
 */
export async function queryNetworkInterfaceInfo(
  { connection }: Request,
  fileId: Buffer,
  _: Buffer,
  maxOutput: number,
): Promise<Buffer> {
  const { server, transport } = connection;
  if (server.multichannel === false) throw new SmbError(STATUS_NOT_SUPPORTED);
  if (fileId.readBigUInt64LE() !== ALL_ONES) throw new SmbError(STATUS_INVALID_PARAMETER);
  if (maxOutput < NETWORK_INTERFACE_INFO.length) throw new SmbError(STATUS_BUFFER_TOO_SMALL);
  const reached = (transport.localAddress ?? "0.0.0.0").replace(/%.*/, "").replace(/^::ffff:(?=.*\.)/i, "");
  const interfaces = (await server.interfaces?.()) ?? [];
  const own = interfaces.find(({ addresses }) => addresses.includes(reached)) ?? UNKNOWN;
  const entries = [entryOf(own, reached)];
  if (fixedAddressOf(own, isIPv4(reached)) === reached)
    for (const other of interfaces) {
      const address = fixedAddressOf(other, isIPv4(reached));
      // Tunnels have no speed, and a client would prefer a guessed one to a slower card.
      if (other !== own && other.bitsPerSecond !== null && address !== undefined)
        entries.push(entryOf(other, address));
    }
  return chained(entries.slice(0, Math.floor(maxOutput / NETWORK_INTERFACE_INFO.length)));
}

/** The address that is no virtual IP. Linux lists the primary IPv4 address first; IPv6 addresses come in no such order. */
function fixedAddressOf({ addresses }: NetworkInterface, ipv4: boolean): string | undefined {
  const ofFamily = addresses.filter((address) => isIPv4(address) === ipv4);
  return ipv4 || ofFamily.length === 1 ? ofFamily[0] : undefined;
}

function entryOf({ index, bitsPerSecond, hasRss }: NetworkInterface, address: string): Buffer {
  const socketAddress = isIPv4(address)
    ? { Family: AddressFamily.InterNetwork, IPv4Address: ipv4Bytes(address) }
    : { Family: AddressFamily.InterNetworkV6, IPv6Address: ipv6Bytes(address) };
  return NETWORK_INTERFACE_INFO.write({
    IfIndex: index,
    Capability: hasRss ? RSS_CAPABLE : 0,
    LinkSpeed: bitsPerSecond ?? GIGABIT,
    ...socketAddress,
  });
}

function ipv4Bytes(address: string): Buffer {
  return Buffer.from(address.split(".").map(Number));
}

function ipv6Bytes(address: string): Buffer {
  const groupBytes = (group: string) =>
    isIPv4(group) ? ipv4Bytes(group) : Buffer.from(group.padStart(4, "0"), "hex");
  const sideBytes = (side = "") => Buffer.concat(side === "" ? [] : side.split(":").map(groupBytes));
  const [left, right] = address.split("::");
  const [head, tail] = [sideBytes(left), sideBytes(right)];
  return Buffer.concat([head, Buffer.alloc(16 - head.length - tail.length), tail]);
}
