import { open } from "node:fs/promises";
import { join } from "node:path";
import { digestOf } from "../../filenode/effects/append.js";
import { closing } from "../../runtime/closing.js";
import type { EffectRecord } from "../../state/api.js";
import type { WholeState } from "../../replica/index.js";
import { wholeCommand } from "../../wire/decoded.js";
import { ErrorCode, errorDetail, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";

type Shares = readonly { readonly name: string; readonly path: string }[];

const MESSAGE = "it was in flight when the quorum was lost: check the file";

/**
 * Ends the pending effects whose resolution could destroy something, and leaves their files as they are. A survivor may be
 * behind: what it takes for half done the others may have finished, and have answered writes to that file since.
 */
export async function giveUpDestructive(whole: WholeState, shares: Shares): Promise<WholeState> {
  const { machine, position } = whole;
  const { clusterTimeMs } = machine.cluster();
  let { index } = position;
  const seen = new Set<number>();
  // Looked for anew each time: the end of one lets those begin that waited for it.
  for (;;) {
    const effect = [...machine.effects()].find(({ id }) => !seen.has(id));
    if (effect === undefined) return { ...whole, position: { ...position, index } };
    seen.add(effect.id);
    if (!(await mayDestroy(effect, shares))) continue;
    const finishEffect = {
      effectId: effect.id,
      node: effect.owner,
      nodeIncarnation: effect.ownerIncarnation,
      error: errorDetail(ErrorCode.OUTCOME_UNKNOWN, MESSAGE),
    };
    const { error } = machine.apply(wholeCommand({ finishEffect }), { index: ++index, clusterTimeMs }).result;
    if (error && error.code !== ErrorCode.OUTCOME_UNKNOWN) throw HoldfastError.fromDetail(error);
  }
}

/** The others only add something, or tell by a name of their own on the share whether they are over. */
async function mayDestroy(effect: EffectRecord, shares: Shares): Promise<boolean> {
  switch (effect.kind) {
    case v1.EffectKind.EFFECT_APPEND:
      return otherBytesStand(effect, shares).catch(() => true);
    case v1.EffectKind.EFFECT_DELETE:
    case v1.EffectKind.EFFECT_OVERWRITE:
    case v1.EffectKind.EFFECT_SET_ATTRIBUTES:
    case v1.EffectKind.EFFECT_SUPERSEDE:
    case v1.EffectKind.EFFECT_TRUNCATE:
      return true;
    case v1.EffectKind.EFFECT_LINK:
    case v1.EffectKind.EFFECT_RENAME:
      return effect.replace;
    default:
      return false;
  }
}

/** Whether the place of an append holds something else than its data: that would be taken back. */
async function otherBytesStand(append: EffectRecord, shares: Shares): Promise<boolean> {
  const share = shares.find(({ name }) => name === append.share);
  if (share === undefined) return true;
  return closing(await open(join(share.path, append.path)), async (file) => {
    const { buffer, bytesRead } = await file.read(
      Buffer.alloc(append.length),
      0,
      append.length,
      append.offset,
    );
    return bytesRead > 0 && Buffer.compare(digestOf(buffer.subarray(0, bytesRead)), append.dataDigest) !== 0;
  });
}
