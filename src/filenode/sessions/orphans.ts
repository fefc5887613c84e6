import type { Clock } from "../../runtime/api.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { idKey } from "../ids.js";

/** Selects the handles that may block a call. */
export type InWay = (handle: v1.IHandleRecord) => boolean;

/**
 * A silent client may be stalled or partitioned, and about to reclaim. So its handles yield to other clients only after so many
 * requests without a reclaim, spread over `reclaimPauseMsMax` at least. One would not do: it may be the first after a stall.
 */
const SIGNS_OF_LIFE = 2;

/**
 * The handles that a client left when it lost its connection, and has not asked for since it is back (semantics.md A9). Some it
 * never will: it lost the response to their create, or closed them while it had no connection. The others it reclaims one after
 * the other, and Linux does so while its programs go on. So a handle counts as forgotten only once the client has stopped reclaiming.
 */
export class Orphans {
  private readonly left: Map<string, v1.IHandleRecord>;
  /** Of the latest reclaim, or of the first call that met an orphan or could have. */
  private activeMs: number | null = null;
  private reclaims = 0;
  /** Signs of life since the latest reclaim, and the time of the last. */
  private signs = 0;
  private signMs: number;

  constructor(
    private readonly clock: Clock,
    handles: readonly v1.IHandleRecord[],
  ) {
    this.left = new Map(handles.map((handle) => [idKey(handle.id), handle]));
    this.signMs = clock.monotonicMs();
  }

  /** Runs a reclaim. The client knows this handle, whatever becomes of that. */
  async reclaiming<T>(handleId: Uint8Array | null | undefined, reclaim: () => Promise<T>): Promise<T> {
    this.forget(handleId);
    this.reclaims += 1;
    try {
      return await reclaim();
    } finally {
      this.reclaims -= 1;
      this.activeMs = this.signMs = this.clock.monotonicMs();
      this.signs = 0;
    }
  }

  forget(handleId: Uint8Array | null | undefined): void {
    this.left.delete(idKey(handleId));
  }

  those(inWay: InWay): v1.IHandleRecord[] {
    this.activeMs ??= this.clock.monotonicMs();
    return this.left.size === 0 ? [] : [...this.left.values()].filter(inWay);
  }

  get isReclaiming(): boolean {
    return this.reclaims > 0 || this.clock.monotonicMs() - (this.activeMs ?? 0) < limits.reclaimPauseMsMax;
  }

  /** The client has sent something that is no reclaim. True if that shows it to have forgotten what is left. */
  heard(): boolean {
    const nowMs = this.clock.monotonicMs();
    if (this.reclaims > 0 || nowMs - this.signMs < limits.reclaimPauseMsMax / SIGNS_OF_LIFE) return false;
    this.signMs = nowMs;
    return ++this.signs === SIGNS_OF_LIFE;
  }

  /** The cluster has not taken note: the next sign of life counts again. */
  unheard(): void {
    this.signs = Math.min(this.signs, SIGNS_OF_LIFE - 1);
  }
}
