import type { Handle, Session } from "../client/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";

/**
 * A file read through a non-durable handle, which is opened again after a failover. A persistent one, as `Session.readFile` takes,
 * would block the file for its timeout when the console dies with its node.
 */
export class ReopenedFile {
  private opened: { readonly handle: Promise<Handle>; readonly reconnects: number } | null = null;
  private closed = false;

  constructor(
    private readonly session: Session,
    readonly path: string,
    /** How often the session has had a new connection. */
    private readonly reconnects: () => number,
  ) {}

  get chunkBytes(): number {
    return this.session.chunkBytesMax;
  }

  stat(): Promise<v1.IFileInfo> {
    return this.call((handle) => handle.stat());
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    return this.call((handle) => handle.read(offset, length));
  }

  async close(): Promise<void> {
    this.closed = true;
    await this.opened?.handle.then((handle) => handle.close()).catch(() => undefined);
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
}
