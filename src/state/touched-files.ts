import { v1 } from "../wire/index.js";
import { fileOfStream } from "../wire/paths.js";
import { sameBytes } from "../wire/same-bytes.js";
import { EventKind } from "./events.js";
import { idOf } from "./ids.js";
import type { Store } from "./store.js";

/** Beyond this the older half is forgotten. */
const KEPT_MAX = 2048;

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
  private readonly touches: Touch[] = [];
  /** All later revisions are known. */
  private knownAfter = Number.POSITIVE_INFINITY;

  /** Takes the events of each command. */
  note(events: readonly v1.IEvent[], revision: number): void {
    this.knownAfter = Math.min(this.knownAfter, revision - 1);
    for (const { kind, handle, effect } of events) {
      const closed = CLOSES.has(kind ?? "") ? handle : null;
      const file = closed ?? (effect && changesFile(effect) ? effect : null);
      // A stream shares the attributes of its file, whose id it does not tell.
      if (kind === EventKind.delegationLost || (file && !closed && fileOfStream(file.path ?? "") !== null))
        this.knownAfter = revision;
      else if (file) this.touches.push({ revision, fileId: file.fileId ?? "", handleId: closed?.id ?? null });
    }
    if (this.touches.length <= KEPT_MAX) return;
    const forgotten = this.touches.splice(0, this.touches.length - KEPT_MAX / 2);
    this.knownAfter = Math.max(this.knownAfter, forgotten.at(-1)?.revision ?? 0);
  }

  /** See `View.isUntouched`. */
  isUntouched({ handles, effects }: Store, handle: v1.IHandleRecord, sinceRevision: number): boolean {
    const [share, fileId, id] = [handle.share ?? "", handle.fileId ?? "", idOf(handle.id)];
    if (sinceRevision < this.knownAfter || handle.directory || fileOfStream(handle.path ?? "") !== null)
      return false;
    if (handles.ofFile(share, fileId).some((other) => other.id !== id)) return false;
    if (effects.ofFile(share, fileId).some(({ r }) => changesFile(r))) return false;
    for (let i = this.touches.length - 1; i >= 0; i--) {
      const touch = this.touches[i] as Touch;
      if (touch.revision <= sinceRevision) break;
      if (touch.fileId === fileId && !sameBytes(touch.handleId, handle.id)) return false;
    }
    return true;
  }
}

function changesFile({ kind }: v1.IEffectRecord): boolean {
  return kind !== v1.EffectKind.EFFECT_CREATE && kind !== v1.EffectKind.EFFECT_RENAME;
}
