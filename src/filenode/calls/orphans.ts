import type { Clock } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { isBelow } from "../../wire/paths.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { idKey } from "../ids.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";
import { apart, type Call } from "./call.js";

/** How often a call that waits looks whether the handles in its way have been reclaimed. */
const POLL_MS = 50;

/** Tells the handles that may keep a call from going on. */
type InWay = (handle: v1.IHandleRecord) => boolean;

/**
 * A silent client may be stalled or partitioned, and about to reclaim. So its handles yield to other clients only after so many
 * requests without a reclaim, spread over `reclaimPauseMsMax` at least. One would not do: it may be the first after a stall.
 */
const SIGNS_OF_LIFE = 2;
/** Handles that are declared forgotten at a time. */
const AT_ONCE = 32;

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

/** Notes a request that is no reclaim. Once the client has evidently forgotten handles, they no longer keep other clients waiting. */
export function heardFrom(core: NodeCore, session: OwnedSession): void {
  const { orphans } = session;
  if (orphans?.heard()) declareForgotten(core, session, orphans).catch(() => orphans.unheard());
}

async function declareForgotten(core: NodeCore, session: OwnedSession, orphans: Orphans): Promise<void> {
  const declare = async ({ id }: v1.IHandleRecord) => {
    const closeHandle = { fence: session.fence(), handleId: id ?? null, orphan: true, whenWanted: true };
    const { error } = await core.options.coordinator.execute({ closeHandle });
    if (error && error.code !== ErrorCode.NO_CHANGE) orphans.unheard();
  };
  const handles = orphans.those(({ forgotten }) => !forgotten);
  for (let at = 0; at < handles.length && !session.gone; at += AT_ONCE)
    await Promise.all(handles.slice(at, at + AT_ONCE).map(declare));
}

/** What a session that has just replaced another one finds left; null: nothing. */
export async function orphansOf(core: NodeCore, session: v1.ISessionRecord): Promise<Orphans | null> {
  if (!(await core.hasLevel(4))) return null;
  const handlesAwaiting = session.clientGuid ?? null;
  const { handles } = await core.options.coordinator.query({ stale: true, handlesAwaiting });
  const own = (handles ?? []).filter(({ principal }) => principal === session.principal);
  return own.length === 0 ? null : new Orphans(core.options.runtime.clock, own);
}

/**
 * Waits until the client's handles of before that are in a call's way are reclaimed, and closes those that it has forgotten.
 * True: there were some, and what the call has seen of the share is out of date.
 */
export async function closeOrphans(core: NodeCore, call: Call, inWay: InWay): Promise<boolean> {
  const { session } = call;
  const { orphans } = session;
  if (orphans === null || orphans.those(inWay).length === 0) return false;
  while (orphans.isReclaiming && orphans.those(inWay).length > 0) {
    await apart(call, () => sleep(core.options.runtime.scheduler, POLL_MS));
    core.admit(session);
    if (call.cancelled || !session.channels.has(call.channel))
      throw new HoldfastError(ErrorCode.CANCELLED, "cancelled while the client reclaims its handles");
  }
  for (const { id } of orphans.those(inWay)) {
    const closeHandle = { fence: session.fence(), handleId: id ?? null, orphan: true };
    const { error } = await core.options.coordinator.execute({ closeHandle }, call.deadlineMs);
    if (error && error.code !== ErrorCode.NO_CHANGE) throw HoldfastError.fromDetail(error);
    orphans.forget(id);
  }
  return true;
}

const ATTRIBUTES_ONLY =
  access.readAttributes | access.writeAttributes | access.readControl | access.synchronize;

/** An open for attributes passes every handle, and the replay of a create is about to get its own. */
export function inWayOfOpen(request: v1.IOpenRequest, { fileId }: VfsStat): InWay {
  const passes = ((request.desiredAccess ?? 0) & ~ATTRIBUTES_ONLY) === 0;
  const guid = request.createGuid;
  return (handle) =>
    !passes &&
    handle.fileId === fileId &&
    handle.share === request.share &&
    !(guid?.length && sameBytes(handle.createGuid, guid));
}

/** Of a rename or a link: handles of what it replaces, and below the directory that it moves. */
export function inWayOfName({ share, path }: OpenHandle, replaced: string | null): InWay {
  return (handle) => handle.share === share && (handle.path === replaced || isBelow(handle.path ?? "", path));
}

/** Of a lock: handles of the same file that hold locks. */
export function inWayOfLock({ share, record }: OpenHandle): InWay {
  return (handle) => handle.fileId === record.fileId && handle.share === share && !!handle.locks?.length;
}
