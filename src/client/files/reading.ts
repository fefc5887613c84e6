import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { changedWhileRead, type ReadableFile } from "../../wire/file-version.js";
import type { CallOptions } from "../connection/call.js";
import type { SessionEngine } from "./engine.js";
import type { Handle, Opener } from "./handle.js";

/** What a second open hears when others have moved, removed or taken the file. */
const TAKEN: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.FILE_IS_A_DIRECTORY,
  ErrorCode.DELETE_PENDING,
  ErrorCode.SHARING_VIOLATION,
]);

/** A file that is read from its start to its end. */
export interface Reading extends ReadableFile {
  close(): Promise<unknown>;
}

/** Opens it. A client that was away for longer than its handle lasts opens the same file again. */
export async function openReading(
  session: Opener,
  engine: SessionEngine,
  file: string,
  options: CallOptions,
  timeoutMs?: number,
): Promise<Reading> {
  const open = async () => ({
    handle: await session.open(file, {
      ...options,
      access: "read",
      directory: false,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    }),
    sequence: engine.calls.channelSequence,
  });
  const openAgain = () =>
    open().catch((error: unknown) => {
      if (!(error instanceof HoldfastError) || !TAKEN.has(error.code)) throw error;
      throw new HoldfastError(
        ErrorCode.FILE_NOT_AVAILABLE,
        `${file} was moved, removed or replaced while it was read`,
        { next: "read it again", cause: error },
      );
    });
  let latest = open();
  let closed = false;
  const { info } = (await latest).handle;
  const call = async <T>(use: (handle: Handle) => Promise<T>): Promise<T> => {
    for (;;) {
      const opened = latest;
      const { handle, sequence } = await opened;
      if (handle.info.fileId !== info.fileId) throw changedWhileRead(file);
      try {
        return await use(handle);
      } catch (error) {
        const lost = handle.lost.reason as HoldfastError | undefined;
        const wasAway = engine.calls.channelSequence !== sequence;
        if (closed || !wasAway || lost === undefined || lost.code === ErrorCode.FILE_FORCED_CLOSED)
          throw error;
        if (latest === opened) latest = openAgain();
      }
    }
  };
  return {
    info,
    read: (offset, length) => call((handle) => handle.read(offset, length, options)),
    stat: () => call((handle) => handle.stat(options)),
    async close() {
      closed = true;
      await (await latest.catch(() => null))?.handle.close(options);
    },
  };
}
