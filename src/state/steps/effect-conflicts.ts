import type { Decoded } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { fileOfStream } from "../../wire/paths.js";
import { effectReach, effectsConflict } from "../rules/effect-conflict.js";
import { Access, specificAccess } from "../rules/access.js";
import { overwrites } from "../rules/disposition.js";
import type { EffectRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { earlyEffectIn } from "./early.js";
import { tellOwner } from "./effect-rows.js";

/**
 * The unresolved effect that an open has to wait for. Only its owner can find out what its outcome is, so the name
 * stays closed until then (semantics.md C4).
 */
export function effectBeforeOpen(tx: Tx, command: Decoded<v1.IOpenHandle>): EffectRow | null {
  return askedBack(tx, beforeOpen(tx, command));
}

function beforeOpen(tx: Tx, command: Decoded<v1.IOpenHandle>): EffectRow | null {
  const { effects } = tx.store;
  if (effects.byId.size === 0) return null;
  const share = command.share;
  for (const effect of effects.atOrAbove(share, command.path)) {
    if (effectReach(effect.r.kind).name) return effect;
  }
  const file = fileOfStream(command.path);
  const ofFile = file === null ? undefined : effects.atOrAbove(share, file).find(({ r }) => r.early);
  if (ofFile !== undefined) return ofFile;
  if (command.observed?.directory && (specificAccess(command.desiredAccess) & Access.delete) !== 0) {
    const inside = earlyEffectIn(tx, share, command.path);
    if (inside !== null) return inside;
  }
  const fileId = command.observed?.fileId ?? "";
  if (fileId === "" || !overwrites(command.disposition)) return null;
  for (const effect of effects.ofFile(share, fileId)) if (effectReach(effect.r.kind).data) return effect;
  return null;
}

/** The unresolved effect that another one has to wait for: at, above or below one of its names, or on the same file. */
export function effectBefore(tx: Tx, next: v1.IEffectRecord): EffectRow | null {
  return askedBack(tx, before(tx, next));
}

/** A directory that a node holds is in nobody's way for longer than it takes to give it back: its owner is asked to. */
function askedBack(tx: Tx, effect: EffectRow | null): EffectRow | null {
  if (effect?.r.kind === v1.EffectKind.EFFECT_HOLD) tellOwner(tx, effect);
  return effect;
}

function before(tx: Tx, next: v1.IEffectRecord): EffectRow | null {
  const { effects } = tx.store;
  if (effects.byId.size === 0) return null;
  const kind = next.kind ?? 0;
  const share = next.share ?? "";
  for (const path of namesOf(next)) {
    for (const effect of effects.atOrAbove(share, path)) {
      if (effectsConflict(effect.r.kind, kind)) return effect;
    }
    if (!next.directory) continue;
    for (const effect of effects.below(share, path)) {
      // Elsewhere a change of data has a handle, and that keeps the directories above it in place.
      const isMoved = (next.posix || effect.r.posix) && effectReach(kind).name;
      if (effectReach(effect.r.kind).name || isMoved) return effect;
    }
  }
  if (!next.fileId) return null;
  for (const effect of effects.ofFile(share, next.fileId)) {
    if (effectsConflict(effect.r.kind, kind)) return effect;
  }
  return null;
}

function namesOf(effect: v1.IEffectRecord): string[] {
  return effect.targetPath ? [effect.path ?? "", effect.targetPath] : [effect.path ?? ""];
}

/** For people. */
export function effectText(effect: EffectRow): string {
  return `effect ${effect.r.id} on ${effect.r.share}:${effect.r.path} at ${effect.r.owner}`;
}
