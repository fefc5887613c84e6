import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { folded } from "../../wire/folded.js";
import type { v1 } from "../../wire/index.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { baseName, clientPath, parentOf, refuseOtherSpelling } from "../../vfs/paths.js";
import type { OwnedSession } from "../sessions/sessions.js";
import { shareFor } from "./rights.js";

/** So long the names of a folder are believed in: a program that works past Holdfast may add some. */
const KEPT_MS = 1_000;
/** And this much longer than it took to read them, or a large folder would be read all the time. */
const KEPT_TIMES = 10;
/** Names kept for all folders together; one of which there is no room for is read at each need. */
const NAMES_MAX = 500_000;

/** What stands under a path that was asked for, and the path in the letters that it has. */
export interface Found {
  readonly path: string;
  readonly stat: VfsStat | null;
}

/** What stands where a client's path leads. */
export async function look(
  core: NodeCore,
  session: OwnedSession,
  request: { share?: string | null; path?: string | null; ignoreCase?: boolean | null },
): Promise<Found & { readonly vfs: Vfs }> {
  const path = clientPath(request.path ?? "").join("/");
  const share = request.share ?? "";
  const vfs = shareFor(core, session, share, "read");
  await refuseOtherSpelling(vfs, path);
  if (request.ignoreCase) return { vfs, ...(await core.spellings.find(vfs, share, path)) };
  return { vfs, path, stat: await vfs.stat(path) };
}

/** The path that a request means: with `ignoreCase`, each component as it stands on the share. */
export async function pathMeant(
  core: NodeCore,
  vfs: Vfs,
  request: { share?: string | null; ignoreCase?: boolean | null },
  asked: string,
): Promise<string> {
  await refuseOtherSpelling(vfs, asked);
  return request.ignoreCase ? (await core.spellings.find(vfs, request.share ?? "", asked)).path : asked;
}

/** The names of one folder, by how they read without regard to letter case. */
type Names = Map<string, Set<string>>;

interface Folder {
  readonly names: Names;
  readonly read: Promise<void>;
}

/**
 * Finds files whose names are asked for in other letters (README.TXT for readme.txt). Names that change through Holdfast, at
 * any node, are told by events, so a folder is not read again for each name that it lacks.
 */
export class Spellings {
  private readonly folders = new Map<string, Folder>();

  constructor(private readonly runtime: Runtime) {}

  /**
   * What stands at the path: under the very name if there is one, else under one in other letters. Where nothing does, the path
   * is the one for something new: its folders as they stand, its last part as it was asked for.
   */
  async find(vfs: Vfs, share: string, path: string): Promise<Found> {
    const stat = await vfs.stat(path).catch(noPath);
    if (stat !== null || path === "") return { path, stat };
    const folder = await this.find(vfs, share, parentOf(path));
    // Says that the folder is missing.
    if (!folder.stat?.directory) return { path, stat: await vfs.stat(path) };
    const name = baseName(path);
    const there = (await this.namesOf(vfs, share, folder.path)).get(folded(name)) ?? [];
    for (const other of [name, ...[...there].sort()]) {
      const found = below(folder.path, other);
      const seen = found === path ? null : await vfs.stat(found).catch(noPath);
      if (seen !== null) return { path: found, stat: seen };
    }
    return { path: below(folder.path, name), stat: null };
  }

  /** True when something in the folder has this name, in whatever letters. */
  async isTaken(vfs: Vfs, share: string, path: string): Promise<boolean> {
    return (await this.namesOf(vfs, share, parentOf(path))).has(folded(baseName(path)));
  }

  /** Where a name is to be given to what stands at `source`: one that differs in letters alone is a new one. */
  async target(vfs: Vfs, share: string, source: string, path: string): Promise<string> {
    const { path: found } = await this.find(vfs, share, path);
    return found === source ? below(parentOf(found), baseName(path)) : found;
  }

  /** An effect has changed names, here or at another node. Those that went are noticed when they are looked at. */
  changed({ share, path, targetPath, directory }: v1.IEffectRecord): void {
    if (this.folders.size === 0) return;
    for (const name of [path, targetPath]) {
      if (!name) continue;
      const folder = this.folders.get(keyOf(share ?? "", parentOf(name)));
      if (folder !== undefined) add(folder.names, baseName(name));
      if (!directory) continue;
      // Another folder may stand there now.
      const key = keyOf(share ?? "", name);
      for (const known of this.folders.keys())
        if (known === key || known.startsWith(`${key}/`)) this.folders.delete(known);
    }
  }

  private async namesOf(vfs: Vfs, share: string, path: string): Promise<Names> {
    const key = keyOf(share, path);
    let folder = this.folders.get(key);
    if (folder === undefined) {
      const names: Names = new Map();
      folder = { names, read: this.read(vfs, path, names, key) };
      this.folders.set(key, folder);
    }
    await folder.read;
    return folder.names;
  }

  private async read(vfs: Vfs, path: string, names: Names, key: string): Promise<void> {
    const { clock, scheduler } = this.runtime;
    const beganMs = clock.monotonicMs();
    const forget = () => {
      if (this.folders.get(key)?.names === names) this.folders.delete(key);
    };
    try {
      for await (const part of vfs.names(path)) for (const name of part) add(names, name);
    } catch (error) {
      forget();
      throw error;
    }
    let kept = 0;
    for (const folder of this.folders.values()) kept += folder.names.size;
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

function below(folder: string, name: string): string {
  return folder === "" ? name : `${folder}/${name}`;
}

function keyOf(share: string, path: string): string {
  return `${share}:/${path}`;
}

function noPath(error: unknown): null {
  if (error instanceof HoldfastError && error.code === ErrorCode.OBJECT_PATH_NOT_FOUND) return null;
  throw error;
}
