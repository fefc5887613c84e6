import { limits } from "../../wire/limits.js";
import { msOfSeconds } from "./conditions.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info, OpenFile } from "./files.js";
import { locksAt } from "./locks.js";
import type { Place } from "./places.js";
import type { DavSession } from "./sessions.js";
import { readerOf } from "./version.js";
import type { v1 } from "../../wire/index.js";

/** Pieces that are on their way to the disk at a time. */
const AHEAD = 4;
const EMPTY = new Uint8Array(0);

/** Hands a body on in pieces as large as one call takes, several at a time. Answers its length. */
export async function inPieces(
  body: AsyncIterable<Uint8Array>,
  take: (offset: number, piece: Uint8Array) => Promise<void>,
): Promise<number> {
  const running = new Set<Promise<void>>();
  let failed: { readonly error: unknown } | null = null;
  let gathered: Uint8Array[] = [];
  let bytes = 0;
  let offset = 0;
  const send = async (): Promise<void> => {
    const piece = gathered.length === 1 ? (gathered[0] ?? EMPTY) : Buffer.concat(gathered);
    const sent = take(offset, piece).catch((error: unknown) => {
      failed ??= { error };
    });
    offset += piece.length;
    [gathered, bytes] = [[], 0];
    running.add(sent);
    void sent.then(() => running.delete(sent));
    if (running.size >= AHEAD) await Promise.race(running);
    if (failed !== null) throw failed.error;
  };
  for await (const part of body)
    for (let rest = part; rest.length > 0; ) {
      const fits = rest.subarray(0, limits.pieceBytesMax - bytes);
      gathered.push(fits);
      bytes += fits.length;
      rest = rest.subarray(fits.length);
      if (bytes === limits.pieceBytesMax) await send();
    }
  if (bytes > 0) await send();
  await Promise.all(running);
  if (failed !== null) throw (failed as { readonly error: unknown }).error;
  return offset;
}

/** The time of a put is the difference of two fields. Two zeros mean "now", so the epoch itself is one minus one. */
function timeOf(ms: number): Pick<v1.IPutRequest, "modifiedMs" | "beforeEpochMs"> {
  if (ms === 0) return { modifiedMs: 1, beforeEpochMs: 1 };
  return { modifiedMs: Math.max(0, ms), beforeEpochMs: Math.max(0, -ms) };
}

/** New content for a place. None of it is visible before it is complete. */
export class Upload {
  /** As the client wants it; null: now. */
  readonly modifiedMs: number | null;
  private readonly staged: Uint8Array;
  private session: DavSession | null = null;
  private handle: v1.IHandleId | null = null;
  private size = 0;

  constructor(
    private readonly exchange: Exchange,
    private readonly place: Place,
  ) {
    this.staged = exchange.server.runtime.random.bytes(limits.guidBytes);
    const time = exchange.header("x-oc-mtime");
    this.modifiedMs = time ? msOfSeconds(time) : null;
    if (Number.isNaN(this.modifiedMs))
      throw new DavError(400, `X-OC-Mtime: ${time} is not a time in seconds since 1970, up to the year 9999`);
  }

  async take(body: AsyncIterable<Uint8Array>): Promise<void> {
    await this.stage(0, EMPTY);
    this.size = await inPieces(body, (offset, piece) => this.stage(offset, piece));
  }

  /** Takes the content of an open file. One that is large is copied by the node, where both are in the same share and session. */
  async copy(source: OpenFile, from: Place): Promise<void> {
    const session = (this.session ??= await this.begin());
    this.size = source.info.size ?? 0;
    const apart = from.share !== this.place.share || session !== source.session;
    if (apart || this.size <= limits.pieceBytesMax)
      return this.take(readerOf(source).range({ info: source.info }));
    await this.exchange.files.call(
      { stage: { ...this.place, staged: this.staged, copy: source.handle } },
      session,
    );
    await readerOf(source).checkUnchanged();
  }

  /** Puts it in the place of `before`. */
  finish(before: Info | null, modifiedMs = this.modifiedMs, fields: v1.IPutRequest = {}): Promise<void> {
    const isConditional = this.exchange.method === "PUT" && this.exchange.header("if-match") !== undefined;
    return this.put(modifiedMs, {
      onlyNew: before === null && !this.exchange.overwrites,
      // What the client expects there was judged before its content came.
      insteadOf: isConditional ? (before?.fileId ?? "") : "",
      ...fields,
    });
  }

  /** Creates the file, and never replaces one. */
  create(): Promise<void> {
    return this.put(this.modifiedMs, { onlyNew: true });
  }

  private async put(modifiedMs: number | null, condition: v1.IPutRequest): Promise<void> {
    if (this.session === null) await this.stage(0, EMPTY);
    const put: v1.IPutRequest = {
      ...this.place,
      staged: this.staged,
      size: this.size,
      ...(modifiedMs === null ? {} : timeOf(modifiedMs)),
      ...condition,
      handle: this.handle,
    };
    await this.exchange.files.change({ put }, this.session ?? undefined);
  }

  discard(): void {
    const stage = { ...this.place, staged: this.staged, discard: true };
    void this.session?.caller.call({ stage }).catch(() => undefined);
  }

  private async stage(offset: number, data: Uint8Array): Promise<void> {
    const session = (this.session ??= await this.begin());
    await this.exchange.files.call({ stage: { ...this.place, staged: this.staged, offset, data } }, session);
  }

  /** Under the user's own lock it goes through that: the lock keeps everybody else from writing, this request included. */
  private async begin(): Promise<DavSession> {
    const { files, server } = this.exchange;
    const lock = locksAt(server.view, this.place).find((each) => each.exclusive);
    if (lock === undefined) return files.session();
    const { session, handle } = await server.locks.holderOf(lock, files);
    this.handle = handle;
    return session;
  }
}
