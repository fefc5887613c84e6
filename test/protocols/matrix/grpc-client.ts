import { type AccessOption, connect, type Handle } from "../../../src/client/index.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import type { ProtocolClient, Hold, Operation } from "./client.js";

const BYTES = { offset: 0, length: 3 };
const NOBODY = { read: false, write: false, delete: false };
const READERS = { read: true, write: false, delete: false };
const SHARED = new Map<Hold, v1.IShareMode>([
  ["writes, others read", READERS],
  ["has it alone", NOBODY],
]);

/** The client library, at one node. */
export async function grpcClient(address: string): Promise<ProtocolClient & { close(): Promise<void> }> {
  const session = await connect({ nodes: [address], witness: false });
  const within = async <T>(file: string, access: AccessOption, run: (handle: Handle) => Promise<T>) => {
    const handle = await session.open(file, { access });
    try {
      return await run(handle);
    } finally {
      await handle.close();
    }
  };
  const operations: Readonly<Record<Operation, (file: string) => Promise<string | void>>> = {
    read: (file) => within(file, "read", async (handle) => Buffer.from(await handle.read(0, 3)).toString()),
    write: (file) => within(file, "write", (handle) => handle.write(0, Buffer.from("new"))),
    lock: (file) =>
      within(file, "read-write", async (handle) => {
        if (!(await handle.tryLock(BYTES))) throw new Error("LOCK_NOT_GRANTED");
      }),
    delete: (file) => session.remove(file),
    rename: (file) => session.rename(file, `${file}-moved`),
  };
  return {
    holds: ["reads it", "writes, others read", "has it alone", "locked its bytes", "deletes it on closing"],
    async hold(file, how) {
      const handle = await session.open(`demo:/${file}`, {
        access: how === "reads it" ? "read" : "all",
        shareMode: SHARED.get(how),
      } as Parameters<typeof session.open>[1]);
      if (how === "locked its bytes") await handle.lock(BYTES);
      if (how === "deletes it on closing") await handle.setDeleteOnClose(true);
      return () => handle.close();
    },
    async want(file, operation) {
      try {
        return (await operations[operation](`demo:/${file}`)) ?? "done";
      } catch (thrown) {
        return thrown instanceof HoldfastError ? thrown.codeName : (thrown as Error).message;
      }
    },
    close: () => session.close(),
  };
}
