import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsAttributes } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { labelsOf, timesOf } from "./attributes.js";
import { temporaryPathBeside } from "./birth.js";
import { effectName, ensureEffectsDirectory, removeIfThere, unless } from "../../vfs/names.js";
import { type Effect, type EffectOutcome, type EffectRun, outcomeClassOf, TakenBack } from "./outcome.js";
import { attributesOf, putOver, syncPlaces } from "./put.js";
import { protectNew } from "./descriptors.js";
import type { Workspace } from "./workspace.js";
import { labelStaged } from "./staged-labels.js";

/**
 * Gives a name small inline content. That is written in full before it gets the effect's temporary name,
 * which stays until the outcome is committed: so a node that finds the effect pending, without the content,
 * can tell whether to complete it or have the client replay it.
 */
export async function putSmall(
  workspace: Workspace,
  effect: Effect,
  how: EffectRun,
  content: Uint8Array | undefined,
): Promise<EffectOutcome> {
  const { vfs } = workspace;
  const own = effectName(effect.id);
  await ensureEffectsDirectory(vfs);
  const stands = how === "first" ? null : await vfs.stat(own);
  const fileId = stands?.fileId ?? (await make(vfs, effect, own, content));
  if (effect.posixAttributes.length > 0) await vfs.setAttributes(own, attributesOfRestored(effect));
  else {
    await protectNew(vfs, own, effect);
    await labelStaged(vfs, own, effect);
  }
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("put.complete");
  const placed =
    effect.fileId === "" ? await putNew(vfs, effect, own, fileId) : await replace(workspace, effect, fileId);
  crashPoint("put.placed");
  await syncPlaces(vfs, effect);
  crashPoint("put.synced");
  return { fileId: placed, size: effect.length, directory: false };
}

function attributesOfRestored(effect: Effect): VfsAttributes {
  const { modified = null, accessed = null } = v1.SetAttributesRequest.decode(effect.posixAttributes);
  return {
    ...(effect.descriptor.length > 0 && { descriptor: effect.descriptor }),
    ...labelsOf(effect),
    ...timesOf({ basic: { modified, accessed } }),
  };
}

/** Returns the id of the file that has the name then. */
async function putNew(vfs: Vfs, effect: Effect, own: string, fileId: string): Promise<string> {
  const isNew = await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, effect.path));
  if (!isNew && (await idAt(vfs, effect.path)) !== fileId) throw changed(effect);
  return fileId;
}

async function replace(workspace: Workspace, effect: Effect, fileId: string): Promise<string> {
  const { vfs } = workspace;
  const there = await idAt(vfs, effect.path);
  if (there === fileId) return fileId;
  if (there !== effect.fileId) throw changed(effect);
  await putOver(workspace, effect);
  return idAt(vfs, effect.path);
}

async function idAt(vfs: Vfs, path: string): Promise<string> {
  return (await vfs.stat(path))?.fileId ?? "";
}

/** The path has changed since the intent: the call resolves it again. */
function changed({ path }: Effect): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_READY, `${path} changed meanwhile`, { retryAfterMs: 1 });
}

/**
 * Creates the file where it inherits from its directory, and moves it to the effect's temporary name once it
 * is complete.
 */
async function make(vfs: Vfs, effect: Effect, own: string, content: Uint8Array | undefined): Promise<string> {
  const made = temporaryPathBeside(effect.path, own);
  if (content === undefined) {
    await removeIfThere(vfs, made);
    await vfs.syncDirectory(parentOf(made));
    throw new TakenBack(
      ErrorCode.NOT_READY,
      `${effect.path}: the content has gone with the node that had it`,
      {
        next: "send it again under the same request id",
        retryAfterMs: 1,
      },
    );
  }
  try {
    const fileId = await write(vfs, made, effect, content);
    crashPoint("put.made");
    await vfs.rename(made, own);
    return fileId;
  } catch (error) {
    if (outcomeClassOf(error) === "recorded") await removeIfThere(vfs, made);
    throw error;
  }
}

async function write(vfs: Vfs, made: string, effect: Effect, content: Uint8Array): Promise<string> {
  return closing(await vfs.create(made), async (file) => {
    if (content.length > 0) await file.write(0, content);
    const stat = await file.stat();
    await file.setAttributes(attributesOf(v1.PutRequest.decode(effect.description), stat));
    await file.sync();
    return stat.fileId;
  });
}
