import { connect, type Handle } from "../../../src/client/index.js";
import type { ClientTls } from "../../../src/client/connection/options.js";
import { CALL_MS, COUNTER_BYTES, countText, type Files, type JobClient, type Locked } from "./job.js";

/** Past all content, so that the lock is only a signal. */
export const LOCKED_BYTE = 2 ** 30;

/** A program with the client library, whose session begins at this node. */
export async function libraryClient(node: string, files: Files, tls?: ClientTls): Promise<JobClient> {
  const session = await connect({ nodes: [node], deadlineMs: CALL_MS, ...(tls && { tls }) });
  const own = await session.open(`demo:/${files.own}`, { disposition: "create" });
  const shared = await session.open(`demo:/${files.counters.range}`, { access: "read-write" });
  const range = { offset: LOCKED_BYTE, length: 1 };
  const locked = (handle: Handle, unlock: () => Promise<unknown>): Locked => ({
    count: async () => Number(Buffer.from(await handle.read(0, COUNTER_BYTES)).toString()),
    async advance(count, line) {
      await handle.append(Buffer.from(line));
      await handle.write(0, countText(count));
    },
    unlock: async () => void (await unlock()),
  });
  return {
    counters: ["range", "file"],
    write: (offset, data) => own.write(offset, data),
    async save(content) {
      await session.writeFile(`demo:/${files.temporary}`, content);
      await session.rename(`demo:/${files.temporary}`, `demo:/${files.document}`, { replace: true });
    },
    async lock(counter) {
      if (counter === "range") {
        await shared.lock(range);
        return locked(shared, () => shared.unlock(range));
      }
      const alone = { access: "read-write", shareMode: {}, waitForShare: true } as const;
      const handle = await session.open(`demo:/${files.counters.file}`, alone);
      return locked(handle, () => handle.close());
    },
    close: () => session.close(),
  };
}
