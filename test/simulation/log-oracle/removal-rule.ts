import { access } from "../../../src/wire/access.js";
import { v1 } from "../../../src/wire/index.js";
import { type Entry, type Finish, OPEN, type Rule, violated } from "./rule.js";

const { EFFECT_DELETE, EFFECT_RENAME } = v1.EffectKind;
/** Without any of these rights a share mode does not count. */
const SHARED_RIGHTS = access.readData | access.writeData | access.appendData | access.execute | access.delete;

/**
 * A POSIX session takes a name only from under POSIX handles and those that share deletion. Their file is kept for them, and is
 * deleted once the last has gone (semantics.md P7).
 */
export class RemovalRule implements Rule {
  private readonly kept = new Set<{ readonly share: string; readonly path: string }>();

  begin(entry: Entry): Finish {
    const { finishEffect } = entry.command;
    const finished = finishEffect?.keptAt ? [...entry.view.effects()] : [];
    const share = finished.find(({ id }) => id === finishEffect?.effectId)?.share;
    return ({ result, events }) => {
      if (share !== undefined && !result.error) this.kept.add({ share, path: finishEffect?.keptAt ?? "" });
      for (const response of [result, ...events.map(({ pendingDone }) => pendingDone?.result)]) {
        const { status, effect } = response?.effect ?? {};
        if (status === v1.EffectResult.Status.PERFORM && effect?.posix && !response?.repeated)
          announced(entry, effect);
      }
      for (const file of this.kept) {
        if (openAt(entry, file.share, file.path).length > 0) continue;
        this.kept.delete(file);
        if (![...entry.view.effects()].some(({ kind, path }) => kind === EFFECT_DELETE && path === file.path))
          violated("removed files", entry, `${file.share}:${file.path} has no handle, and is not deleted`);
      }
    };
  }
}

function announced(entry: Entry, { kind, share, path, targetPath, keepsOpen }: v1.IEffectRecord): void {
  if (kind !== EFFECT_DELETE && kind !== EFFECT_RENAME) return;
  const lost = (kind === EFFECT_DELETE ? path : targetPath) ?? "";
  for (const { sessionId, shareMode, grantedAccess } of openAt(entry, share ?? "", lost)) {
    const sharesDeletion = shareMode?.delete || ((grantedAccess ?? 0) & SHARED_RIGHTS) === 0;
    if (!keepsOpen || !(sharesDeletion || entry.view.session(sessionId ?? 0)?.posix))
      violated(
        "removed files",
        entry,
        `${share}:${lost} is taken from under a handle of session ${sessionId}`,
      );
  }
}

function openAt({ view }: Entry, share: string, path: string): v1.IHandleRecord[] {
  return [...view.handlesOfFile(share, path)].filter(
    (handle) => handle.state === OPEN && handle.path === path,
  );
}
