import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync, gzipSync } from "node:zlib";
import type { Tokens } from "./keys-and-tokens.js";
import type { Version14 } from "./version-14.js";

/** Written by earlier programs, and opened by every later one. */
export const DATA = fileURLToPath(new URL("../../../test/data/", import.meta.url));
const RELEASES = join(DATA, "releases");

/** The commits of the releases that record.ts has recorded. */
export function recordedReleases(): string[] {
  return readdirSync(RELEASES).sort();
}

/** Where the recording of a release is. */
export function recordingOf(commit: string) {
  const directory = join(RELEASES, commit);
  return {
    directory,
    /** `RecordedLogs`. */
    logs: join(directory, "logs.json.gz"),
    /** A `Tree` with a member's data directory `n1`, and `snapshot`, `users` and the shares. */
    files: join(directory, "files.json.gz"),
    /** `Expected`. */
    expected: join(directory, "expected.json"),
    /** `HostFiles`. */
    host: join(directory, "host.json"),
  };
}

export function readCompressed<T>(file: string): T {
  return JSON.parse(gunzipSync(readFileSync(file)).toString()) as T;
}

export function writeCompressed(file: string, value: unknown): void {
  writeFileSync(file, gzipSync(JSON.stringify(value), { level: 9 }));
}

export interface RecordedLogs {
  /** The names of all commands that the release knew. */
  readonly commands: readonly string[];
  readonly runs: readonly LoggedRun[];
}

/** What a release itself made of the files that it wrote. */
export interface Expected {
  /** Its newest cluster version. */
  readonly version: number;
  /** Of the data directory. */
  readonly stored: { readonly entries: number; readonly applied: number; readonly records: number };
  /** Just before the snapshot was saved and the member was killed. */
  readonly listed: Listed;
  /** The JSON of `snapshot status`, without the file's name. */
  readonly snapshot: Plain;
  /** A WebDAV token of the users file. */
  readonly token: string;
  /** What clients saw of the share. */
  readonly seen: Plain;
  /** From cluster version 13 on. */
  readonly tokens?: Tokens | undefined;
  readonly version14?: Version14 | undefined;
}

export function expectedOf(commit: string): Expected {
  return JSON.parse(readFileSync(recordingOf(commit).expected, "utf8")) as Expected;
}

/** One entry: its index, cluster time, encoded command (base64), and the digest of the state behind it. */
export type LoggedEntry = readonly [index: number, clusterTimeMs: number, command: string, digest: number];

/** A log from a cluster's first entry on. */
export interface LoggedRun {
  readonly name: string;
  readonly entries: readonly LoggedEntry[];
  /** SHA-256 over all records of the state at the end, keys in order. */
  readonly records: string;
}

/** What a node listed: records as plain objects, bytes as hexadecimal digits. */
export interface Listed {
  readonly sessions: readonly Plain[];
  readonly handles: readonly Plain[];
  readonly nodes: readonly Plain[];
  readonly members: readonly Plain[];
  readonly keys: readonly Plain[];
}

/** A record of which only the fields are there that it sets. */
export type Plain = { readonly [field: string]: unknown };

/** Makes any record plain: a field that holds what an absent one means is left out. */
export function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).map(([name, field]) => [name, plain(field)] as const);
  return Object.fromEntries(fields.filter(([, field]) => field && !isEmpty(field)));
}

/** As `LoggedRun.records`. */
export function recordsDigest(records: readonly { key: Uint8Array; value: Uint8Array | null }[]): string {
  const hash = createHash("sha256");
  const lines = records.flatMap(({ key, value }) =>
    value === null ? [] : [`${Buffer.from(key).toString("hex")} ${Buffer.from(value).toString("hex")}\n`],
  );
  for (const line of lines.sort((a, b) => (a < b ? -1 : 1))) hash.update(line);
  return hash.digest("hex");
}

function isEmpty(value: unknown): boolean {
  return Array.isArray(value) && value.length === 0;
}
