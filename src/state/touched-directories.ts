import type { v1 } from "../wire/index.js";
import { isBelow, parentOf } from "../wire/paths.js";
import { EventKind } from "./events.js";
import type { Store } from "./store.js";

/** Beyond this the older half is forgotten. */
const KEPT_MAX = 2048;

/** A directory, and the session that works in it. */
export interface DirectoryUse {
  readonly share: string;
  readonly path: string;
  readonly sessionId: number;
}

type Change = Pick<v1.IEffectRecord, "share" | "path" | "targetPath" | "sessionId">;

/**
 * The names that clients have changed lately, by an effect or under a delegation. Like `TouchedFiles`, this is no part of the
 * replicated state.
 */
export class TouchedDirectories {
  private readonly changes: (Change & { readonly revision: number })[] = [];
  /** All later revisions are known. */
  private knownAfter = Number.POSITIVE_INFINITY;

  /** Takes the events of each command. */
  note(events: readonly v1.IEvent[], revision: number): void {
    this.knownAfter = Math.min(this.knownAfter, revision - 1);
    for (const { kind, effect, sessionId = 0 } of events) {
      if (kind === EventKind.delegationLost) this.knownAfter = revision;
      if (kind !== EventKind.effectFinished && kind !== EventKind.delegationUsed) continue;
      const { share = "", path = "", targetPath = "" } = effect ?? {};
      this.changes.push({ revision, share, path, targetPath, sessionId });
    }
    if (this.changes.length <= KEPT_MAX) return;
    const forgotten = this.changes.splice(0, this.changes.length - KEPT_MAX / 2);
    this.knownAfter = Math.max(this.knownAfter, forgotten.at(-1)?.revision ?? 0);
  }

  /** See `View.isSoleWriter`. */
  isSoleWriter({ effects, sessions }: Store, use: DirectoryUse, sinceRevision: number): boolean {
    const { share, path } = use;
    const isDelegated = [path, parentOf(path)].some((each) => sessions.delegated.at(share, each).length > 0);
    if (sinceRevision < this.knownAfter || isDelegated) return false;
    const pending = [...effects.atOrAbove(share, path), ...effects.below(share, path)].map(({ r }) => r);
    const ended = this.changes.slice(
      this.changes.findLastIndex(({ revision }) => revision <= sinceRevision) + 1,
    );
    return ![...pending, ...ended].some((change) => interferes(change, use));
  }
}

/** It is another session's change of an entry, or anybody's change of the directory itself or of the way to it. */
function interferes({ share, path, targetPath, sessionId }: Change, use: DirectoryUse): boolean {
  const meets = (name: string) =>
    name === use.path ||
    isBelow(use.path, name) ||
    (sessionId !== use.sessionId && parentOf(name) === use.path);
  return share === use.share && (meets(path ?? "") || (!!targetPath && meets(targetPath)));
}
