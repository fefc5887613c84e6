import { sleep } from "../../runtime/wait.js";
import type { Runtime } from "../../runtime/api.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { CallOptions } from "../caller.js";
import { DavError, NoAnswer, NOTHING_THERE, PASSING } from "./errors.js";
import { parentOf, type Place } from "./places.js";
import type { Client, DavSession, Sessions } from "./sessions.js";

/** What stands at a place. */
export type Info = v1.IFileInfo;

/** How long a request waits for an answer; then its connection is closed. */
const PATIENCE_MS = 10_000;
const PAUSE_MS = 50;

const EVERYBODY = { read: true, write: true, delete: true };
const ACCESS = {
  read: access.readData,
  write: access.readData | access.writeData,
  attributes: access.writeAttributes,
} as const;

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

  constructor(
    private readonly sessions: Sessions,
    private readonly client: Client,
    private readonly runtime: Runtime,
  ) {}

  /** The names of all shares. */
  async shares(): Promise<readonly string[]> {
    return (await this.session()).shares;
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

  /** Throws 409 where the folder that a new name goes into is not there. */
  async checkParent(place: Place): Promise<void> {
    const parent = await this.stat(parentOf(place));
    if (!parent?.directory) throw new DavError(409, "the folder for it is not there");
  }

  /**
   * What a client means by a name: it itself, or else what stands there in the other way to write its letters. Finder sends
   * accents apart from their letters.
   */
  async find(place: Place): Promise<{ readonly place: Place; readonly info: Info | null }> {
    const info = await this.stat(place);
    if (info !== null || ASCII.test(place.path)) return { place, info };
    for (const form of ["NFC", "NFD"] as const) {
      const other = { share: place.share, path: place.path.normalize(form) };
      const there = other.path === place.path ? null : await this.stat(other);
      if (there !== null) return { place: other, info: there };
    }
    return { place, info };
  }

  /** What is in a folder, page by page, in the order of names. */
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

  async space(share: string): Promise<v1.ISpaceReply> {
    return (await this.read({ space: { share } })).space ?? {};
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
      this.opened(session, (await session.caller.call({ open: { ...open, inPassing: true } })).open),
    );
  }

  /** Runs a call that must happen once; `at`: in the session that has the handle. */
  async change(body: v1.IFileRequest, at?: DavSession, options: CallOptions = {}): Promise<v1.IFileResponse> {
    const session = at ?? (await this.session());
    try {
      return await this.whenAvailable(() => session.caller.call(body, { once: true, ...options }));
    } catch (thrown) {
      if (thrown instanceof NoAnswer) throw thrown;
      const error = HoldfastError.from(thrown);
      // Whatever else passes leaves open what became of the call.
      throw PASSING.has(error.code) ? new NoAnswer(error.message) : error;
    }
  }

  /** Waits a little for what will pass; throws NoAnswer when the request has waited long enough. */
  async pause(why: Error): Promise<void> {
    const { clock, scheduler } = this.runtime;
    this.waitingMs ??= clock.monotonicMs();
    if (clock.monotonicMs() >= this.waitingMs + PATIENCE_MS) throw new NoAnswer(why.message);
    await sleep(scheduler, PAUSE_MS);
  }

  /** The session for new work of this user. */
  async session(): Promise<DavSession> {
    for (;;) {
      try {
        const session = await this.sessions.of(this.client);
        session.usedMs = this.runtime.clock.monotonicMs();
        return session;
      } catch (thrown) {
        await this.passing(thrown);
      }
    }
  }

  private read(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    return this.repeated((session) => session.caller.call(body));
  }

  /** What changes nothing may be asked as often as it takes, in whatever session. */
  private async repeated<T>(ask: (session: DavSession) => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const answer = await ask(await this.session());
        this.waitingMs = null;
        return answer;
      } catch (thrown) {
        await this.passing(thrown);
      }
    }
  }

  /** While a lock is taken over its file is closed for a moment, also to those who read it in passing. Nothing is done then. */
  private async whenAvailable<T>(ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const answer = await ask();
        this.waitingMs = null;
        return answer;
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code !== ErrorCode.FILE_NOT_AVAILABLE) throw error;
        await this.pause(error);
      }
    }
  }

  private async passing(thrown: unknown): Promise<void> {
    const error = HoldfastError.from(thrown);
    if (thrown instanceof NoAnswer || !PASSING.has(error.code)) throw thrown;
    await this.pause(error);
  }

  private opened(session: DavSession, reply: v1.IOpenReply | null | undefined): OpenFile {
    const handle = reply?.handle ?? null;
    const info = reply?.info ?? {};
    const call = (body: v1.IFileRequest) => session.caller.call(body);
    return {
      info,
      session,
      handle,
      stat: async () => (await call({ stat: { handle } })).stat?.info ?? {},
      read: async (offset, length) =>
        (await this.whenAvailable(() => call({ read: { handle, offset, length } }))).read?.data ??
        new Uint8Array(0),
      write: async (offset, data) => void (await call({ write: { handle, offset, data } })),
      setModified: async (ms) => void (await this.change({ setInfo: { handle, modifiedMs: ms } }, session)),
      close: async () => void (await session.caller.call({ close: { handle } }, { once: true })),
    };
  }
}

const ASCII = /^[\0-\x7f]*$/;
