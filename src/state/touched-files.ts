import { v1 } from "../wire/index.js";
import { fileOfStream } from "../wire/paths.js";
import { sameBytes } from "../wire/same-bytes.js";
import { EventKind } from "./events.js";
import { idOf } from "./ids.js";
import { RecentChanges } from "./recent-changes.js";
import type { Store } from "./store.js";

const CLOSES: ReadonlySet<string> = new Set([
  EventKind.handleClosed,
  EventKind.handleExpired,
  EventKind.handleForcedClosed,
]);

interface Touch {
  readonly revision: number;
  readonly fileId: string;
  /** Of a close. */
  readonly handleId: Uint8Array | null;
}

/**
 * The files that clients may have changed lately. They do so through a handle, which is open or has been closed since, or by an
 * effect. This is no part of the replicated state: a member knows only what it has applied itself, and no command reads it.
 */
export class TouchedFiles {
  private readonly touches = new RecentChanges<Touch>();

  /** Takes the events of each command. */
  note(events: readonly v1.IEvent[], revision: number): void {
    this.touches.begin(revision);
    for (const { kind, handle, effect } of events) {
      const closed = CLOSES.has(kind ?? "") ? handle : null;
      const file = closed ?? (effect && changesFile(effect) ? effect : null);
      // A stream shares the attributes of its file, whose id it does not tell.
      if (kind === EventKind.delegationLost || (file && !closed && fileOfStream(file.path ?? "") !== null))
        this.touches.forgetThrough(revision);
      else if (file) this.touches.add({ revision, fileId: file.fileId ?? "", handleId: closed?.id ?? null });
    }
  }

  /** See `View.isUntouched`. */
  isUntouched({ handles, effects }: Store, handle: v1.IHandleRecord, sinceRevision: number): boolean {
    const [share, fileId, id] = [handle.share ?? "", handle.fileId ?? "", idOf(handle.id)];
    const touches = this.touches.after(sinceRevision);
    if (touches === null || handle.directory || fileOfStream(handle.path ?? "") !== null) return false;
    if (handles.ofFile(share, fileId).some((other) => other.id !== id)) return false;
    if (effects.ofFile(share, fileId).some(({ r }) => changesFile(r))) return false;
    return touches.every((touch) => touch.fileId !== fileId || sameBytes(touch.handleId, handle.id));
  }
}

function changesFile({ kind }: v1.IEffectRecord): boolean {
  return kind !== v1.EffectKind.EFFECT_CREATE && kind !== v1.EffectKind.EFFECT_RENAME;
}
