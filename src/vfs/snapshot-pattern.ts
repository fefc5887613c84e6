import { isAbsolute, join, normalize, resolve } from "node:path";

/** What a share's setting `snapshots` says. */
export interface SnapshotPattern {
  /** Absolute. Its entries are the snapshots. */
  readonly directory: string;
  /** What stands before and after `*` in their names. */
  readonly prefix: string;
  readonly suffix: string;
  /** From a snapshot to the share's root in it; "." if that is the snapshot itself. */
  readonly below: string;
}

/** `text`: a directory, relative to the share's `root`; or a path in which `*` stands for a snapshot's name or a part of it. */
export function snapshotPattern(root: string, text: string): SnapshotPattern {
  const [, directory = text, prefix = "", suffix = "", below = ""] =
    /^((?:[^*]*\/)?)([^*/]*)\*([^/]*)\/*(.*)$/s.exec(text) ?? [];
  return { directory: resolve(root, directory), prefix, suffix, below: normalize(below) };
}

export function matchesName({ prefix, suffix }: SnapshotPattern, name: string): boolean {
  return name.length > prefix.length + suffix.length && name.startsWith(prefix) && name.endsWith(suffix);
}

/** True if every entry of the directory may be a snapshot. */
export function hasBareName({ prefix, suffix }: SnapshotPattern): boolean {
  return prefix === "" && suffix === "";
}

/** Year to minute or second, with at most one character between them, as in scheduled-2026-01-31-23_00_00_UTC. */
const TIME_IN_NAME = /(?<!\d)(\d{4})\D?(\d\d)\D?(\d\d)\D?(\d\d)\D?(\d\d)(?:\D?(\d\d))?(?!\d)/;

/** Milliseconds since 1970; NaN if the name holds no time. */
export function timeInName(name: string): number {
  const [, year, month, day, hour, minute, second = "00"] = TIME_IN_NAME.exec(name) ?? [];
  return year === undefined ? Number.NaN : Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
}

/** What stands before the time in a snapshot's name: `photos` in `photos_20260131T230000`. */
export function labelInName(name: string): string {
  const match = new RegExp(`^(.*)(?=${TIME_IN_NAME.source})`, "s").exec(name);
  return (match?.[1] ?? name).replace(/[-_@. ]+$/, "");
}

/** True if what follows `*` leads out of the snapshot. */
export function leavesSnapshot({ below }: SnapshotPattern): boolean {
  return isAbsolute(below) || below.split("/")[0] === "..";
}

/** The directory whose past the snapshots show. Known for ZFS and CephFS, which keep them in a fixed place; else null. */
export function subjectOf({ directory, below }: SnapshotPattern): string | null {
  const [, above] = /^(.*\/)(?:\.zfs\/snapshot|\.snap)$/s.exec(directory) ?? [];
  return above === undefined ? null : resolve(join(above, below));
}
