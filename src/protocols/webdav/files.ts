import type { Check } from "../../filenode/api.js";
import { Trail } from "../../runtime/audit.js";
import { sleep } from "../../runtime/wait.js";
import type { Runtime } from "../../runtime/api.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { CallOptions, Cancellation } from "../caller.js";
import {
  DavError,
  givenUp,
  isDenied,
  NoResponse,
  NOTHING_THERE,
  isTransient,
  Unavailable,
} from "./errors.js";
import { childOf, isAscii, nameOf, parentOf, type Place } from "./places.js";
import type { Client, DavSession, Sessions } from "./sessions.js";

/** What stands at a place. */
export type Info = v1.IFileInfo;

/** How long a request waits for a response. */
export const RETRY_TIMEOUT_MS = 10_000;
export const PAUSE_MS = 50;
export const NO_PROGRESS = "the request has made no progress";

export const EVERYBODY = { read: true, write: true, delete: true };
const ACCESS = {
  read: access.readData,
  write: access.readData | access.writeData,
  attributes: access.writeAttributes,
} as const;

/** A place as it is spelled on the storage, and what stands there; null: nothing. */
export interface Found {
  readonly place: Place;
  readonly info: Info | null;
}

/** A file that was opened for one request. */
export interface OpenFile {
  readonly info: Info;
  /** Where it is open, and as what. */
  readonly session: DavSession;
  readonly handle: v1.IHandleId | null;
  /** What it is like now. */
  stat(): Promise<Info>;
  read(offset: number, length: number): Promise<Uint8Array>;
  write(offset: number, data: Uint8Array): Promise<void>;
  setModified(ms: number): Promise<void>;
  close(): Promise<void>;
}

/** What one request does at the file node, in the name of its user. What will pass by itself is waited for. */
export class Files {
  /** Since when nothing has been answered; null: something has. */
  private waitingMs: number | null = null;
  private mustStay = false;
  private isGivenUp = false;
  private readonly changes = new Set<Cancellation & { cancelled: boolean }>();
  /** One of its changes has no outcome, and may still happen. */
  isInDoubt = false;
  /** Present if there is an audit log. */
  readonly trail: Trail | undefined;

  constructor(
    private readonly sessions: Sessions,
    readonly client: Client,
    private readonly runtime: Runtime,
    /** True once the request must not get another session. */
    private readonly isAbandoned: () => boolean = () => false,
    /** True while this node takes no new sessions and forwards requests to another. */
    private readonly isForwarding: () => boolean = () => false,
  ) {
    this.trail = runtime.audit && new Trail();
  }

  /** No other node can serve this request, so it gets a session even at a cordoned one. */
  stayHere(): void {
    this.mustStay = true;
  }

  /** The request begins no further change, and those that wait are cancelled. False: one is in flight, and may still happen. */
  giveUp(): boolean {
    this.isGivenUp = true;
    for (const change of this.changes) {
      change.cancelled = true;
      change.onCancel?.();
    }
    return this.changes.size === 0;
  }

  /** Runs what other clients would notice, unless the request was given up. */
  async changing<T>(run: (cancellation: Cancellation) => Promise<T>): Promise<T> {
    if (this.isGivenUp) throw new Unavailable(NO_PROGRESS);
    const cancellation = { cancelled: false, onCancel: null };
    this.changes.add(cancellation);
    try {
      return await run(cancellation);
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      if (cancellation.cancelled && error.code === ErrorCode.CANCELLED) throw new Unavailable(NO_PROGRESS);
      this.isInDoubt ||= isTransient(error.code) && error.code !== ErrorCode.FILE_NOT_AVAILABLE;
      throw error;
    } finally {
      this.changes.delete(cancellation);
    }
  }

  /** Null: nothing is there. */
  async stat({ share, path }: Place): Promise<Info | null> {
    try {
      return (await this.read({ stat: { share, path } })).stat?.info ?? null;
    } catch (error) {
      if (error instanceof HoldfastError && NOTHING_THERE.has(error.code)) return null;
      throw error;
    }
  }

