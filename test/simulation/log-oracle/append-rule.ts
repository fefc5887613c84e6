import { supports } from "../../../src/state/versions.js";
import { v1 } from "../../../src/wire/index.js";
import { meet } from "./lock-rule.js";
import { type Entry, type Finish, key, type Rule, violated } from "./rule.js";

/** No other handle has a mandatory lock on the range of an append that is in flight (semantics.md F10). */
export class AppendRule implements Rule {
  /** The first entry under a cluster version that has this rule. */
  private since = Number.POSITIVE_INFINITY;

  begin(entry: Entry): Finish | null {
    if (!supports(entry.view.cluster(), "locksOrderEffects")) return null;
    this.since = Math.min(this.since, entry.index);
    return () => {
      for (const effect of entry.view.effects()) {
        const { kind, share, fileId, offset, length } = effect;
        if (kind !== v1.EffectKind.EFFECT_APPEND || length === 0 || effect.begunRevision < this.since)
          continue;
        for (const { id, locks, openSequence } of entry.view.handlesOfFile(share, fileId)) {
          if (key(id) === key(effect.handleId) || (effect.posix && openSequence)) continue;
          if (locks.some((lock) => meet(lock, { offset, length })))
            violated("append into a lock", entry, `${share}:${effect.path} ${offset}+${length} is locked`);
        }
      }
    };
  }
}
