/**
 * Values as people type them, and as Holdfast prints them. Flags, the environment, configuration files and the console all come
 * through here, and only the result is stored. `label` is the flag or field that an error names.
 */
import { isIPv4 } from "node:net";
import { ErrorCode, HoldfastError } from "./errors.js";
import { parseNetwork } from "./networks.js";

const invalid = (message: string, next: string) =>
  new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });

export function booleanOf(text: string): boolean | undefined {
  if (/^(true|yes|on|1)$/i.test(text.trim())) return true;
  return /^(false|no|off|0)$/i.test(text.trim()) ? false : undefined;
}

/** As in coreutils, `G` and `GiB` are powers of 1024, and `GB` of 1000. */
export function bytesOf(text: string): number | undefined {
  const [, amount, prefix = "", suffix = ""] =
    /^(\d+(?:\.\d+)?)\s*(?:([kmgtp])(i?b?)|b)?$/.exec(text.trim().toLowerCase()) ?? [];
  if (amount === undefined || (prefix === "" && amount.includes("."))) return undefined;
  const power = prefix === "" ? 0 : "kmgtp".indexOf(prefix) + 1;
  return Math.round(Number(amount) * (suffix === "b" ? 1000 : 1024) ** power);
}

const TIME_UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
];

/** `2s`, `1.5 h` or `1 min 30 s`. A number alone has no unit, so it is the caller's. */
export function millisecondsOf(text: string): number | undefined {
  const rest = text.trim();
  let [sum, length] = [0, 0];
  for (const [part, amount, name = ""] of rest.matchAll(/(\d+(?:\.\d+)?)\s*([a-z]+)\s*/gy)) {
    const [, unit] = TIME_UNITS.find(([names]) => names.test(name)) ?? [];
    if (unit === undefined) return undefined;
    sum += Number(amount) * unit;
    length += part.length;
  }
  return length > 0 && length === rest.length ? Number(sum.toFixed(6)) : undefined;
}

/** The number for a field, whose name gives its unit: it has `Ms` or `Bytes` in it, or none. */
export function numberOf(field: string, text: string): number | undefined {
  if (/^\s*-?\d+\s*$/.test(text)) return Number(text);
  if (field.includes("Bytes")) return bytesOf(text);
  const ms = /Ms(?![a-z])/.test(field) ? millisecondsOf(text) : undefined;
  return ms === undefined ? undefined : Math.ceil(ms);
}

/** What `numberOf` takes for a field, in words. */
export function numberWords(field: string): string {
  if (/Ms(?![a-z])/.test(field)) return "a duration, such as 500ms or 2s";
  return field.includes("Bytes") ? "a size, such as 64M or 500G" : "a whole number";
}

/** Accounts, separated by commas. A name may have spaces in it, so a space separates only before a prefix such as `user:`. */
export function entriesOf(text: string): string[] {
  return text.split(/,|\s(?=(?:user|group|sid|cert):)/).flatMap((entry) => entry.trim() || []);
}

/** A list of accounts or networks in words that read back as that list; undefined is a list that restricts nothing. */
export function listText(entries: readonly string[] | undefined): string {
  if (entries === undefined) return "all";
  const hasSpaces = entries.every((entry, i) => i === 0 || /^(user|group|sid|cert):/.test(entry));
  return entries.join(hasSpaces || entries.every(parseNetwork) ? " " : ",") || "none";
}

/** The reverse of `listText`. `entries` reads a list that is neither `all` nor `none`. */
export function listOf(text: string, entries: (text: string) => string[]): string[] | undefined {
  if (text.trim() === "all") return undefined;
  return text.trim() === "none" ? [] : entries(text);
}

export const NETWORK_WORDS = "an IP address, or a network such as 10.0.0.0/24";

/** The networks that one word stands for, in CIDR notation. A word that stands for none is returned as it is. */
export function expandNetwork(word: string): string[] {
  const text = word.trim().replace(/^\[(.*)\](?=\/|$)/, "$1");
  if (text === "*") return ["0.0.0.0/0", "::/0"];
  const [, start] = /^((?:\d+\.){1,3})\*(?:\.\*){0,2}$/.exec(text) ?? [];
  const octets = start?.split(".").slice(0, -1);
  const [address, mask = "", ...more] = text.split("/");
  const bits = isIPv4(mask) && more.length === 0 ? prefixLengthOf(mask) : undefined;
  const network = octets
    ? `${[...octets, 0, 0, 0].slice(0, 4).join(".")}/${8 * octets.length}`
    : bits !== undefined && isIPv4(address ?? "")
      ? `${address}/${bits}`
      : text;
  return [parseNetwork(network) === null ? word : network];
}

function prefixLengthOf(netmask: string): number | undefined {
  const bits = netmask.split(".").map((octet) => Number(octet).toString(2).padStart(8, "0"));
  return /^(1*)0*$/.exec(bits.join(""))?.[1]?.length;
}

/** Why a word is no network. */
export function networkProblem(word: string): string {
  const isHostName = /^[\w*?.-]*[a-z][\w*?.-]*$/i.test(word);
  return isHostName ? `${NETWORK_WORDS}: names are not looked up, so give the host's address` : NETWORK_WORDS;
}

export const wordsOf = (text: string): string[] => text.split(/[\s,]+/).filter((word) => word !== "");

/** Addresses and networks, separated by commas or spaces. */
export function networksOf(text: string, label: string): string[] {
  return wordsOf(text).flatMap((word) => checkedNetworks(word, label));
}

export function checkedNetworks(word: string, label: string): string[] {
  const networks = expandNetwork(word);
  if (networks.every(parseNetwork)) return networks;
  throw invalid(`${label}: ${JSON.stringify(word)} is not a network`, `write ${networkProblem(word.trim())}`);
}

/** The uid and gid of `nobody`. */
export const NOBODY_ID = 65_534;
/** The next number is -1, which means "no change" to chown(2). */
export const POSIX_ID_MAX = 2 ** 32 - 2;
export const POSIX_ID_WORDS = `a number from 0 to ${POSIX_ID_MAX}`;

/** A uid or gid. */
export function posixIdOf(text: string, label: string): number {
  if (/^\s*\d+\s*$/.test(text) && Number(text) <= POSIX_ID_MAX) return Number(text);
  throw invalid(`${label}: ${JSON.stringify(text)} is not a uid or gid`, `write ${POSIX_ID_WORDS}`);
}