  /** For what WebDAV keeps beside a file. True on a share without ACLs. */
  async aclGrants({ share, path }: Place, needsAccess: number): Promise<boolean> {
    try {
      await this.read({ stat: { share, path, needsAccess } });
      return true;
    } catch (error) {
      if (
        error instanceof HoldfastError &&
        (error.code === ErrorCode.ACCESS_DENIED || NOTHING_THERE.has(error.code))
      )
        return false;
      throw error;
    }
  }

  /** Throws the error that permissions or attributes would give the calls for this. */
  check(check: Check): Promise<void> {
    return this.repeated(({ channel }) => channel.check(check, this.trail));
  }

  /** A stat with the security descriptor, and the mode if there is one. Null: the user may not read those. */
  async permissions({ share, path }: Place): Promise<v1.IStatReply | null> {
    try {
      return (await this.read({ stat: { share, path, descriptor: true } })).stat ?? null;
    } catch (error) {
      if (isDenied(error)) return null;
      throw error;
    }
  }

  /** Throws 409 where the directory that a new name goes into is not there. */
  async checkParent(place: Place): Promise<void> {
    const parent = await this.stat(parentOf(place));
    if (!parent?.directory) throw new DavError(409, "the parent directory does not exist");
  }

  /**
   * What a client means by a path. Each component is the entry of that very name, or else the one in the other Unicode form:
   * Finder decomposes accents, most others compose them. Where nothing stands, the place is in the directory that exists.
   */
  async find(place: Place): Promise<Found> {
    if (isAscii(place.path)) return { place, info: await this.stat(place) };
    const info = await this.statIfValid(place);
    if (info !== null) return { place, info };
    const parent = await this.find(parentOf(place));
    const name = nameOf(place);
    const forms = parent.info?.directory ? [name, name.normalize("NFC"), name.normalize("NFD")] : [];
    for (const form of new Set(forms)) {
      const other = childOf(parent.place, form);
      const there = other.path === place.path ? null : await this.statIfValid(other);
      if (there !== null) return { place: other, info: there };
    }
    return { place: childOf(parent.place, name), info: null };
  }

  /** A name may fit the length limit in one Unicode form only. */
  private statIfValid(place: Place): Promise<Info | null> {
    return this.stat(place).catch((error: unknown) => {
      if (error instanceof HoldfastError && error.code === ErrorCode.OBJECT_NAME_INVALID) return null;
      throw error;
    });
  }

  /** What is in a directory, page by page, in the order of names. */
  async *list({ share, path }: Place): AsyncGenerator<readonly Info[]> {
    const page = (after: string, listing: number) =>
      this.read({ list: { share, path, after, listing, limit: limits.pageMax } });
    for (let next = page("", 1); ; ) {
      const { list } = await next;
      if (!list?.more) return yield list?.entries ?? [];
      // On its way while the caller works on this one. A caller that stops early does not hear of its end.
      next = page(list.after ?? "", list.listing ?? 0);
      next.catch(() => undefined);
      yield list.entries ?? [];
    }
  }

  async space(share: string, path = ""): Promise<v1.ISpaceReply> {
    return (await this.read({ space: { share, path } })).space ?? {};
  }

  /** Opens a file as most programs do, so that others may go on with it. */
  async open(place: Place, what: keyof typeof ACCESS): Promise<OpenFile> {
    const disposition = v1.Disposition.OPEN;
    const open = { ...place, desiredAccess: ACCESS[what], shareMode: EVERYBODY, disposition };
    if (what !== "read") {
      const session = await this.session();
      return this.opened(session, (await this.change({ open }, session)).open);
    }
    // Nothing of it is on record, unless another client has to be asked.
    return this.repeated(async (session) =>
      this.opened(
        session,
        (await session.caller.call({ open: { ...open, inPassing: true } }, { trail: this.trail })).open,
      ),
    );
  }

