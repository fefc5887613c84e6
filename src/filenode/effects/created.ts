import type { Vfs } from "../../vfs/api.js";
import { asPosix } from "../../vfs/as-posix.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { entryInfo } from "../files/handles.js";
import { type EffectOutcome, outcomeClassOf } from "./outcome.js";

const { EFFECT_MKDIR, EFFECT_SYMLINK, EFFECT_MKNOD } = v1.EffectKind;
const DESCRIBED: ReadonlySet<v1.EffectKind> = new Set([EFFECT_MKDIR, EFFECT_SYMLINK, EFFECT_MKNOD]);

export function isDescribed({ posix, kind }: v1.IEffectRecord): boolean {
  return !!posix && DESCRIBED.has(kind ?? 0);
}

/**
 * A POSIX client knows files by their ids, and a new directory or special file has no handle that could tell its id later. So it is
 * described and indexed while the intent still keeps others from renaming or removing it.
 */
export async function withCreated(
  core: NodeCore,
  { share, path }: v1.IEffectRecord,
  gated: Vfs,
  outcome: EffectOutcome,
): Promise<EffectOutcome> {
  if (!path) return outcome;
  const vfs = asPosix(gated);
  try {
    const stat = await vfs.stat(path);
    if (stat === null) return outcome;
    await core.directoryIndexOf(share ?? "").add(vfs, [{ path, stat }]);
    return { ...outcome, created: entryInfo("", stat) };
  } catch (error) {
    // It was made, so no error may become its outcome.
    if (outcomeClassOf(error) === "recorded") return outcome;
    throw error;
  }
}
