import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { ClusterView } from "./cluster-view.js";
import { etagOf } from "./conditions.js";
import { NoResponse } from "./errors.js";
import { Files } from "./files.js";
import { type Lock, type LockNote, lockBlob, lockOf, locksAt, noteOf } from "./locks.js";
import type { Place } from "./places.js";
import type { LapsedLock, PropertyStore } from "./property-store.js";
import { CLIENT_NAME, type DavSession, type Sessions } from "./sessions.js";

const LOOK_EVERY_MS = 10_000;
/** Clients refresh late now and then. */
const GRACE_MS = 60_000;
/** A lock that has run out is given back to its client for so long, if its file is unchanged. */
const GIVE_BACK_MS = 24 * 3_600_000;
/** A session without locks or open files is ended when its user has been quiet for so long. */
const IDLE_MS = 5 * 60_000;

/** Sees to the locks that live in sessions of this node: takes up those of dead nodes, and ends those that ran out. */
export class LockKeeper {
  /** By handle; on the monotonic clock. A lock that came from another node starts over: never sooner than was promised. */
  private readonly deadlines = new Map<string, number>();
  private endLooks = (): void => {};
  private endArrivals = (): void => {};
  private stopped = false;

  constructor(
    private readonly runtime: Runtime,
    private readonly view: ClusterView,
    private readonly sessions: Sessions,
    private readonly properties: PropertyStore,
  ) {}

  begin(): void {
    this.endArrivals = this.view.onArrival((id) => void this.takeUp(id));
    for (const { id } of this.view.ownSessions()) void this.takeUp(id ?? 0);
    this.endLooks = every(this.runtime.scheduler, LOOK_EVERY_MS, () => this.look());
  }

  stop(): void {
    this.stopped = true;
    this.endArrivals();
    this.endLooks();
  }

  /** The lock goes on for so long from now. */
  refresh(lock: Lock, seconds: number): void {
    this.deadlines.set(keyOf(lock), this.runtime.clock.monotonicMs() + seconds * 1000);
  }

  secondsLeft(lock: Lock): number {
    const deadline = this.deadlines.get(keyOf(lock));
    if (deadline === undefined) return lock.seconds;
    return Math.max(1, Math.ceil((deadline - this.runtime.clock.monotonicMs()) / 1000));
  }

  /** Takes a lock: in the user's session here, or `at`. Answers whether its file had to be made for it. */
  async take(
    files: Files,
    place: Place,
    note: LockNote,
    what: "file" | "folder" | "new",
    at?: DavSession,
  ): Promise<boolean> {
    const session = at ?? (await files.session());
    const open: v1.IOpenRequest = {
      ...place,
      desiredAccess: access.readData | access.writeData,
      // Two shared locks go together, so a shared one lets others write. Between users of WebDAV the adapter sees to that.
      shareMode: { read: true, write: !note.exclusive },
      disposition: what === "new" ? v1.Disposition.CREATE : v1.Disposition.OPEN,
      wantDirectory: what === "folder",
      wantFile: what !== "folder",
      kind: v1.HandleKind.PERSISTENT,
      timeoutMs: limits.handleTimeoutMsMax,
      putsOnly: true,
      createGuid: this.runtime.random.bytes(limits.guidBytes),
      blob: lockBlob(note),
    };
    const { open: reply } = await files.change({ open }, session);
    return reply?.createAction === v1.CreateAction.CREATED;
  }

  /** The session that holds a lock, once it is here. */
  async sessionOf(lock: Lock, files: Files): Promise<DavSession> {
    for (;;) {
      const session = this.sessions.at(lock.handle.sessionId ?? 0);
      if (session !== undefined) {
        this.sessions.useFor(session, files.client);
        return session;
      }
      await files.pause(new NoResponse("the lock is being taken over"));
    }
  }