  /** Runs a call that may be repeated, in the session that has its handle or its staged content. */
  call(body: v1.IFileRequest, session: DavSession): Promise<v1.IFileResponse> {
    return this.whenAvailable(() => session.caller.call(body));
  }

  /** Runs a call that must happen once; `at`: in the session that has the handle. */
  async change(body: v1.IFileRequest, at?: DavSession, options: CallOptions = {}): Promise<v1.IFileResponse> {
    const session = at ?? (await this.session());
    const send = (cancellation?: Cancellation) =>
      session.caller.call(body, { once: true, trail: this.trail, cancellation, ...options });
    try {
      // A request that was given up still closes what it has opened.
      return await this.whenAvailable(() => (body.close ? send() : this.changing(send)));
    } catch (thrown) {
      if (thrown instanceof NoResponse) throw thrown;
      const error = HoldfastError.from(thrown);
      // Whatever else passes leaves open what became of the call.
      throw isTransient(error.code) ? givenUp(error) : error;
    }
  }

  /** Waits a little for what will pass; throws Unavailable when the request has waited long enough. */
  async pause(why: Error): Promise<void> {
    const { clock, scheduler } = this.runtime;
    this.waitingMs ??= clock.monotonicMs();
    if (clock.monotonicMs() >= this.waitingMs + RETRY_TIMEOUT_MS) throw new Unavailable(why.message);
    await sleep(scheduler, PAUSE_MS);
  }

  /** The session for new work of this user. */
  async session(): Promise<DavSession> {
    for (;;) {
      try {
        const session = await this.sessions.of(this.client, this.mustStay);
        if (this.isAbandoned()) throw new Unavailable("the node has lost its sessions");
        session.usedMs = this.runtime.clock.monotonicMs();
        return session;
      } catch (thrown) {
        // No wait would help, and its repeat is forwarded.
        if (this.isForwarding() && isTransient(HoldfastError.from(thrown).code))
          throw new NoResponse("this node accepts no new sessions");
        await this.waitIfTransient(thrown);
      }
    }
  }

  private read(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    return this.repeated((session) => session.caller.call(body, { trail: this.trail }));
  }

  /** What changes nothing may be asked as often as it takes, in whatever session. */
  private async repeated<T>(ask: (session: DavSession) => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const response = await ask(await this.session());
        this.waitingMs = null;
        return response;
      } catch (thrown) {
        await this.waitIfTransient(thrown);
      }
    }
  }

  /** While a lock is taken over its file is closed for a moment, also to those who read it in passing. Nothing is done then. */
  private async whenAvailable<T>(ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const response = await ask();
        this.waitingMs = null;
        return response;
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code !== ErrorCode.FILE_NOT_AVAILABLE) throw error;
        await this.pause(error);
      }
    }
  }

  private async waitIfTransient(thrown: unknown): Promise<void> {
    const error = HoldfastError.from(thrown);
    if (thrown instanceof NoResponse || !isTransient(error.code)) throw thrown;
    await this.pause(error);
  }

  private opened(session: DavSession, reply: v1.IOpenReply | null | undefined): OpenFile {
    const handle = reply?.handle ?? null;
    const info = reply?.info ?? {};
    const call = (body: v1.IFileRequest) => this.call(body, session);
    return {
      info,
      session,
      handle,
      stat: async () => (await call({ stat: { handle } })).stat?.info ?? {},
      read: async (offset, length) =>
        (await call({ read: { handle, offset, length } })).read?.data ?? new Uint8Array(0),
      write: async (offset, data) => {
        const send = (cancellation: Cancellation) =>
          session.caller.call({ write: { handle, offset, data } }, { cancellation });
        await this.whenAvailable(() => this.changing(send));
      },
      setModified: async (ms) => {
        const time = ms < 0 ? { basic: { modified: { beforeEpochMs: -ms } } } : { modifiedMs: ms };
        await this.change({ setInfo: { handle, ...time } }, session);
      },
      close: async () => void (await session.caller.call({ close: { handle } }, { once: true })),
    };
  }
}
