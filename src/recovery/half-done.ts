import { open, realpath } from "node:fs/promises";
import { join } from "node:path";
import { digestOf } from "../filenode/effects/append.js";
import { closing } from "../runtime/closing.js";
import type { EffectRecord } from "../state/api.js";
import type { WholeState } from "../replica/index.js";
import { wholeCommand } from "../wire/decoded.js";
import { ErrorCode, errorDetail, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";

type Shares = readonly { readonly name: string; readonly path: string }[];

const MESSAGE = "it was in flight when the quorum was lost: check the file";

/**
 * Abandons the pending file system operations whose recovery could destroy data, and leaves their files as they are. A
 * survivor may lag: the others may have completed such an operation, and acknowledged later writes to the file.
 */
export async function abandonDestructive(whole: WholeState, shares: Shares): Promise<WholeState> {
  const { machine, position } = whole;
  const { clusterTimeMs } = machine.cluster();
  let { index } = position;
  const seen = new Set<number>();
  // Searched again each time: ending one operation starts those that waited for it.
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

/** The other kinds only add data, or show by a temporary name on the share whether they have completed. */
async function mayDestroy(effect: EffectRecord, shares: Shares): Promise<boolean> {
  switch (effect.kind) {
    case v1.EffectKind.EFFECT_APPEND:
      return holdsOtherData(effect, shares).catch(() => true);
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

/** Whether an append's range holds other data than its own, which recovery would truncate. */
async function holdsOtherData(append: EffectRecord, shares: Shares): Promise<boolean> {
  const share = shares.find(({ name }) => name === append.share);
  if (share === undefined) return true;
  const path = join(await realpath(share.path), append.path);
  // A client's symbolic link has taken the name.
  if ((await realpath(path)) !== path) return true;
  return closing(await open(path), async (file) => {
    const { buffer, bytesRead } = await file.read(
      Buffer.alloc(append.length),
      0,
      append.length,
      append.offset,
    );
    return bytesRead > 0 && Buffer.compare(digestOf(buffer.subarray(0, bytesRead)), append.dataDigest) !== 0;
  });
}
