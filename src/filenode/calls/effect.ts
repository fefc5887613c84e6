import { createHash } from "node:crypto";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { perform, performEarly } from "../effects/runs.js";
import { effectReply } from "../effects/outcome.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, type Reply, executeToEnd } from "./call.js";

/** What a call wants to do outside the state. */
export interface EffectWish {
  readonly kind: v1.EffectKind;
  readonly handle?: OpenHandle;
  /** From `resolve()`, with the directories open. It needs `seenRevision`. */
  readonly vfs?: Vfs;
  readonly share: string;
  readonly path: string;
  readonly targetPath?: string;
  readonly fileId?: string;
  readonly targetFileId?: string;
  readonly sizeBefore?: number;
  readonly offset?: number;
  readonly length?: number;
  readonly data?: Uint8Array;
  readonly dataDigest?: Uint8Array;
  readonly replace?: boolean;
  /** The response need not wait for the outcome, if the state agrees (semantics.md C7). */
  readonly early?: boolean;
  readonly directory?: boolean;
  readonly description?: Uint8Array;
  readonly attributes?: number;
  /** See `EffectRecord.descriptor`. */
  readonly descriptor?: Uint8Array | null | undefined;
  /** Of a call by path: the client's lease of the directory, which does not end by it. */
  readonly parentKey?: Uint8Array | null;
  /** The paths in the client's letters, where they may stand there in others. */
  readonly asked?: { readonly path?: string; readonly targetPath?: string };
  /** Waited for between announcement and effect. */
  readonly beforePerform?: () => Promise<void>;
  /** What this node had applied before it looked at the names; zero: names do not matter. */
  readonly seenRevision?: number;
}

/**
 * Announces an effect, performs it, records its outcome with the reply, and answers it; a repeat gets the recorded reply
 * (semantics.md C4). `look` makes the wish; it is asked again when names have changed since it looked.
 */
export function effectCall(
  core: NodeCore,
  call: Call,
  look: (seenRevision: number) => Promise<EffectWish>,
): Promise<Reply> {
  return untilNotOvertaken(core, call, async () => effectOnce(core, call, await look(core.revision)));
}

/** Runs a look at the share and the announcement of what was made of it, again as long as another call was quicker. */
export async function untilNotOvertaken(
  core: NodeCore,
  call: Call,
  once: () => Promise<Reply>,
): Promise<Reply> {
  for (let tries = 1; ; tries++) {
    try {
      return await once();
    } catch (error) {
      if (!overtaken(error) || tries >= core.limits.observationTriesMax) throw error;
      // Its outcome is on record: what the next look finds is its own work, and only the state can tell that.
      if (error.code === ErrorCode.NO_CHANGE) call.replay = true;
    }
  }
}

/**
 * True for the state's answer to an observation that a change of names has overtaken, and to an outcome that another node
 * has recorded first: in both cases the same call, asked again, gets what is right now.
 */
export function overtaken(error: unknown): error is HoldfastError {
  return (
    error instanceof HoldfastError &&
    (error.code === ErrorCode.NOT_READY || error.code === ErrorCode.NO_CHANGE)
  );
}

/** Announces, performs and answers one wish. */
export async function effectOnce(core: NodeCore, call: Call, wish: EffectWish): Promise<Reply> {
  const beginEffect: v1.IBeginEffect = {
    fence: call.session.fence(),
    request: call.request,
    channelSequence: call.channelSequence,
    effect: effectRecord(call, wish),
    ...(wish.early && (await core.hasLevel(5)) ? { early: true } : {}),
    ...(wish.asked && (await core.hasLevel(2))
      ? { askedPath: wish.asked.path ?? "", askedTargetPath: wish.asked.targetPath ?? "" }
      : {}),
  };
  const result = await executeToEnd(core, call, { beginEffect }, (answer) => noteHandle(wish, answer));
  const effect = result.effect ?? {};
  if (effect.status === v1.EffectResult.Status.PERFORM && effect.effect) {
    await wish.beforePerform?.();
    const take = (answer: v1.ICommandResult) => noteHandle(wish, answer);
    const performance = { data: wish.data, take, vfs: wish.vfs, acknowledge: () => noteRenamed(wish) };
    const finished = await (wish.early && !result.repeated ? performEarly : perform)(
      core,
      effect.effect,
      call.session,
      performance,
    );
    return storedReply(finished?.effect?.outcome) ?? effectReply(effect.effect);
  }
  return storedReply(effect.outcome) ?? (effect.effect ? effectReply(effect.effect) : { done: {} });
}

function storedReply(outcome: Uint8Array | null | undefined): Reply | null {
  return outcome && outcome.length > 0 ? v1.FileResponse.decode(outcome) : null;
}

// The outcome may have changed what the handle stands for: its path after a rename.
function noteHandle({ handle }: EffectWish, { effect }: v1.ICommandResult): void {
  const record = effect?.handle;
  if (!record || !handle || record.volatileId !== handle.record.volatileId) return;
  // A repeat is answered with what was once so.
  if ((record.changedRevision ?? 0) >= (handle.record.changedRevision ?? 0)) handle.record = record;
}

function noteRenamed({ handle, targetPath }: EffectWish): void {
  if (handle && targetPath) handle.record = { ...handle.record, path: targetPath };
}

function effectRecord(call: Call, wish: EffectWish): v1.IEffectRecord {
  return {
    kind: wish.kind,
    sessionId: call.session.id,
    handleId: wish.handle?.record.id ?? null,
    share: wish.share,
    path: wish.path,
    targetPath: wish.targetPath ?? "",
    fileId: wish.fileId ?? "",
    targetFileId: wish.targetFileId ?? "",
    sizeBefore: wish.sizeBefore ?? 0,
    offset: wish.offset ?? 0,
    length: wish.length ?? 0,
    dataDigest: wish.dataDigest ?? null,
    replace: wish.replace ?? false,
    directory: wish.directory ?? false,
    description: wish.description ?? null,
    attributes: wish.attributes ?? null,
    descriptor: wish.descriptor ?? null,
    parentKey: wish.parentKey ?? null,
    begunRevision: wish.seenRevision ?? 0,
    requestDigest: requestDigest(wish),
  };
}

/** Of what the client asked, not of what the node saw: a repeat may find another world and must still be the same call. */
function requestDigest(wish: EffectWish): Uint8Array {
  const hash = createHash("sha256");
  const part = (value: string | Uint8Array) => hash.update(`${value.length}:`).update(value);
  part(String(wish.kind));
  part(wish.handle?.key ?? "");
  if (wish.handle === undefined) part(wish.path);
  part(wish.share);
  part(wish.targetPath ?? "");
  part(String(wish.kind === v1.EffectKind.EFFECT_TRUNCATE ? wish.length : 0));
  part(wish.dataDigest ?? "");
  part(`${wish.replace ?? false}`);
  part(wish.description ?? "");
  return hash.digest().subarray(0, 16);
}
