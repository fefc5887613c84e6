import assert from "node:assert/strict";
import { SMB2_FLUSH } from "../../../src/protocols/smb/wire/header.js";
import { syncedContent } from "../../filenode/synced-content.js";
import { context, fixed } from "./client.js";
import { must, uint32s, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const PERSISTENT = 2;
const contexts = context.list([
  "DH2Q",
  Buffer.concat([uint32s(60_000, PERSISTENT, 0, 0), Buffer.alloc(16, 9)]),
]);

async function scene(name: string, options = 0) {
  const world = new SmbWorld();
  const server = await world.server();
  const [anna, ben] = [await client(server), await client(server, "ben", 2)];
  const { file, body } = await anna.create(name, { contexts, options });
  assert.equal(context.read(body.subarray(88)).get("DH2Q")?.readUInt32LE(4), PERSISTENT);
  return { world, ben, flush: () => anna.must(SMB2_FLUSH, fixed(24, { b_8: file })) };
}

describe("SMB's FLUSH of a persistent handle", () => {
  for (const [flushes, left] of [
    [true, "text"],
    [false, ""],
  ] as const)
    it(`${flushes ? "syncs" : "is needed for"} what another client has written`, async () => {
      const { world, ben, flush } = await scene("file");
      await must(ben, writeRequest((await ben.create("file")).file, "text"));
      if (flushes) await flush();
      assert.equal(await syncedContent(world, "file"), left);
    });

  it("succeeds on a directory", async () => {
    const { flush } = await scene("directory", 1);
    assert.equal((await flush()).status, 0);
  });
});
