import { isIPv4 } from "node:net";
import type { Request } from "../request.js";
import { SmbError } from "../wire/errors.js";
import { AddressFamily, NETWORK_INTERFACE_INFO } from "../wire/fsctl.js";
import { ALL_ONES } from "../wire/header.js";
import { STATUS_BUFFER_TOO_SMALL, STATUS_INVALID_PARAMETER, STATUS_NOT_SUPPORTED } from "../wire/status.js";

const GIGABIT = 1_000_000_000n;

/**
 * MS-SMB2 3.3.5.15.11. Lists only the address that the client has connected to: another may have no route, and would not move in a
 * failover. With multichannel announced this must succeed: Linux and macOS ask after a reconnect, and fail without it.
 */
export function queryNetworkInterfaceInfo(
  { connection }: Request,
  fileId: Buffer,
  _: Buffer,
  maxOutput: number,
): Buffer {
  if (connection.server.multichannel === false) throw new SmbError(STATUS_NOT_SUPPORTED);
  if (fileId.readBigUInt64LE() !== ALL_ONES) throw new SmbError(STATUS_INVALID_PARAMETER);
  if (maxOutput < NETWORK_INTERFACE_INFO.length) throw new SmbError(STATUS_BUFFER_TOO_SMALL);
  const address = (connection.transport.localAddress ?? "0.0.0.0")
    .replace(/%.*/, "")
    .replace(/^::ffff:(?=.*\.)/i, "");
  const socketAddress = isIPv4(address)
    ? { Family: AddressFamily.InterNetwork, IPv4Address: ipv4Bytes(address) }
    : { Family: AddressFamily.InterNetworkV6, IPv6Address: ipv6Bytes(address) };
  return NETWORK_INTERFACE_INFO.write({ IfIndex: 1, LinkSpeed: GIGABIT, ...socketAddress });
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
