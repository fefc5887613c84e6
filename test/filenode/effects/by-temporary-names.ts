/** Effects, with every create and mkdir made under a temporary name: as those with an ACL are, and all below cluster version 5. */
import * as effects from "../../../src/filenode/effects/index.js";
import { cleanWorkspaces, performInWorkspace } from "../../../src/filenode/effects/in-workspace.js";
import type { Effect, EffectRun } from "../../../src/filenode/effects/outcome.js";
import { KnownWorkspaces } from "../../../src/filenode/effects/workspace.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { v1 } from "../../../src/wire/index.js";

type Way = Pick<typeof effects, "performEffect" | "cleanEffect">;

export function performEffect(
  vfs: Vfs,
  record: v1.IEffectRecord,
  data?: Uint8Array,
  how: EffectRun = "first",
  known = new KnownWorkspaces(),
): Promise<effects.EffectOutcome> {
  if (!creates(record)) return effects.performEffect(vfs, record, data, how, known);
  return performInWorkspace(vfs, new v1.EffectRecord(record) as Effect, data, how, known);
}

export const resolveEffect = (vfs: Vfs, record: v1.IEffectRecord) =>
  performEffect(vfs, record, undefined, "resolve");
export const cleanEffect = cleanWorkspaces;

export function wayOf(inPlace: boolean): Way {
  return inPlace ? effects : { performEffect, cleanEffect };
}

function creates({ kind }: v1.IEffectRecord): boolean {
  return kind === v1.EffectKind.EFFECT_CREATE || kind === v1.EffectKind.EFFECT_MKDIR;
}
