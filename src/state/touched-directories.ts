import type { v1 } from "../wire/index.js";
import { isBelow, parentOf } from "../wire/paths.js";
import { EventKind } from "./events.js";
import { RecentChanges } from "./recent-changes.js";
import type { Store } from "./store.js";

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
  private readonly changes = new RecentChanges<Change & { readonly revision: number }>();

  /** Takes the events of each command. */
  note(events: readonly v1.IEvent[], revision: number): void {
    this.changes.begin(revision);
    for (const { kind, effect, sessionId = 0 } of events) {
      if (kind === EventKind.delegationLost) this.changes.forgetThrough(revision);
      if (kind !== EventKind.effectFinished && kind !== EventKind.delegationUsed) continue;
      const { share = "", path = "", targetPath = "" } = effect ?? {};
      this.changes.add({ revision, share, path, targetPath, sessionId });
    }
  }

  /** See `View.isSoleWriter`. */
  isSoleWriter({ effects, sessions }: Store, use: DirectoryUse, sinceRevision: number): boolean {
    const { share, path } = use;
    const isDelegated = [path, parentOf(path)].some((each) => sessions.delegated.at(share, each).length > 0);
    const ended = this.changes.after(sinceRevision);
    if (ended === null || isDelegated) return false;
    const pending = [...effects.atOrAbove(share, path), ...effects.below(share, path)].map(({ r }) => r);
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
