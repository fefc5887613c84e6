import { crc32 } from "node:zlib";
import type { Handle, Session } from "../client/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { num } from "../wire/format.js";
import type { v1 } from "../wire/index.js";
import { readAhead } from "../wire/read-ahead.js";

/** Without the file's id: after a takeover a copy may stand in its place. */
export function versionOf({ size, modifiedMs, beforeEpochMs, modifiedTicks }: v1.IFileInfo): string {
  return `${num(size)}-${num(modifiedMs) - num(beforeEpochMs)}.${num(modifiedTicks)}`;
}

/**
 * Reads one version of a file. By a plain handle, opened again after a failover: a persistent one, as `Session.readFile` takes,
 * would close the file to everybody for its timeout when the console dies with its node.
 */
export class Reader {
  private opened: { readonly handle: Promise<Handle>; readonly reconnects: number } | null = null;
  private closed = false;

  constructor(
    private readonly session: Session,
    readonly path: string,
    /** How often the session has had a new connection. */
    private readonly reconnects: () => number,
  ) {}

  stat(): Promise<v1.IFileInfo> {
    return this.call((handle) => handle.stat());
  }

  /** Bytes of the file as `info` tells of it. Throws in place of the last piece: a browser that has all bytes looks no further. */
  async *unchanged(info: v1.IFileInfo, from: number, to: number): AsyncGenerator<Uint8Array> {
    let at = from;
    for await (const piece of this.pieces(from, to)) {
      at += piece.length;
      if (at === to && versionOf(await this.stat()) !== versionOf(info)) throw this.changed();
      yield piece;
    }
  }

  /** All of a file, with what is appended meanwhile. Throws behind the last piece where more than that was changed. */
  async *growing(info: v1.IFileInfo): AsyncGenerator<Uint8Array> {
    let sum = yield* this.summed(0, num(info.size), 0);
    const now = await this.stat();
    if (versionOf(now) === versionOf(info)) return;
    sum = yield* this.summed(num(info.size), num(now.size), sum);
    let again = 0;
    for await (const piece of this.pieces(0, num(now.size))) again = crc32(piece, again);
    if (again !== sum) throw this.changed();
  }

  async close(): Promise<void> {
    this.closed = true;
    await this.opened?.handle.then((handle) => handle.close()).catch(() => undefined);
  }

  private async *summed(from: number, to: number, before: number): AsyncGenerator<Uint8Array, number> {
    let sum = before;
    for await (const piece of this.pieces(from, to)) {
      sum = crc32(piece, sum);
      yield piece;
    }
    return sum;
  }

  private pieces(from: number, to: number): AsyncGenerator<Uint8Array> {
    return readAhead(from, to, this.session.chunkBytesMax, async (offset, length) => {
      const piece = await this.call((handle) => handle.read(offset, length));
      if (piece.length < length) throw this.changed();
      return piece;
    });
  }

  private async call<T>(use: (handle: Handle) => Promise<T>): Promise<T> {
    for (;;) {
      const opened = (this.opened ??= {
        reconnects: this.reconnects(),
        handle: this.session.open(this.path, { access: "read", directory: false, kind: "plain" }),
      });
      try {
        return await use(await opened.handle);
      } catch (error) {
        if (HoldfastError.from(error).code !== ErrorCode.FILE_CLOSED) throw error;
        // Answered once the session has a connection. If that is the same as before, an operator has closed the file.
        await this.session.stat(this.path);
        if (this.closed || this.reconnects() === opened.reconnects) throw error;
        if (this.opened === opened) this.opened = null;
      }
    }
  }

  private changed(): HoldfastError {
    return new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${this.path} was changed while it was read`, {
      next: "download it again",
    });
  }
}
