/**
 * change_info4 (RFC 8881, 10.8.1). If it is atomic and begins at the change attribute that the client has, Linux keeps the names and
 * the access that it has cached of the directory. Otherwise it repeats ACCESS and LOOKUP before its next change there.
 *
 * Every change of a name passes the log, and a node has applied the intent of its own change before it responds. So the log tells
 * whether anybody else has changed the directory since the client was shown that attribute.
 */
import { BoundedMap } from "../../runtime/bounded-map.js";
import { limits } from "../../wire/limits.js";
import type { NfsParts } from "./model.js";

const DIRECTORIES_MAX = 256;
const UNSETTLED_MS = limits.clockOffsetMsMax + limits.storageTickMsMax;

export interface ChangeInfo {
  readonly atomic: boolean;
  readonly before: bigint;
  readonly after: bigint;
}

/** What this node had applied at a time of its monotonic clock. */
export interface Moment {
  readonly revision: number;
  readonly ms: number;
}

export function presentMoment(parts: NfsParts): Moment {
  return { revision: parts.revision(), ms: parts.runtime.clock.monotonicMs() };
}

export interface Directory {
  readonly share: string;
  readonly path: string;
  /** The client's session for that share. */
  readonly sessionId: number;
}

interface Shown {
  readonly change: bigint;
  /** It came with a change of this client. */
  readonly isOwn: boolean;
  /** The attribute covers all changes that had ended by then. */
  readonly at: Moment;
  /** The log knows nothing of programs that work directly on the storage, so the client has to ask again at some time. */
  readonly untilMs: number;
}

/** The change attributes of directories that one client was shown last. */
export class ShownDirectories {
  private readonly shown = new BoundedMap<string, Shown>(DIRECTORIES_MAX);

  constructor(private readonly parts: NfsParts) {}

  /**
   * The attribute to show for a stat that began after `at`, and has found `change`. Until a ctime has settled, each stat finds another
   * value, which Linux would take for somebody else's change. So a client is shown that of its own change again.
   */
  async read(directory: Directory, change: bigint, at: Moment): Promise<bigint> {
    if (this.latestOwnChange(directory, at.ms) !== undefined && (await this.parts.catchesUp(UNSETTLED_MS))) {
      const own = this.latestOwnChange(directory, at.ms);
      if (own !== undefined) return own;
    }
    const last = this.shown.get(keyOf(directory));
    // A response that has overtaken this one may be of a later change.
    if (last !== undefined && last.at.ms > at.ms) return change;
    // With the same value the client keeps its cache, which knows nothing of an ACL that was changed further up since.
    const since = last?.change === change ? last.at : at;
    this.remember(directory, { change, isOwn: false, at: since, untilMs: at.ms + limits.nfsAtomicChangesMs });
    return change;
  }

  /** The client's session has just changed the directory. */
  changed(directory: Directory): ChangeInfo {
    const { parts } = this;
    const [last, at] = [this.shown.get(keyOf(directory)), presentMoment(parts)];
    const info = notAtomic(parts);
    const atomic =
      last !== undefined &&
      at.ms < last.untilMs &&
      last.change !== info.after &&
      parts.isSoleWriter(directory, last.at.revision);
    const untilMs = atomic ? last.untilMs : at.ms + limits.nfsAtomicChangesMs;
    this.remember(directory, { change: info.after, isOwn: true, at, untilMs });
    return atomic ? { atomic, before: last.change, after: info.after } : info;
  }

  private latestOwnChange(directory: Directory, nowMs: number): bigint | undefined {
    const last = this.shown.get(keyOf(directory));
    const isRecent = last?.isOwn && nowMs < last.at.ms + UNSETTLED_MS;
    return isRecent && this.parts.isSoleWriter(directory, last.at.revision) ? last.change : undefined;
  }

  private remember(directory: Directory, shown: Shown): void {
    this.shown.renew(keyOf(directory), shown);
  }
}

/** Its value before tells nothing, except that Linux takes a difference for a create. */
export function notAtomic({ node }: NfsParts): ChangeInfo {
  const after = node.changeAttributeNow();
  return { atomic: false, before: after - 1n, after };
}

function keyOf({ share, path }: Directory): string {
  return `${share}/${path}`;
}
