/** `hosts allow` and `hosts deny` as a list of networks. What names no address never lets a client in, and may keep any out. */
import { isIPv4, isIPv6, SocketAddress } from "node:net";
import { parseNetwork } from "../../wire/networks.js";
import { listOf, type Parameters, Untranslatable } from "./smb-conf.js";

/** Sorted ranges that do not touch, each from its first address to the one after its last. IPv6 lies above IPv4. */
type Addresses = readonly (readonly [bigint, bigint])[];

/** Aligned to its own size, so that a block never spans both families. */
const IPV6 = 1n << 128n;
const ALL: Addresses = [
  [0n, 1n << 32n],
  [IPV6, 2n * IPV6],
];
const LOOPBACK: Addresses = [
  [0x7f000001n, 0x7f000002n],
  [IPV6 + 1n, IPV6 + 2n],
];

/** A client has to pass the lists of each section: [global] when it connects, then the share. Null: all do. */
export function networksOf(sections: readonly Parameters[], notes: string[]): string[] | null {
  const unknown = new Set<string>();
  let allowed = ALL;
  for (const section of sections) {
    const [allow, deny] = [listOf(section, "hosts allow"), listOf(section, "hosts deny")];
    const listed = matchedBy(allow, [], unknown);
    const notDenied = without(ALL, matchedBy(deny, ALL, unknown));
    // With both lists, a client that is in neither is let in. Loopback is, unless it is denied.
    const unlisted = allow.length > 0 && deny.length === 0 ? LOOPBACK : notDenied;
    allowed = without(allowed, without(ALL, union(listed, unlisted)));
  }
  const denies = (section: Parameters) => listOf(section, "hosts deny").includes("localhost");
  if (without(LOOPBACK, allowed).length === 0 && !sections.some(denies)) unknown.delete("localhost");
  const named = `${[...unknown].join(", ")} in "hosts allow" or "hosts deny"`;
  if (unknown.size > 0 && without(allowed, LOOPBACK).length === 0)
    throw new Untranslatable(`${named} is no address or network; import a copy that has addresses there`);
  if (unknown.size > 0)
    notes.push(`${named} is no address or network: clients lose access unless \`networks\` has theirs`);
  return without(ALL, allowed).length === 0 ? null : allowed.flatMap(blocksOf);
}

/** `doubtful` stands for an item that is not understood. For an exception, the opposite does. */
function matchedBy(list: readonly string[], doubtful: Addresses, unknown: Set<string>): Addresses {
  const all = (items: readonly string[], otherwise: Addresses) =>
    union(
      ...items.map((item) => {
        const addresses = parseItem(item);
        if (addresses === null) unknown.add(item);
        return addresses ?? otherwise;
      }),
    );
  const isExcept = (item: string) => item.toUpperCase() === "EXCEPT";
  const at = list.some(isExcept) ? list.findIndex(isExcept) : list.length;
  const exceptions = list.slice(at).filter((item) => !isExcept(item));
  return without(all(list.slice(0, at), doubtful), all(exceptions, without(ALL, doubtful)));
}

/** Samba compares addresses and their beginnings as text, so only the canonical form counts. */
function parseItem(item: string): Addresses | null {
  if (/^(ALL|FAIL)$/i.test(item)) return ALL;
  const start = /^((?:\d+\.){1,3})\*?$/.exec(item)?.[1]?.split(".").slice(0, -1);
  if (start !== undefined)
    return parseItem(`${[...start, 0, 0, 0].slice(0, 4).join(".")}/${8 * start.length}`);
  // A suffix of more than two characters is a netmask, also for IPv6.
  const [, address = "", suffix] =
    /^([^/%]+)(?:\/(\d\d?|\d+\.[\d.]+))?$/.exec(item.replace(/^\[(.*)\](?=\/)/, "$1")) ?? [];
  const first = numberOf(address);
  if (first === null || (suffix === undefined && address.toLowerCase() !== textOf(first))) return null;
  const width = first < IPV6 ? 32 : 128;
  const mask = width === 32 ? numberOf(suffix ?? "") : null;
  if (mask === null && suffix?.includes(".")) return null;
  const bits =
    mask === null
      ? Number(suffix ?? width)
      : /^(1*)0*$/.exec(mask.toString(2).padStart(32, "0"))?.[1]?.length;
  if (bits === undefined || !(bits <= width)) return null;
  return blockAround(first, bits);
}

function blockAround(address: bigint, prefixBits: number): Addresses {
  const size = 1n << BigInt((address < IPV6 ? 32 : 128) - prefixBits);
  return [[address - (address % size), address - (address % size) + size]];
}

/** The addresses of `networks` that are in none of `removed`, all in CIDR notation. Any other text stands for no address. */
export function networksWithout(networks: readonly string[], removed: readonly string[]): string[] {
  const addressesOf = (text: string): Addresses => {
    const { address = "", bits = 0 } = parseNetwork(text) ?? {};
    const first = numberOf(address);
    return first === null ? [] : blockAround(first, bits);
  };
  return without(union(...networks.map(addressesOf)), union(...removed.map(addressesOf))).flatMap(blocksOf);
}

function numberOf(address: string): bigint | null {
  if (isIPv4(address)) return address.split(".").reduce((sum, part) => sum * 256n + BigInt(part), 0n);
  if (!isIPv6(address) || /\.|^::ffff:/i.test(address)) return null;
  const [head = [], tail = []] = address
    .split("::")
    .map((half) => half.split(":").filter((part) => part !== ""));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail];
  return IPV6 + BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}

function textOf(address: bigint): string {
  if (address < IPV6) return [24n, 16n, 8n, 0n].map((shift) => (address >> shift) & 255n).join(".");
  const full = (address - IPV6)
    .toString(16)
    .padStart(32, "0")
    .replaceAll(/.{4}(?!$)/g, "$&:");
  return new SocketAddress({ address: full, family: "ipv6" }).address;
}

/** A range in CIDR notation. */
function blocksOf([first, end]: Addresses[number]): string[] {
  const blocks: string[] = [];
  for (let at = first; at < end; ) {
    let free = 0;
    while (at % (2n << BigInt(free)) === 0n && at + (2n << BigInt(free)) <= end) free += 1;
    blocks.push(free === 0 ? textOf(at) : `${textOf(at)}/${(at < IPV6 ? 32 : 128) - free}`);
    at += 1n << BigInt(free);
  }
  return blocks;
}

function union(...sets: readonly Addresses[]): Addresses {
  const merged: [bigint, bigint][] = [];
  for (const [first, end] of sets.flat().sort(([a], [b]) => Number(a - b))) {
    const last = merged.at(-1);
    if (last === undefined || last[1] < first) merged.push([first, end]);
    else if (last[1] < end) last[1] = end;
  }
  return merged;
}

function without(addresses: Addresses, removed: Addresses): Addresses {
  return removed.reduce<Addresses>(
    (rest, [from, to]) =>
      rest
        .flatMap(
          ([first, end]): Addresses => [
            [first, end < from ? end : from],
            [first > to ? first : to, end],
          ],
        )
        .filter(([first, end]) => first < end),
    addresses,
  );
}
