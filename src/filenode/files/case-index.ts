import type { CoordinatorClient } from "../../coordinator/api.js";
import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { folded } from "../../wire/folded.js";
import type { v1 } from "../../wire/index.js";
import type { OpenDirectory, StatOptions, Vfs, VfsStat } from "../../vfs/api.js";
import { openDirectory } from "../../vfs/directory.js";
import { baseName, parentOf } from "../../vfs/paths.js";

/** How long the names of a directory are trusted: a program that bypasses Holdfast may add some. */
const KEPT_MS = 1_000;
/** At least this many times as long as it took to read them, or a large directory would be read all the time. */
const KEPT_TIMES = 10;
/** Names cached for all directories together. A directory that does not fit is read at each need. */
const NAMES_MAX = 500_000;

/** A path in the case that the share has, and what is there. */
interface Entry {
  readonly path: string;
  readonly stat: VfsStat | null;
}

/** The same with its parent directory, which the caller has to close. */
export interface Found extends Entry {
  readonly parent: OpenDirectory;
  /** Of that open directory, if the lookup has needed it. */
  readonly parentStat?: VfsStat | undefined;
}

/** One lookup. */
export interface Lookup {
  readonly share: string;
  readonly options?: StatOptions | undefined;
  /** True if nothing else would notice that a variant of an absent name was made a moment ago, at another node. */
  readonly needsProof: (path: string, isLast: boolean) => boolean;
}

/** The names in one directory, by their case-folded form. */
type Names = Map<string, Set<string>>;

interface CachedDirectory {
  readonly names: Names;
  readonly read: Promise<void>;
}

/**
 * Case-insensitive lookup (README.TXT for readme.txt) on case-sensitive storage. Events tell of the names that change through
 * Holdfast at any node, so a directory is not read again for each name that it lacks.
 */
export class CaseIndex {
  private readonly directories = new Map<string, CachedDirectory>();

  constructor(
    private readonly runtime: Runtime,
    private readonly coordinator: CoordinatorClient,
  ) {}

  /**
   * An exact match wins over a case variant. If neither exists, the result is the path for a new file: its directories as the
   * share has them, its last component as asked. Throws OBJECT_PATH_NOT_FOUND if a directory is missing.
   */
  async find(vfs: Vfs, path: string, lookup: Lookup): Promise<Found> {
    try {
      return await this.findIn(await openDirectory(vfs, parentOf(path)), path, lookup, true);
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.OBJECT_PATH_NOT_FOUND) throw error;
      return this.walk(vfs, path.split("/"), lookup);
    }
  }

  /** Each step starts at the directory of the step before, so the cost is linear in depth. */
  private async walk(vfs: Vfs, components: readonly string[], lookup: Lookup): Promise<Found> {
    let parent = await openDirectory(vfs, "");
    let directory = "";
    for (const [i, name] of components.slice(0, -1).entries()) {
      const above = parent;
      const { path, stat } = await this.findIn(above, below(directory, name), lookup, false);
      try {
        if (!stat?.directory) {
          const rest = [path, ...components.slice(i + 1)].join("/");
          // The storage's error names the component that is in the way.
          await above.vfs.stat(rest);
        }
        parent = await openDirectory(above.vfs, path);
        directory = path;
      } finally {
        above.close();
      }
    }
    return this.findIn(parent, below(directory, components.at(-1) ?? ""), lookup, true);
  }

  /** Closes `parent` if it throws. */
  private async findIn(parent: OpenDirectory, path: string, lookup: Lookup, isLast: boolean): Promise<Found> {
    const { vfs } = parent;
    try {
      const stat = await vfs.stat(path, isLast ? lookup.options : undefined);
      if (stat !== null || path === "") return { path, stat, parent };
      let variant = await this.variantOf(vfs, lookup.share, path, true);
      if (variant === null && lookup.needsProof(path, isLast))
        variant = await this.variantOf(vfs, lookup.share, path, false);
      return { path: variant?.path ?? path, stat: variant?.stat ?? null, parent };
    } catch (error) {
      parent.close();
      throw error;
    }
  }

  /** `stale`: by what this node has applied. Otherwise it catches up with the leader first. */
  private async variantOf(vfs: Vfs, share: string, path: string, stale: boolean): Promise<Entry | null> {
    const [directory, name] = [parentOf(path), baseName(path)];
    const { error, effects, delegated } = await this.coordinator.query({
      stale,
      effects: { share, directory },
    });
    if (error) throw HoldfastError.fromDetail(error);
    // Their clients may have a response, while the event of the outcome is still to come (deferred-commits.md C7).
    for (const effect of effects ?? []) if (effect.early) this.changed(effect);
    // The log may not have heard yet of a file that was created under the delegation (deferred-commits.md C9).
    if (delegated && !stale) this.directories.delete(keyOf(share, directory));
    const variants = (await this.namesOf(vfs, share, directory)).get(folded(name)) ?? [];
    for (const variant of [...variants].sort()) {
      const found = below(directory, variant);
      const stat = variant === name ? null : await vfs.stat(found);
      if (stat !== null) return { path: found, stat };
    }
    return null;
  }

  /** An effect has changed names, here or at another node. Removed names are noticed at their next lookup. */
  changed({ share, path, targetPath, directory }: v1.IEffectRecord): void {
    if (this.directories.size === 0) return;
    for (const name of [path, targetPath]) {
      if (!name) continue;
      const dir = this.directories.get(keyOf(share ?? "", parentOf(name)));
      if (dir !== undefined) add(dir.names, baseName(name));
      if (!directory) continue;
      // Another directory may have that path now.
      const key = keyOf(share ?? "", name);
      for (const known of this.directories.keys())
        if (known === key || known.startsWith(`${key}/`)) this.directories.delete(known);
    }
  }

  /** Names may have changed unnoticed. */
  forget(): void {
    this.directories.clear();
  }

  private async namesOf(vfs: Vfs, share: string, path: string): Promise<Names> {
    const key = keyOf(share, path);
    let dir = this.directories.get(key);
    if (dir === undefined) {
      const names: Names = new Map();
      dir = { names, read: this.read(vfs, path, names, key) };
      this.directories.set(key, dir);
    }
    await dir.read;
    return dir.names;
  }

  private async read(vfs: Vfs, path: string, names: Names, key: string): Promise<void> {
    const { clock, scheduler } = this.runtime;
    const beganMs = clock.monotonicMs();
    const forget = () => {
      if (this.directories.get(key)?.names === names) this.directories.delete(key);
    };
    try {
      for await (const part of vfs.names(path)) for (const name of part) add(names, name);
    } catch (error) {
      forget();
      throw error;
    }
    let kept = 0;
    for (const dir of this.directories.values()) kept += dir.names.size;
    if (kept > NAMES_MAX) forget();
    else scheduler.after(Math.max(KEPT_MS, (clock.monotonicMs() - beganMs) * KEPT_TIMES), forget);
  }
}

function add(names: Names, name: string): void {
  const key = folded(name);
  const there = names.get(key);
  if (there === undefined) names.set(key, new Set([name]));
  else there.add(name);
}

function below(dir: string, name: string): string {
  return dir === "" ? name : `${dir}/${name}`;
}

function keyOf(share: string, path: string): string {
  return `${share}:/${path}`;
}
