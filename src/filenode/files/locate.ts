/**
 * Where the file of a handle is now. The path in its record may be out of date: the storage has a new name from the rename's
 * system call on, and this node hears of it only when it has applied the outcome. So whatever goes by a path compares file ids.
 */
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { ABSENT, OPEN_FILE_REPLACED } from "../../vfs/names.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { withoutBirth } from "../../wire/file-ids.js";
import { v1 } from "../../wire/index.js";
import { isBelow } from "../../wire/paths.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { isSole } from "../commit/policy.js";
import type { NodeCore } from "../core.js";
import { hiddenNames, loserOf } from "../effects/keep-open.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { orIfMoved } from "./expected.js";

/** A handle's record, and its share. */
type Opened = Pick<OpenHandle, "record" | "vfs">;

export interface Located {
  readonly path: string;
  readonly stat: VfsStat;
}

export function isFileOf({ fileId }: v1.IHandleRecord, stat: VfsStat): boolean {
  // In a new cluster, a host without birth times may have opened it before the nodes had agreed on file ids.
  return stat.fileId === fileId || withoutBirth(stat.fileId) === fileId;
}

/** Null: a program outside Holdfast has removed, moved or replaced it. */
export async function locate(core: NodeCore, { record, vfs }: Opened): Promise<Located | null> {
  let paths = [record.path ?? ""];
  let known = "";
  for (let tries = 0; tries < core.limits.observationTriesMax; tries++) {
    for (const path of paths) {
      // A symbolic link may have taken the old name of a directory above it.
      const stat = await vfs.stat(path).catch(orIfMoved);
      if (stat !== null && isFileOf(record, stat)) return { path, stat };
    }
    const file = { share: record.share ?? "", path: record.fileId ?? "" };
    const { error, handles, effects } = await core.options.coordinator.query({ file });
    if (error) throw HoldfastError.fromDetail(error);
    const { path, changedRevision } = handles?.find(({ id }) => sameBytes(id, record.id)) ?? record;
    const rename = effects?.find((each) => pathsDuring(each, path ?? "").length > 0);
    // No rename has begun or ended since before the last stats.
    const now = `${changedRevision} ${rename?.id}`;
    if (now === known) return null;
    known = now;
    // In the order in which the file moves.
    paths = [path ?? "", ...(rename ? pathsDuring(rename, path ?? "") : [])];
  }
  throw renamedMeanwhile(record);
}

/** Where an effect without an outcome may have taken what was at `path`. */
export function pathsDuring(effect: v1.IEffectRecord, path: string): string[] {
  if (effect.keepsOpen && loserOf(effect).path === path) return hiddenNames(effect);
  const from = effect.path ?? "";
  const moves = effect.kind === v1.EffectKind.EFFECT_RENAME && (path === from || isBelow(path, from));
  return moves ? [`${effect.targetPath}${path.slice(from.length)}`] : [];
}

/** The same; throws if the file is gone. */
export async function mustLocate(core: NodeCore, handle: Opened): Promise<Located> {
  const located = await locate(core, handle);
  if (located !== null) return located;
  const path = handle.record.path ?? "";
  if ((await statIfThere(handle.vfs, path)) !== null) throw replaced(path);
  throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: no such file or directory`);
}

/**
 * Runs `read` with the path of the handle's file, and again if the file has lost that name meanwhile.
 * `verifies`: `read` fails by itself if it meets another file.
 */
export async function atPath<T>(
  core: NodeCore,
  handle: OpenHandle,
  read: (path: string) => Promise<T>,
  verifies = false,
): Promise<T> {
  for (let tries = 0; tries < core.limits.observationTriesMax; tries++) {
    const path = isSole(handle) && tries === 0 ? handle.path : (await mustLocate(core, handle)).path;
    const [result] = await Promise.allSettled([read(path)]);
    if (result.status === "fulfilled" && (verifies || (isSole(handle) && path === handle.path)))
      return result.value;
    const after = await statIfThere(handle.vfs, path, true);
    if (after === null || !isFileOf(handle.record, after)) continue;
    if (result.status === "fulfilled") return result.value;
    // The file may have left that name and come back, but not each time.
    const isMiss = verifies && MISSES.has(HoldfastError.from(result.reason).code);
    if (!isMiss || tries === core.limits.observationTriesMax - 1) throw result.reason;
  }
  throw renamedMeanwhile(handle.record);
}

/** Whether the directory of a handle lists anything. */
export async function hasEntries(core: NodeCore, handle: OpenHandle): Promise<boolean> {
  return (await atPath(core, handle, (path) => handle.vfs.list(path, "", 1))).names.length > 0;
}

const MISSES: ReadonlySet<ErrorCode> = new Set([...ABSENT, OPEN_FILE_REPLACED]);

export function replaced(path: string): HoldfastError {
  return new HoldfastError(
    OPEN_FILE_REPLACED,
    `${path}: another file has this name now; it was replaced past Holdfast`,
    { next: "open the file again" },
  );
}

/** The directory that the file has left may be gone too. */
function statIfThere(vfs: Vfs, path: string, bare = false): Promise<VfsStat | null> {
  return vfs.stat(path, { bare }).catch((error: unknown) => {
    if (error instanceof HoldfastError && ABSENT.has(error.code)) return null;
    throw error;
  });
}

function renamedMeanwhile({ path }: v1.IHandleRecord): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_READY, `${path} is renamed again and again`, { retryAfterMs: 1 });
}
