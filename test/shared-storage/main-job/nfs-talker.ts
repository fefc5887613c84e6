import assert from "node:assert/strict";
import { basename, dirname } from "node:path";
import { NFS_PORT } from "../../lab/addresses.js";
import { NfsTalker, overTcp } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import { COUNTER_BYTES, countText, type Files, type JobClient } from "./job.js";
import { LOCKED_BYTE } from "./library.js";
import { persistently } from "./route.js";

const RANGE = { offset: BigInt(LOCKED_BYTE), length: 1n };

/** A scripted NFS client, which stays with one address as a hard mount does. */
export async function scriptedNfsClient(address: string, files: Files): Promise<JobClient> {
  const dial = () => persistently("an NFS connection", () => overTcp(NFS_PORT, address).catch(() => null));
  const talker = await new NfsTalker(dial, files.own).mount();
  const directory = await talker.lookUp(dirname(files.own));
  const own = await talker.create(basename(files.own), directory);
  const shared = await talker.open(basename(files.counters.range), {}, directory);
  return {
    counters: ["range"],
    write: (offset, data) => talker.write(own, offset, data),
    async save(content) {
      const [temporary, document] = [basename(files.temporary), basename(files.document)];
      await talker.put(temporary, content.toString(), directory);
      await talker.must(...talker.renaming(directory, temporary, directory, document));
    },
    async lock() {
      const stateid = await persistently("LOCK", async () => {
        const { status, results } = await talker.ask(ops.putfh(shared.fh), ops.lock(shared.stateid, RANGE));
        if (status === "DENIED" || status === "DELAY") return null;
        assert.equal(status, "OK");
        return results[1] as Buffer;
      });
      return {
        count: async () => Number((await talker.read(shared)).slice(0, COUNTER_BYTES)),
        async advance(count, line) {
          await talker.write(shared, (await talker.on(shared.fh, ops.sizeAndTimes)).size, line);
          await talker.write(shared, 0, countText(count));
        },
        unlock: async () => void (await talker.on(shared.fh, ops.unlock(stateid, RANGE))),
      };
    },
    async close() {
      for (const file of [own, shared]) await talker.close(file);
      await talker.disconnect();
    },
  };
}