  /** The same with the lock's handle: a takeover that was waited for has given it another number. */
  async holderOf(lock: Lock, files: Files): Promise<{ session: DavSession; handle: v1.IHandleId }> {
    const session = await this.sessionOf(lock, files);
    const present = locksAt(this.view, lock.place).find(({ token }) => token === lock.token) ?? lock;
    const { id, volatileId } = present.handle;
    return { session, handle: { persistent: id ?? null, volatile: volatileId ?? 0 } };
  }

  /** Answers the session that had it. */
  async release(lock: Lock, files: Files): Promise<DavSession> {
    const { session, handle } = await this.holderOf(lock, files);
    await files.change({ close: { handle } }, session);
    this.deadlines.delete(keyOf(lock));
    return session;
  }

  /** Gives a lock that has run out back to its client; false when its file has changed, or another client has it. */
  async giveBack(files: Files, place: Place, token: string, principal: string): Promise<boolean> {
    const info = await files.stat(place);
    if (info === null || info.directory) return false;
    const kept = await this.properties.read(place, false);
    const lapsed = kept.lapsed;
    if (lapsed?.token !== token || lapsed.principal !== principal || lapsed.etag !== etagOf(info))
      return false;
    if (this.runtime.clock.wallMs() - lapsed.wallMs > GIVE_BACK_MS) return false;
    await this.take(files, place, noteOf(lapsed), "file");
    await this.properties.write(place, false, { ...kept, lapsed: undefined });
    return true;
  }

  // Until its handles are taken up, they keep readers off too.
  private async takeUp(id: number): Promise<void> {
    const session = this.view.session(id);
    if (this.stopped || session?.owner !== this.view.node || !session.clientName?.startsWith(CLIENT_NAME))
      return;
    const locks = [...this.view.handlesOfSession(id)].filter((handle) => lockOf(this.view, handle) !== null);
    if (locks.length === 0 || this.sessions.at(id) !== undefined) return;
    try {
      await this.sessions.takeUp(session, locks);
    } catch (error) {
      this.runtime.log.info({ session: id, error: String(error) }, "WebDAV locks cannot be resumed yet");
      this.runtime.scheduler.after(TRY_AGAIN_MS, () => void this.takeUp(id));
    }
  }

  private async look(): Promise<void> {
    const nowMs = this.runtime.clock.monotonicMs();
    const there = new Set<string>();
    for (const session of [...this.sessions.all()]) {
      const handles = [...this.view.handlesOfSession(session.id)].filter(isOpen);
      if (handles.length === 0 && nowMs - session.usedMs > IDLE_MS) await this.sessions.end(session);
      for (const lock of handles.flatMap((handle) => lockOf(this.view, handle) ?? [])) {
        const key = keyOf(lock);
        const deadline = this.deadlines.get(key) ?? nowMs + lock.seconds * 1000;
        this.deadlines.set(key, deadline);
        there.add(key);
        if (nowMs > deadline + GRACE_MS) await this.lapse(lock).catch(() => undefined);
      }
    }
    for (const key of this.deadlines.keys()) if (!there.has(key)) this.deadlines.delete(key);
  }

  private async lapse(lock: Lock): Promise<void> {
    const files = new Files(this.sessions, { principal: lock.principal, address: "" }, this.runtime);
    // The node does not know a domain user's groups, so an ACL may deny this. The lock has to end all the same.
    const info = await files.stat(lock.place).catch((error: unknown) => {
      if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return null;
      throw error;
    });
    if (info !== null && !info.directory) {
      const { principal } = lock;
      const wallMs = this.runtime.clock.wallMs();
      const lapsed: LapsedLock = { ...noteOf(lock), principal, etag: etagOf(info), wallMs };
      const kept = await this.properties.read(lock.place, false);
      await this.properties.write(lock.place, false, { ...kept, lapsed });
    }
    await this.release(lock, files);
  }
}

const TRY_AGAIN_MS = 100;

function isOpen(handle: v1.IHandleRecord): boolean {
  return handle.state === v1.HandleState.HANDLE_OPEN || handle.state === v1.HandleState.HANDLE_PENDING;
}

function keyOf(lock: Lock): string {
  return Buffer.from(lock.handle.id ?? []).toString("hex");
}
