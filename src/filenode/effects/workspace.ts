/**
 * Where temporary names are kept. That is `.holdfast` at the share's root, unless the storage does not rename
 * between there and the target: CephFS rejects that between quota realms and subvolumes, XFS and ext4 between
 * project quotas. Such a realm gets a `.holdfast` of its own. All temporary names of one operation are in one
 * workspace.
 *
 * Where a dead host blocks the directories that it has used, each node has a directory in the root's `.holdfast`, and works there
 * instead. Only what a node inherits takes it into the directory of another.
 */
import { createHash } from "node:crypto";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs } from "../../vfs/api.js";
import { baseName, EFFECTS_DIRECTORY, isNodeDirectory, parentOf } from "../../vfs/paths.js";
import { temporaryPathBeside } from "./birth.js";
import { syncFile } from "./create.js";
import {
  ensureEffectsDirectory,
  removeIfThere,
  removeTemporary,
  statIfThere,
  unless,
} from "../../vfs/names.js";
import { readNote, writeNote } from "./notes.js";
import { outcomeClassOf, TakenBack } from "./outcome.js";
import type { CallKind, Use } from "../../vfs/forwarding.js";
import { RoutedVfs } from "../../vfs/routed-vfs.js";

/** A directory that has a `.holdfast`, or a node's directory. */
export interface Workspace {
  /** Empty for the share's root. */
  readonly top: string;
  readonly share: Vfs;
  /** The share, in which `.holdfast` means this workspace's. */
  readonly vfs: Vfs;
}

/** What needs a workspace. */
export interface Work {
  /** The name that it makes or replaces. */
  readonly path: string;
  /** Its temporary names, in the order in which they are removed when it moves to another workspace. */
  readonly names: readonly string[];
  /** A temporary name that is its input, and is never removed here. */
  readonly input?: string;
  /** None of its names can exist yet. */
  readonly isNew: boolean;
  /** Those of its names, or its input, that another node may have left in its directory. */
  readonly inherited?: readonly string[];
}

/** What this process knows of the workspaces of one share. */
export class KnownWorkspaces {
  /** Where it works outside realms: in its node's directory, or at the root. */
  home = "";
  /** The tops of the realms that it has used. They save it a search, and a rename that fails. */
  readonly realms = new Set<string>();
  /** Until its cleanup: where work was found that another node had begun, by its first name. */
  readonly found = new Map<string, string>();
}

/** Runs `use` in the workspace where the work has begun, or in one from which the storage renames to its path. */
export async function inWorkspace<T>(
  share: Vfs,
  work: Work,
  known: KnownWorkspaces,
  use: (workspace: Workspace) => Promise<T>,
): Promise<T> {
  try {
    return await inFittingWorkspace(share, work, known, use);
  } catch (error) {
    // The rejected step may have been the removal of a name outside the workspace, which no sweep covers.
    if (outcomeClassOf(error) === "recorded")
      await removeStrays(share, work, error instanceof TakenBack).catch((why: unknown) => {
        if (outcomeClassOf(why) !== "recorded") throw why;
      });
    throw error;
  }
}

async function inFittingWorkspace<T>(
  share: Vfs,
  work: Work,
  { home, realms, found }: KnownWorkspaces,
  use: (workspace: Workspace) => Promise<T>,
): Promise<T> {
  const enter = async (top: string) => {
    if (!isRealm(top)) {
      if (top !== home && work.names[0] !== undefined) found.set(work.names[0], top);
    } else if (!realms.has(top)) {
      await register(share, top);
      realms.add(top);
    }
    return use(workspaceAt(share, top));
  };
  const first = await (work.isNew ? nearestKnown(share, work.path, realms, home) : search(share, work, home));
  try {
    return await enter(first);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.NOT_SAME_DEVICE) throw error;
    // A name that reappeared there after a power failure would mislead the next owner.
    await removeForGood(workspaceAt(share, first).vfs, work.names);
    const top = (await topOfRealm(share, work)) || home;
    if (top === first) throw error;
    if (isRealm(top)) await makeWorkspace(share, top);
    realms.delete(top);
    return enter(top);
  }
}

