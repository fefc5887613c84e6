import { constants } from "node:fs";
import { lstat, readdir, readFile } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import { isWithin } from "../runtime/is-within.js";
import { realPathOf } from "../runtime/real-path.js";
import { errnoOf } from "../wire/errno.js";
import { HoldfastError } from "../wire/errors.js";
import { snapshotToken } from "../wire/paths.js";
import { extendedAttributes } from "./extended-attributes.js";
import { fileError } from "./posix-errors.js";
import {
  hasBareName,
  labelInName,
  leavesSnapshot,
  matchesName,
  type SnapshotPattern,
  snapshotPattern,
  timeInName,
} from "./snapshot-pattern.js";
import { trustedPath } from "./trusted-path.js";

/** The snapshots of one share. */
export class Snapshots {
  readonly pattern: SnapshotPattern;
  /** Why the last listing showed less than an operator would expect; empty if it did not. */
  problem = "";
  /** By token. */
  private roots = new Map<string, { readonly name: string; readonly root: string }>();

  /** `setting`: the share's `snapshots`. */
  constructor(
    private readonly root: string,
    setting: string,
  ) {
    this.pattern = snapshotPattern(root, setting);
  }

  /** Their tokens. One whose time is unknown is left out. */
  async list(): Promise<string[]> {
    const { pattern } = this;
    const { directory, prefix, suffix, below } = pattern;
    if (leavesSnapshot(pattern)) return this.none(`${below} leads out of each snapshot`);
    const real = await this.realDirectory().catch((error: unknown) => HoldfastError.from(error));
    if (real instanceof HoldfastError) return this.none(real.message);
    const entries = await readdir(real, { withFileTypes: true }).catch((error: unknown) => {
      if (errnoOf(error) === "ENOENT") return null;
      this.problem = `${directory} cannot be read (${errnoOf(error)})`;
      throw fileError(error, "the directory of snapshots");
    });
    if (entries === null) return this.none(`there is no directory ${directory}`);
    const all = entries.flatMap((entry) => (entry.isDirectory() ? [entry.name] : []));
    const matching = all.filter((name) => matchesName(pattern, name));
    const own = await this.withoutForeign(matching);
    const roots: typeof this.roots = new Map();
    for (const name of own) {
      const path = join(real, name);
      const ms =
        timeInName(name.slice(prefix.length)) ||
        timeInName(name) ||
        (await snapperTime(path)) ||
        (await cephTime(path));
      if (!Number.isNaN(ms))
        roots.set(snapshotToken(ms), { name, root: join(path, below).replace(/\/$/, "") });
    }
    if (own.length < matching.length && hasBareName(pattern))
      this.problem = `${directory} has snapshots of other directories, which are left out by their names alone: write ${join(directory, basename(this.root))}_*, or as this share's are named`;
    else if (roots.size === 0 && all.length > 0)
      this.problem = `no entry of ${directory} is named ${prefix}*${suffix} and has a time`;
    else this.problem = "";
    this.roots = roots;
    return [...roots.keys()];
  }

  /** What the storage calls a snapshot of the last listing. */
  nameOf(token: string): string | undefined {
    return this.roots.get(token)?.name;
  }

  /** A path without symbolic links. Null: there is no such snapshot, or the share did not exist then. */
  async rootOf(token: string): Promise<string | null> {
    if (!this.roots.has(token)) await this.list();
    const root = this.roots.get(token)?.root;
    return root !== undefined && (await isDirectory(root)) ? trustedPath(root).catch(() => null) : null;
  }

  /** A directory that has only snapshots may itself be a link: the share's clients cannot use its name. */
  async realDirectory(): Promise<string> {
    const { root, pattern } = this;
    const own = await realPathOf(root);
    const guarded = hasBareName(pattern) ? join(own, relative(root, pattern.directory)) : null;
    return trustedPath(pattern.directory, (share, link) => share === own && link === guarded);
  }

  private none(problem: string): string[] {
    this.problem = problem;
    this.roots = new Map();
    return [];
  }

  /** One directory may have the snapshots of several shares, as `photos_TIME` and `payroll_TIME`. */
  private async withoutForeign(names: readonly string[]): Promise<readonly string[]> {
    const { root, pattern } = this;
    if (pattern.below !== "." || isWithin(root, pattern.directory)) return names;
    const labels = new Set(names.map(labelInName));
    const own = basename(root);
    if (hasBareName(pattern) && labels.has(own)) return names.filter((name) => labelInName(name) === own);
    const meant = ["", own, labelInName(pattern.prefix)];
    for (const label of labels)
      if (!meant.includes(label) && (await isDirectory(join(dirname(root), label)))) labels.delete(label);
    return names.filter((name) => labels.has(labelInName(name)));
  }
}

async function isDirectory(path: string): Promise<boolean> {
  return (await lstat(path).catch(() => null))?.isDirectory() ?? false;
}

/** Snapper numbers its snapshots, and notes the time beside each, in UTC. */
async function snapperTime(path: string): Promise<number> {
  if (!/^\d+$/.test(basename(path))) return Number.NaN;
  const flag = constants.O_RDONLY | constants.O_NOFOLLOW;
  const info = await readFile(join(path, "info.xml"), { encoding: "utf8", flag }).catch(() => "");
  return timeInName(/<date>([^<]*)</.exec(info)?.[1] ?? "");
}

/** CephFS tells when a snapshot was taken, in seconds. */
async function cephTime(path: string): Promise<number> {
  const value = await (await extendedAttributes())?.get(path, "ceph.snap.btime", 64).catch(() => null);
  return Number.parseFloat(value?.toString() ?? "") * 1000;
}
