import { isIPv4 } from "node:net";
import { bytes, struct, u16, u32, u64 } from "./layout.js";

/** NETWORK_INTERFACE_INFO with its SOCKADDR_STORAGE (MS-SMB2 2.2.32.5). */
const interfaceInfo = struct(152, {
  ifIndex: u32(4),
  linkSpeed: u64(16),
  family: u16(24),
  ipv4Address: bytes(28, 4),
  ipv6Address: bytes(32, 16),
});
const Family = { INTER_NETWORK: 0x2, INTER_NETWORK_V6: 0x17 } as const;
const GIGABIT = 1_000_000_000n;

/** Describes the interface that has this address, given as a socket reports it. */
export function networkInterfaceInfo(localAddress: string): Buffer {
  const address = localAddress.replace(/%.*/, "").replace(/^::ffff:(?=.*\.)/i, "");
  const socketAddress = isIPv4(address)
    ? { family: Family.INTER_NETWORK, ipv4Address: ipv4Bytes(address) }
    : { family: Family.INTER_NETWORK_V6, ipv6Address: ipv6Bytes(address) };
  return interfaceInfo.write({ ifIndex: 1, linkSpeed: GIGABIT, ...socketAddress });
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