function isRealm(top: string): boolean {
  return top !== "" && !isNodeDirectory(top);
}

/** The workspaces in which work on `path` may have left names, `home` last. With `realms`: work of this process. */
export async function workspacesOf(
  share: Vfs,
  path: string,
  home: string,
  realms?: ReadonlySet<string>,
): Promise<readonly Workspace[]> {
  const tops: string[] = [];
  for (const top of ancestors(path))
    if (realms === undefined ? await hasWorkspace(share, top) : realms.has(top)) tops.push(top);
  return [...tops, home].map((top) => workspaceAt(share, top));
}

/** Removes a temporary name of work on `path`, whether it lies in a realm or in `home`. */
export async function removeFromWorkspaces(share: Vfs, path: string, name: string, home = ""): Promise<void> {
  for (const { vfs } of await workspacesOf(share, path, home)) await removeTemporary(vfs, name);
}

/** Where other nodes do what is done in this workspace. To look into a dead host's may hang. */
export async function counterparts({ share, top }: Workspace): Promise<readonly Workspace[]> {
  if (isRealm(top)) return [];
  const tops = ["", ...(await entriesAtRoot(share)).filter(isNodeDirectory)];
  return tops.filter((other) => other !== top).map((other) => workspaceAt(share, other));
}

/** The paths in the root's `.holdfast`. */
async function entriesAtRoot(share: Vfs): Promise<string[]> {
  if ((await share.stat(EFFECTS_DIRECTORY)) === null) return [];
  const paths: string[] = [];
  for await (const names of share.names(EFFECTS_DIRECTORY))
    paths.push(...names.map((name) => `${EFFECTS_DIRECTORY}/${name}`));
  return paths;
}

const NOTE = "workspace-";

/** Every workspace of the share, by the notes in the root's. One whose directory was renamed is noted again at its next use. */
export async function allWorkspaces(share: Vfs): Promise<readonly Workspace[]> {
  if ((await share.stat(EFFECTS_DIRECTORY)) === null) return [];
  const entries = await entriesAtRoot(share);
  const found = [workspaceAt(share, "")];
  for (const note of entries.filter((path) => baseName(path).startsWith(NOTE))) {
    const top = await readNote(share, note);
    // Its writer may still be at it.
    if (noteName(top) !== note) continue;
    if (await hasWorkspace(share, top)) found.push(workspaceAt(share, top));
    else await removeIfThere(share, note);
  }
  // Last, since a dead host's may hang.
  return [...found, ...entries.filter(isNodeDirectory).map((top) => workspaceAt(share, top))];
}

/** The workspace in `top`, whether it exists or not. */
export function workspaceAt(share: Vfs, top: string): Workspace {
  if (top === "") return { top, share, vfs: share };
  const directory = isRealm(top) ? `${top}/${EFFECTS_DIRECTORY}` : top;
  return { top, share, vfs: new WorkspaceVfs(share, directory) };
}

class WorkspaceVfs extends RoutedVfs {
  constructor(
    share: Vfs,
    private readonly directory: string,
  ) {
    super(share);
  }

  protected isRouted(path: string): boolean {
    return `${path}/`.startsWith(`${EFFECTS_DIRECTORY}/`);
  }

  protected route<T>(path: string, _: CallKind, use: Use<T>): Promise<T> {
    return use(this.inner, this.directory + path.slice(EFFECTS_DIRECTORY.length));
  }

  protected around(open: Vfs): Vfs {
    return new WorkspaceVfs(open, this.directory);
  }
}

/** The directories above `path`, nearest first, without the root. */
function ancestors(path: string): string[] {
  const found: string[] = [];
  for (let at = parentOf(path); at !== ""; at = parentOf(at)) found.push(at);
  return found;
}

async function hasWorkspace(share: Vfs, top: string): Promise<boolean> {
  return (await statIfThere(share, `${top}/${EFFECTS_DIRECTORY}`))?.directory ?? false;
}

async function nearestKnown(share: Vfs, path: string, realms: Set<string>, home: string): Promise<string> {
  for (const top of ancestors(path)) {
    if (!realms.has(top)) continue;
    if (await hasWorkspace(share, top)) return top;
    realms.delete(top);
  }
  return home;
}

/** The workspace that holds a name of the work; the nearest if none does. */
async function search(share: Vfs, work: Work, home: string): Promise<string> {
  const { names, input, inherited = [] } = work;
  await removeForGood(share, probesOf(work));
  const near = await workspacesOf(share, work.path, home);
  const all = input === undefined ? names : [...names, input];
  let top = await holderOf(near.length > 1 ? all : inherited, near);
  if (inherited.length > 0) top ??= await holderOf(inherited, await counterparts(workspaceAt(share, home)));
  return top ?? near[0]?.top ?? home;
}

async function holderOf(names: readonly string[], workspaces: readonly Workspace[]): Promise<string | null> {
  for (const name of names)
    for (const { top, vfs } of workspaces) if ((await statIfThere(vfs, name)) !== null) return top;
  return null;
}

/** One after the other, each durably. */
async function removeForGood(vfs: Vfs, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    if ((await statIfThere(vfs, path)) === null) continue;
    await removeTemporary(vfs, path);
    await vfs.syncDirectory(parentOf(path));
  }
}

/** `inherited`: a former owner may have removed a probe, and died before its fsync. */
export async function removeStrays(share: Vfs, work: Work, inherited: boolean): Promise<void> {
  await removeForGood(share, [
    ...work.names.map((name) => temporaryPathBeside(work.path, name)),
    ...probesOf(work),
  ]);
  if (inherited) for (const directory of ancestors(work.path)) await share.syncDirectory(directory);
}

function probesOf(work: Work): string[] {
  return ancestors(work.path).map((directory) => probeIn(directory, work));
}

function probeIn(directory: string, { names, input }: Work): string {
  return temporaryPathBeside(`${directory}/x`, `${baseName(names[0] ?? input ?? "")}.probe`);
}

/** No call names a realm on every file system. So an empty file finds the highest directory that it can be renamed into. */
async function topOfRealm(share: Vfs, work: Work): Promise<string> {
  const [parent = "", ...above] = ancestors(work.path);
  if (above.length === 0) return parent;
  const probe = probeIn(parent, work);
  await unless(
    ErrorCode.OBJECT_NAME_COLLISION,
    share.create(probe).then((file) => file.close()),
  );
  const tried = [parent];
  try {
    for (const top of above.reverse()) {
      tried.push(top);
      if (await isRenamed(share, probe, probeIn(top, work))) return top;
      tried.pop();
    }
    return parent;
  } finally {
    for (const top of tried) {
      await removeIfThere(share, probeIn(top, work));
      await share.syncDirectory(top);
    }
  }
}

function isRenamed(share: Vfs, from: string, to: string): Promise<boolean> {
  const renamed = unless(ErrorCode.NOT_SAME_DEVICE, share.rename(from, to));
  return renamed.catch((error: unknown) => {
    if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return false;
    throw error;
  });
}

async function makeWorkspace(share: Vfs, top: string): Promise<void> {
  await unless(ErrorCode.OBJECT_NAME_COLLISION, share.makeDirectory(`${top}/${EFFECTS_DIRECTORY}`, 0o700));
}

function noteName(top: string): string {
  return `${EFFECTS_DIRECTORY}/${NOTE}${createHash("sha256").update(top).digest("hex").slice(0, 32)}`;
}

/** Makes a workspace durable, in case its creator crashed first, and registers it for the sweep. */
async function register(share: Vfs, top: string): Promise<void> {
  await share.syncDirectory(top);
  await ensureEffectsDirectory(share);
  const note = noteName(top);
  if ((await readNote(share, note)) !== top) return writeNote(share, note, top);
  await syncFile(share, note);
  await share.syncDirectory(EFFECTS_DIRECTORY);
}
